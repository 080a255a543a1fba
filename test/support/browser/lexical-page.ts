/** A page with Lexical's collaboration plugin, in React's strict mode, bundled as an app's own code is (rich-editors.test.ts). */
import { LexicalCollaboration } from '@lexical/react/LexicalCollaborationContext';
import { CollaborationPlugin } from '@lexical/react/LexicalCollaborationPlugin';
import { LexicalComposer } from '@lexical/react/LexicalComposer';
import { useLexicalComposerContext } from '@lexical/react/LexicalComposerContext';
import { ContentEditable } from '@lexical/react/LexicalContentEditable';
import { LexicalErrorBoundary } from '@lexical/react/LexicalErrorBoundary';
import { RichTextPlugin } from '@lexical/react/LexicalRichTextPlugin';
import type { Provider } from '@lexical/yjs';
import { open } from 'hearsay';
import { HearsayProvider } from 'hearsay/yjs';
import { $createParagraphNode, $createTextNode, $getRoot } from 'lexical';
import { createElement as h, StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import * as Y from 'yjs';

function Expose(): null {
  const [editor] = useLexicalComposerContext();
  Object.assign(globalThis, {
    text: () => editor.getRootElement()?.textContent,
    type: (words: string) => editor.update(() => $getRoot().selectEnd().insertText(words), { discrete: true }),
  });
  return null;
}

Object.assign(globalThis, {
  async edit({ join, token, user }: { join: string; token: string; user: string }) {
    const store = await open({ name: 'notes', join: [join], token });
    const providerFactory = (id: string, docs: Map<string, Y.Doc>): Provider => {
      const provider = new HearsayProvider(store, id, new Y.Doc(), { connect: false });
      docs.set(id, provider.doc);
      Object.assign(globalThis, { provider });
      return provider as unknown as Provider;
    };
    const initialConfig = { namespace: 'note', editorState: null, onError: reportError };
    const initialEditorState = (): unknown =>
      $getRoot().append($createParagraphNode().append($createTextNode('Agenda:')));
    const editor = h(
      LexicalComposer,
      { initialConfig },
      h(RichTextPlugin, { contentEditable: h(ContentEditable), ErrorBoundary: LexicalErrorBoundary }),
      h(CollaborationPlugin, {
        id: 'note',
        providerFactory,
        shouldBootstrap: true,
        initialEditorState,
        username: user,
      }),
      h(Expose),
    );
    const root = createRoot(document.body.appendChild(document.createElement('div')));
    root.render(h(StrictMode, null, h(LexicalCollaboration, null, editor)));
  },
});
