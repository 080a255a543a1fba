/**
 * A page with CodeMirror on a document in the store, bundled like an app with the package's export conditions
 * (codemirror.test.ts).
 */
import { basicSetup, EditorView } from 'codemirror';
import { open } from 'hearsay';
import { HearsayProvider } from 'hearsay/yjs';
import { yCollab } from 'y-codemirror.next';
import * as Y from 'yjs';

Object.assign(globalThis, {
  async edit({ join, token, user }: { join: string; token: string; user: string }) {
    const store = await open({ name: 'notes', join: [join], token });
    const doc = new Y.Doc();
    const provider = new HearsayProvider(store, 'note', doc);
    provider.awareness.setLocalStateField('user', { name: user, color: '#30bced', colorLight: '#30bced33' });
    const text = doc.getText('text');
    const view = new EditorView({
      doc: text.toJSON(),
      extensions: [basicSetup, yCollab(text, provider.awareness)],
      parent: document.body,
    });
    Object.assign(globalThis, { view, provider, store });
  },
});
