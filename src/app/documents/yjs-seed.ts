/**
 * Builds the initial content of a Yjs document, such as a template, as an update that is identical on every replica.
 *
 * Yjs identifies each inserted item by the random id of the client that inserted it. So if two people each insert the
 * same template, the merged document has it twice. Here the client ids are derived from the content instead. Equal
 * content then has equal ids, and Yjs keeps one copy.
 *
 * The ids are stored in documents, so their derivation must not change. Otherwise two releases that seed the same
 * document would insert the content twice.
 */
import * as Y from 'yjs';
import { crc32 } from '../../../crdts/encoding/crc32.ts';

/** `fill` is called once, with a scratch document. */
export function seedUpdate(fill: (doc: Y.Doc) => void): Uint8Array {
  const scratch = new Y.Doc();
  try {
    fill(scratch);
    const update = Y.encodeStateAsUpdate(scratch);
    const clients = [...scratch.store.clients.keys()];
    return renamed(update, clients, crc32(renamed(update, clients, 0)));
  } finally {
    scratch.destroy();
  }
}

/** The same update, with `clients` numbered from `first`. */
function renamed(update: Uint8Array, clients: readonly number[], first: number): Uint8Array {
  const copy = new Y.Doc();
  Y.applyUpdate(copy, update);
  const rename = ({ client, clock }: Y.ID): Y.ID => Y.createID((first + clients.indexOf(client)) >>> 0, clock);
  const lists = [...copy.store.clients.values()];
  copy.store.clients.clear();
  for (const structs of lists) {
    for (const struct of structs) {
      struct.id = rename(struct.id);
      if (!(struct instanceof Y.Item)) continue;
      struct.origin &&= rename(struct.origin);
      struct.rightOrigin &&= rename(struct.rightOrigin);
    }
    copy.store.clients.set((structs[0] as Y.Item).id.client, structs);
  }
  return Y.encodeStateAsUpdate(copy);
}
