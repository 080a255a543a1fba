/**
 * Keeps the replicated records of core/cluster/token-keys.ts in step with a member's keyring.
 *
 * A token that an earlier release has listed has no record. It gets one when the keys change, with all keys held until
 * then: members sync only under a shared key, so it cannot be of a later one.
 *
 * A *listed* token is one in the cluster's list of tokens (src/core/cluster/tokens.ts).
 */
import type { Edit } from '../../../crdts/engine/engine.ts';
import { addTokenKeys, endKeys, keysOfToken, lacksKeyOf } from '../../core/cluster/token-keys.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';
import type { Keyring } from './keyring.ts';

/** Call before the node has any link. */
export function keepTokenKeyRecords(keyring: Keyring, node: Node, logger: Logger): void {
  const { engine } = node.subject();
  // A member that cannot write must still change its keys and serve reads. The token's next use writes its record.
  const write = (editsOf: () => Edit[]): void => {
    try {
      const edits = editsOf();
      if (edits.length > 0) node.change((replica, at) => replica.admin.noteTokenKeys(edits, at));
    } catch (error) {
      logger.debug({ error }, 'cannot note the keys of tokens');
    }
  };
  const editsOfChange = (): Edit[] => {
    const { previous, dropped } = keyring;
    const tokens = previous.length === 0 ? [] : node.tokens().map(({ id }) => ({ id, ...keysOfToken(engine, id) }));
    const first = tokens.flatMap(({ id, keys }) => (keys.length > 0 ? [] : addTokenKeys(engine, id, previous, false)));
    // Retiring and replacing also end the keys that this member has never had.
    const others = previous.every((key) => keyring.has(key)) ? [] : tokens.flatMap(({ keys }) => keys);
    const ended = [...dropped, ...others].filter((key) => !keyring.has(key));
    return [...first, ...endKeys(engine, ended)];
  };
  keyring.onChange(() => write(editsOfChange));
  /** The requests with one token share their claims (token-cache.ts), so they do not each read its record. */
  const checked = new WeakSet<object>();
  keyring.onToken = (claims, key, isSeen) => {
    const { id, user } = claims;
    if (user !== undefined) return;
    if (keyring.sinceMs > 0 || !isSeen) return write(() => addTokenKeys(engine, id, [key], isSeen));
    if (checked.has(claims)) return;
    checked.add(claims);
    // The key has never changed on this member. But it may come from a backup that is older than the token's exchange.
    write(() => (lacksKeyOf(engine, id, keyring.ids) ? addTokenKeys(engine, id, [key], true) : []));
  };
  // Loading may have replaced the key, or a crash may have lost the last records.
  write(editsOfChange);
}
