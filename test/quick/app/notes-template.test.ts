/** The notes template opens what its version of 0.6.0 has stored with TipTap. */
import { getSchema, type JSONContent } from '@tiptap/core';
import { StarterKit } from '@tiptap/starter-kit';
import { prosemirrorJSONToYXmlFragment } from '@tiptap/y-tiptap';
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import { convertTipTap } from '../../../examples/notes/src/from-tiptap.ts';

const node = (type: string, ...content: JSONContent[]): JSONContent => ({ type, content });
const text = (words: string, ...marks: string[]): JSONContent => ({
  type: 'text',
  text: words,
  marks: marks.map((type) => ({ type, attrs: { href: 'https://example.com' } })),
});
const paragraph = (words: string): JSONContent => node('paragraph', text(words));

function stored(...content: JSONContent[]): Y.Doc {
  const doc = new Y.Doc();
  prosemirrorJSONToYXmlFragment(getSchema([StarterKit]), node('doc', ...content), doc.getXmlFragment('default'));
  return doc;
}

function merged(...docs: Y.Doc[]): Y.Doc {
  const all = new Y.Doc();
  for (const doc of docs) Y.applyUpdate(all, Y.encodeStateAsUpdate(doc));
  return all;
}

function opened(...docs: Y.Doc[]): Y.Doc {
  const doc = merged(...docs);
  convertTipTap(doc);
  return doc;
}

const textOf = (doc: Y.Doc): string => doc.getText('text').toJSON();

test('every kind of block and mark becomes Markdown', () => {
  const old = stored(
    { ...node('heading', text('Trip')), attrs: { level: 2 } },
    node('paragraph', text('a', 'bold', 'italic'), text('b', 'strike'), node('hardBreak'), text('c', 'code')),
    node('paragraph', text('d', 'underline'), text('e', 'link')),
    node('paragraph'),
    node('bulletList', node('listItem', paragraph('f'), node('orderedList', node('listItem', paragraph('g'))))),
    node('blockquote', paragraph('h'), paragraph('h')),
    node('horizontalRule'),
    node('codeBlock', text('i\nj')),
  );
  expect(textOf(opened(old))).toBe(
    '## Trip\n**_a_**~~b~~\n`c`\n<u>d</u>[e](https://example.com)\n\n- f\n  1. g\n> h\n> h\n---\n```\ni\nj\n```\n',
  );
});

test('devices that convert a note offline get one copy, and a deleted line stays deleted', () => {
  const old = stored(paragraph('Pack'), paragraph('Book'));
  const [ann, bob] = [opened(old), opened(old)];
  ann.getText('text').delete(0, 5);
  bob.getText('text').insert(9, ' a room');
  expect(textOf(opened(ann, bob))).toBe('Book a room\n');
});

test('a line that the old app adds after the conversion is shown too', () => {
  const old = stored(paragraph('Pack'));
  const converted = opened(old);
  const late = new Y.XmlElement('paragraph');
  late.insert(0, [new Y.XmlText('Book')]);
  old.getXmlFragment('default').push([late]);
  expect(textOf(opened(converted, old)).split('\n').filter(Boolean).sort()).toEqual(['Book', 'Pack']);
});
