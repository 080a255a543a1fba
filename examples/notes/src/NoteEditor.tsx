/**
 * The text of a note is Markdown in one flat `Y.Text`, where a line break is a character like any other. Editors that store a
 * tree of paragraphs, such as TipTap, join two by copying one and deleting it, with what others have typed in it meanwhile.
 */
import { standardKeymap } from '@codemirror/commands';
import { EditorView, keymap } from '@codemirror/view';
import { useStore } from 'hearsay/react';
import { HearsayProvider } from 'hearsay/yjs';
import { type RefObject, useEffect, useRef } from 'react';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import * as Y from 'yjs';
import { convertTipTap } from './from-tiptap.ts';
import { continueList, markdownStyles, TOOLS } from './markdown.ts';
import { textKeyOf } from './schema.ts';
import { me } from './user.ts';

export function NoteEditor({ id, editorRef }: { id: string; editorRef: RefObject<EditorView | null> }) {
  const store = useStore();
  const element = useRef<HTMLDivElement>(null);

  useEffect(() => {
    const doc = new Y.Doc();
    const provider = new HearsayProvider(store, textKeyOf(id), doc);
    convertTipTap(doc);
    provider.on('synced', () => convertTipTap(doc));
    provider.awareness.setLocalStateField('user', { ...me, colorLight: `${me.color}33` });
    const text = doc.getText('text');
    const editor = new EditorView({
      parent: element.current!,
      doc: text.toJSON(),
      extensions: [
        yCollab(text, provider.awareness),
        // The undo of Yjs leaves the changes of others alone.
        keymap.of([...yUndoManagerKeymap, ...TOOLS, { key: 'Enter', run: continueList }, ...standardKeymap]),
        markdownStyles,
        EditorView.lineWrapping,
        EditorView.contentAttributes.of({ 'aria-label': 'Text', spellcheck: 'true', autocapitalize: 'sentences' }),
      ],
    });
    editorRef.current = editor;
    return () => {
      editor.destroy();
      // This also stores the last changes and destroys the provider.
      doc.destroy();
    };
  }, [store, id, editorRef]);

  return (
    <>
      <div className="tools">
        {TOOLS.map(({ label, run }) => (
          <button
            key={label}
            // Keeps the focus in the editor, so that a phone's keyboard stays open.
            onMouseDown={(event) => event.preventDefault()}
            onClick={() => editorRef.current && run(editorRef.current)}
          >
            {label}
          </button>
        ))}
      </div>
      <div className="text" ref={element} />
    </>
  );
}
