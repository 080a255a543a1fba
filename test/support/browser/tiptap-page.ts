/** A page with TipTap on a document in the store, bundled as an app's own code is (rich-editors.test.ts). */
import { Editor, getSchema } from '@tiptap/core';
import { Collaboration } from '@tiptap/extension-collaboration';
import { CollaborationCaret } from '@tiptap/extension-collaboration-caret';
import { StarterKit } from '@tiptap/starter-kit';
import { prosemirrorJSONToYXmlFragment } from '@tiptap/y-tiptap';
import { open } from 'hearsay';
import { HearsayProvider } from 'hearsay/yjs';
import * as Y from 'yjs';

const TEMPLATE = { type: 'doc', content: [{ type: 'paragraph', content: [{ type: 'text', text: 'Agenda:' }] }] };

Object.assign(globalThis, {
  async edit({ join, token, user }: { join: string; token: string; user: string }) {
    const store = await open({ name: 'notes', join: [join], token });
    const provider = new HearsayProvider(store, 'note', new Y.Doc());
    const kit = StarterKit.configure({ undoRedo: false });
    provider.seed((doc) => prosemirrorJSONToYXmlFragment(getSchema([kit]), TEMPLATE, doc.getXmlFragment('default')));
    const editor = new Editor({
      element: document.body.appendChild(document.createElement('div')),
      injectCSS: false,
      extensions: [
        kit,
        Collaboration.configure({ document: provider.doc }),
        CollaborationCaret.configure({ provider, user: { name: user, color: '#30bced' } }),
      ],
    });
    Object.assign(globalThis, {
      provider,
      text: () => editor.getText(),
      type: (words: string) => editor.chain().focus('end').insertContent(words).run(),
    });
  },
});
