/** The agreement feature of a leaf on Node. Its view is kept in the store, under keys that are not records. */
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { LeafGateway, type LeafParts } from '../../../runtime/coordination/leaf/gateway.ts';
import type { ViewStorage } from '../../../runtime/coordination/leaf/views.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { callsThrough } from './coordinating.ts';
import type { AgreementCalls, AgreementFeature } from './feature.ts';
import { LEAF_AGREEMENT_OPERATOR } from './refusing.ts';
import type { LeafDial } from '../../access/features.ts';

/** The prefix of the view's stored keys, which must not change. The key of a range follows it, in UTF-8. */
export const LEAF_VIEW = 'h\0\0v';
const LEAF_VIEW_END = 'h\0\0w';

export function leafAgreement(space: LocalSpace, dial: LeafDial): AgreementFeature {
  const operator = LEAF_AGREEMENT_OPERATOR;
  const storage = viewStorageIn(space);
  let gateway: LeafGateway | undefined;
  const calls: AgreementCalls = callsThrough(
    space,
    async () =>
      (gateway ??= new LeafGateway({
        store: space.context.space as LeafParts['store'],
        dial,
        finish: calls.release,
        storage,
      })),
  );
  // A saved view must follow the token's rights, even if this run never reads it. The store is still being built.
  const [saved] = space.replica.engine.store.range(LEAF_VIEW, LEAF_VIEW_END, { limit: 1 });
  if (saved !== undefined) queueMicrotask(() => void calls.gateway().catch(() => {}));
  return { ...calls, operator };
}

function viewStorageIn({ node, replica }: LocalSpace): ViewStorage {
  const { store: stored } = replica.engine;
  return {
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
}
