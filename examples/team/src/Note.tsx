/**
 * The team's note, with the cursors of the others. It is Markdown in one flat `Y.Text`. Editors that store a tree of paragraphs
 * join two by copying one and deleting it, with what others have typed in it meanwhile.
 */
import { standardKeymap } from '@codemirror/commands';
import { EditorState } from '@codemirror/state';
import { EditorView, keymap } from '@codemirror/view';
import { refusedActions, withheldWrites } from 'hearsay/accounts';
import { useLive, useSpace, useStatus } from 'hearsay/react';
import { HearsayProvider, refusedDocument, refusedPassages } from 'hearsay/yjs';
import { useEffect, useRef } from 'react';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import * as Y from 'yjs';
import { convertTipTap } from './from-tiptap.ts';
import { continueList, markdownStyles, TOOLS } from './markdown.ts';
import { NOTE } from './schema.ts';
import { colorOf, useSession } from './ui.tsx';

export default function Note({ mayEdit }: { mayEdit: boolean }) {
  const { user, name } = useSession();
  const space = useSpace();
  const element = useRef<HTMLDivElement>(null);
  const editor = useRef<EditorView>(null);
  // A document cannot take an edit back. After a refusal the editor starts again from what is stored, and stays locked
  // until the user has dismissed their version, which more typing would replace.
  const isRefused = useLive(refusedActions(space), (actions) => actions.some(({ documents }) => documents.length > 0));
  const isWithheld = useLive(withheldWrites(space), (writes) => writes.some(({ key }) => key === NOTE));
  const isEditable = mayEdit && !isRefused && !isWithheld;

  useEffect(() => {
    const doc = new Y.Doc();
    const provider = new HearsayProvider(space, NOTE, doc);
    const shown = isEditable ? doc : copyOf(doc);
    convertTipTap(shown);
    provider.on('synced', () => convertTipTap(shown));
    provider.awareness.setLocalStateField('user', { name, color: colorOf(user), colorLight: `${colorOf(user)}33` });
    const text = shown.getText('text');
    const created = new EditorView({
      parent: element.current!,
      doc: text.toJSON(),
      extensions: [
        yCollab(text, provider.awareness),
        // The undo of Yjs leaves the changes of others alone.
        keymap.of([...yUndoManagerKeymap, ...TOOLS, { key: 'Enter', run: continueList }, ...standardKeymap]),
        markdownStyles,
        EditorView.lineWrapping,
        EditorView.editable.of(isEditable),
        EditorState.readOnly.of(!isEditable),
        EditorView.contentAttributes.of({ 'aria-label': 'Team note', spellcheck: 'true', autocapitalize: 'sentences' }),
      ],
    });
    editor.current = created;
    return () => {
      created.destroy();
      // This also stores the last changes and destroys the provider.
      doc.destroy();
    };
  }, [space, user, name, isEditable, isRefused]);

  return (
    <div className="card note">
      {isEditable && (
        <div className="tools">
          {TOOLS.map(({ label, run }) => (
            <button
              key={label}
              className="quiet"
              data-repeats
              // Keeps the focus in the editor, so that a phone's keyboard stays open.
              onMouseDown={(event) => event.preventDefault()}
              onClick={() => editor.current && run(editor.current)}
            >
              {label}
            </button>
          ))}
        </div>
      )}
      <div ref={element} />
    </div>
  );
}

/** Converting an old note is an edit, so a user who may not edit sees a copy that follows the document. */
function copyOf(doc: Y.Doc) {
  const copy = new Y.Doc();
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc));
  doc.on('update', (update: Uint8Array) => Y.applyUpdate(copy, update));
  return copy;
}

/** The user's version of a note that was not saved, for them to copy. Without the stored note, only what they typed is left. */
export function NoteDraft() {
  const space = useSpace();
  const element = useRef<HTMLDivElement>(null);
  const [refused, withheld] = [useLive(refusedActions(space)), useLive(withheldWrites(space))];
  const hasNote = useStatus(({ local, hasSynced }) => local?.state === 'held' && hasSynced);
  useEffect(() => {
    const doc = hasNote ? refusedDocument(space, NOTE) : null;
    if (doc) convertTipTap(doc);
    element.current!.textContent = doc?.getText('text').toJSON() ?? refusedPassages(space, NOTE).join('\n');
    doc?.destroy();
  }, [space, hasNote, refused, withheld]);
  return (
    <div
      className="card draft"
      role="textbox"
      aria-readonly
      aria-label="Your version of the note"
      tabIndex={0}
      ref={element}
    />
  );
}
