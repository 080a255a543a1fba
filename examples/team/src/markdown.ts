/** Shows and toggles a little Markdown. A tool changes only the marks, so what others type between them stays. */
import { Decoration, type EditorView, MatchDecorator, ViewPlugin, type ViewUpdate } from '@codemirror/view';

export const TOOLS = [
  { label: 'Bold', key: 'Mod-b', run: toggleAround('**') },
  { label: 'Italic', key: 'Mod-i', run: toggleAround('_') },
  { label: 'Heading', run: toggleLines('## ') },
  { label: 'List', run: toggleLines('- ') },
];

/** Enter starts the next item of a list, or ends the list at an empty one. */
export function continueList(view: EditorView) {
  const { doc, selection } = view.state;
  const { from, text } = doc.lineAt(selection.main.from);
  if (!text.startsWith('- ') || selection.main.from < from + 2) return false;
  view.dispatch(text === '- ' ? { changes: { from, to: from + 2 } } : view.state.replaceSelection('\n- '), {
    scrollIntoView: true,
  });
  return true;
}

/** The keys are classes in style.css. */
const PATTERNS = { heading: /^#{1,6} .*/g, bold: /\*\*.+?\*\*/g, italic: /\b_.+?_\b/g };

export const markdownStyles = Object.entries(PATTERNS).map(([name, regexp]) => {
  const matcher = new MatchDecorator({ regexp, decoration: Decoration.mark({ class: name }) });
  const create = (view: EditorView) => ({
    marks: matcher.createDeco(view),
    update(update: ViewUpdate) {
      this.marks = matcher.updateDeco(update, this.marks);
    },
  });
  return ViewPlugin.define(create, { decorations: ({ marks }) => marks });
});

function toggleAround(mark: string) {
  return (view: EditorView) => {
    const { state } = view;
    const { from, to } = state.selection.main;
    const [before, after] = [
      { from: Math.max(0, from - mark.length), to: from },
      { from: to, to: to + mark.length },
    ];
    const [isOpened, isClosed] = [before, after].map((range) => state.sliceDoc(range.from, range.to) === mark);
    if (isOpened && isClosed) view.dispatch({ changes: [before, after] });
    // At the end of a marked passage, typing goes on behind it.
    else if (isClosed && from === to) view.dispatch({ selection: { anchor: after.to } });
    else
      view.dispatch({
        changes: [from, to].map((at) => ({ from: at, insert: mark })),
        selection: { anchor: from + mark.length, head: to + mark.length },
      });
    view.focus();
    return true;
  };
}

function toggleLines(mark: string) {
  return (view: EditorView) => {
    const { doc, selection } = view.state;
    const [first, last] = [doc.lineAt(selection.main.from).number, doc.lineAt(selection.main.to).number];
    const lines = Array.from({ length: last - first + 1 }, (_, i) => doc.line(first + i));
    const unmarked = lines.filter(({ text }) => !text.startsWith(mark));
    const changes = view.state.changes(
      unmarked.length > 0
        ? unmarked.map(({ from }) => ({ from, insert: mark }))
        : lines.map(({ from }) => ({ from, to: from + mark.length })),
    );
    view.dispatch({ changes, selection: selection.map(changes, 1) });
    view.focus();
    return true;
  };
}
