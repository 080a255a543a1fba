/** The team's note: a Yjs document in a TipTap editor, with the cursors of the others. */
import { type ChainedCommands, Editor } from '@tiptap/core';
import { Collaboration } from '@tiptap/extension-collaboration';
import { CollaborationCaret } from '@tiptap/extension-collaboration-caret';
import { StarterKit } from '@tiptap/starter-kit';
import { refusedActions, withheldWrites } from 'hearsay/accounts';
import { useLive, useSpace, useStatus } from 'hearsay/react';
import { HearsayProvider, refusedDocument, refusedPassages } from 'hearsay/yjs';
import { useEffect, useRef, useState } from 'react';
import * as Y from 'yjs';
import { NOTE } from './schema.ts';
import { colorOf, useSession } from './ui.tsx';

const TOOLS = [
  { name: 'bold', label: 'Bold', toggle: (chain: ChainedCommands) => chain.toggleBold() },
  { name: 'italic', label: 'Italic', toggle: (chain: ChainedCommands) => chain.toggleItalic() },
  { name: 'heading', label: 'Heading', toggle: (chain: ChainedCommands) => chain.toggleHeading({ level: 2 }) },
  { name: 'bulletList', label: 'List', toggle: (chain: ChainedCommands) => chain.toggleBulletList() },
];

export default function Note({ mayEdit }: { mayEdit: boolean }) {
  const { user, name } = useSession();
  const space = useSpace();
  const element = useRef<HTMLDivElement>(null);
  const editor = useRef<Editor>(null);
  const [active, setActive] = useState<string[]>([]);
  // A document cannot take an edit back. After a refusal the editor starts again from what is stored, and stays locked
  // until the user has dismissed their version, which more typing would replace.
  const isRefused = useLive(refusedActions(space), (actions) => actions.some(({ documents }) => documents.length > 0));
  const isWithheld = useLive(withheldWrites(space), (writes) => writes.some(({ key }) => key === NOTE));
  const isEditable = mayEdit && !isRefused && !isWithheld;

  useEffect(() => {
    const doc = new Y.Doc();
    const provider = new HearsayProvider(space, NOTE, doc);
    const created = new Editor({
      element: element.current,
      editable: isEditable,
      editorProps: { attributes: { role: 'textbox', 'aria-label': 'Team note', 'aria-multiline': 'true' } },
      extensions: [
        // Collaboration has its own undo, which leaves the changes of others alone. A trailing node would be an edit
        // that a viewer makes by opening the note.
        StarterKit.configure({ undoRedo: false, trailingNode: false }),
        Collaboration.configure({ document: doc }),
        CollaborationCaret.configure({ provider, user: { name, color: colorOf(user) } }),
      ],
      onTransaction: ({ editor }) => setActive(TOOLS.map(({ name }) => name).filter((name) => editor.isActive(name))),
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
          {TOOLS.map(({ name, label, toggle }) => (
            <button
              key={name}
              className="quiet"
              data-repeats
              aria-pressed={active.includes(name)}
              // Keeps the focus in the editor, so that a phone's keyboard stays open.
              onMouseDown={(event) => event.preventDefault()}
              onClick={() => editor.current && toggle(editor.current.chain().focus()).run()}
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

/** The user's version of a note that was not saved, for them to copy. Without the stored note, only what they typed is left. */
export function NoteDraft() {
  const space = useSpace();
  const element = useRef<HTMLDivElement>(null);
  const [refused, withheld] = [useLive(refusedActions(space)), useLive(withheldWrites(space))];
  const hasNote = useStatus(({ local, hasSynced }) => local?.state === 'held' && hasSynced);
  useEffect(() => {
    const doc = hasNote ? refusedDocument(space, NOTE) : null;
    const paragraphOf = (text: string) => ({ type: 'paragraph', content: text ? [{ type: 'text', text }] : [] });
    const editor = new Editor({
      element: element.current,
      editable: false,
      editorProps: { attributes: { role: 'textbox', 'aria-label': 'Your version of the note' } },
      extensions: [
        StarterKit.configure({ undoRedo: false, trailingNode: false }),
        ...(doc ? [Collaboration.configure({ document: doc })] : []),
      ],
      ...(doc === null && { content: { type: 'doc', content: refusedPassages(space, NOTE).map(paragraphOf) } }),
    });
    return () => {
      editor.destroy();
      doc?.destroy();
    };
  }, [space, hasNote, refused, withheld]);
  return <div className="card draft" ref={element} />;
}
