/** Sets up agreement for a leaf on Node. Its view is kept in the store, under keys that are not records. */
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../../crdts/bytes.ts';
import { LeafGateway, type LeafParts } from '../../../runtime/coordination/leaf/gateway.ts';
import type { ViewStorage } from '../../../runtime/coordination/leaf/views.ts';
import type { Node } from '../../../runtime/node/node.ts';
import type { ObserverSlot } from '../space/context.ts';

/** Followed by the key of a range, in UTF-8. */
export const LEAF_VIEW = 'h\0\0v';
const LEAF_VIEW_END = 'h\0\0w';

export function startLeafAgreement(slot: ObserverSlot, node: Node, dial: LeafParts['dial']): void {
  const { store: stored } = node.subject().engine;
  const storage: ViewStorage = {
    load: async () =>
      Array.from(stored.range(LEAF_VIEW, LEAF_VIEW_END), ([key, value]) => [
        decodeUtf8(fromByteString(key.slice(LEAF_VIEW.length))),
        value,
      ]),
    save: async (values) => {
      node.change(() => {
        for (const [name, value] of values) {
          const key = LEAF_VIEW + toByteString(encodeUtf8(name));
          if (value === null) stored.delete(key);
          else stored.put(key, value);
        }
      });
      await node.flush();
    },
  };
  const finish = () => slot.coordination?.close();
  let gateway: LeafGateway | undefined;
  const start = async (): Promise<LeafGateway> =>
    (gateway ??= new LeafGateway({ store: slot.store as LeafParts['store'], dial, finish, storage }));
  slot.agreement = start;
  // A saved view must follow the token's rights, even if this run never reads it. The store is still being built.
  const [saved] = stored.range(LEAF_VIEW, LEAF_VIEW_END, { limit: 1 });
  if (saved !== undefined) queueMicrotask(() => void start().catch(() => {}));
}
