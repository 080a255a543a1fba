/** Opens the notes that this template stored up to hearsay 0.6.0, as TipTap's tree. A new app can delete this file. */
import * as Y from 'yjs';

const MARKS: Record<string, string> = { code: '`', italic: '_', bold: '**', strike: '~~' };

/** Copies the lines that were not copied before. The tree stays, because a device with the old app may still add to it. */
export function convertTipTap(doc: Y.Doc): void {
  const copied = doc.getMap('copied');
  const all = linesOf(doc.getXmlFragment('default'));
  const lines = all.filter((line) => !copied.has(String(hashOf(line))));
  if (lines.every((line) => line === '')) return;
  // Devices that copy the same lines make the same update, which Yjs applies once.
  const copy = new Y.Doc();
  copy.clientID = hashOf(lines.join('\n'));
  copy.getText('text').insert(0, `${copied.size > 0 ? '\n' : ''}${lines.join('\n')}\n`);
  for (const line of lines) copy.getMap('copied').set(String(hashOf(line)), true);
  Y.applyUpdate(doc, Y.encodeStateAsUpdate(copy));
}

const hashOf = (text: string) =>
  Array.from(text).reduce((hash, char) => (hash * 65_599 + char.codePointAt(0)!) >>> 0, 1);

function linesOf(node: Y.XmlFragment): string[] {
  const name = node instanceof Y.XmlElement ? node.nodeName : '';
  const { level = 1, start = 1 } = node instanceof Y.XmlElement ? node.getAttributes() : {};
  const blocks = () => (node.toArray() as Y.XmlElement[]).map(linesOf);
  const text = () => node.toArray().map(inlineOf).join('').split('\n');
  const item = (mark: string, lines: string[]) => lines.map((line, i) => (i === 0 ? mark : '  ') + line);
  if (name === 'paragraph') return text();
  if (name === 'heading') return item(`${'#'.repeat(Number(level))} `, text());
  if (name === 'codeBlock') return ['```', ...text(), '```'];
  if (name === 'horizontalRule') return ['---'];
  if (name === 'bulletList') return blocks().flatMap((lines) => item('- ', lines));
  if (name === 'orderedList') return blocks().flatMap((lines, i) => item(`${Number(start) + i}. `, lines));
  return blocks().flatMap((lines) => lines.map((line) => (name === 'blockquote' ? `> ${line}` : line)));
}

/** The only element in a line is a hard break. */
function inlineOf(node: unknown): string {
  if (!(node instanceof Y.XmlText)) return '\n';
  const parts: { insert: string; attributes?: Record<string, { href?: string }> }[] = node.toDelta();
  const marked = parts.map(({ insert, attributes = {} }) => {
    const text = Object.entries(MARKS).reduce(
      (text, [name, mark]) => (attributes[name] ? mark + text + mark : text),
      insert,
    );
    const underlined = attributes.underline ? `<u>${text}</u>` : text;
    return attributes.link ? `[${underlined}](${attributes.link.href})` : underlined;
  });
  return marked.join('');
}
