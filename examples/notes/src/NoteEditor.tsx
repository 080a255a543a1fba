import { type ChainedCommands, Editor } from '@tiptap/core';
import { Collaboration } from '@tiptap/extension-collaboration';
import { CollaborationCaret } from '@tiptap/extension-collaboration-caret';
import { StarterKit } from '@tiptap/starter-kit';
import { useStore } from 'hearsay/react';
import { HearsayProvider } from 'hearsay/yjs';
import { useEffect, useRef, useState } from 'react';
import * as Y from 'yjs';
import { textKeyOf } from './schema.ts';
import { me } from './user.ts';

const TOOLS = [
  { name: 'bold', label: 'Bold', toggle: (chain: ChainedCommands) => chain.toggleBold() },
  { name: 'italic', label: 'Italic', toggle: (chain: ChainedCommands) => chain.toggleItalic() },
  { name: 'heading', label: 'Heading', toggle: (chain: ChainedCommands) => chain.toggleHeading({ level: 2 }) },
  { name: 'bulletList', label: 'List', toggle: (chain: ChainedCommands) => chain.toggleBulletList() },
];

export function NoteEditor({ id }: { id: string }) {
  const store = useStore();
  const element = useRef<HTMLDivElement>(null);
  const editor = useRef<Editor>(null);
  const [active, setActive] = useState<string[]>([]);

  useEffect(() => {
    const doc = new Y.Doc();
    const provider = new HearsayProvider(store, textKeyOf(id), doc);
    const created = new Editor({
      element: element.current,
      editorProps: { attributes: { role: 'textbox', 'aria-label': 'Text', 'aria-multiline': 'true' } },
      extensions: [
        // Collaboration has its own undo, which leaves the changes of others alone.
        StarterKit.configure({ undoRedo: false }),
        Collaboration.configure({ document: doc }),
        CollaborationCaret.configure({ provider, user: me }),
      ],
      onTransaction: ({ editor }) => setActive(TOOLS.map(({ name }) => name).filter((name) => editor.isActive(name))),
    });
    editor.current = created;
    return () => {
      created.destroy();
      // This also stores the last changes and destroys the provider.
      doc.destroy();
    };
  }, [store, id]);

  return (
    <>
      <div className="tools">
        {TOOLS.map(({ name, label, toggle }) => (
          <button
            key={name}
            aria-pressed={active.includes(name)}
            // Keeps the focus in the editor, so that a phone's keyboard stays open.
            onMouseDown={(event) => event.preventDefault()}
            onClick={() => editor.current && toggle(editor.current.chain().focus()).run()}
          >
            {label}
          </button>
        ))}
      </div>
      <div ref={element} />
    </>
  );
}
