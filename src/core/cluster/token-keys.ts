/**
 * Which cluster keys each listed token was issued or exchanged with, and which keys have ended. When the cluster key is
 * rotated (key-rotation.ts), a leaf or an HTTP client can *exchange* its token for one under the new key. A key has
 * *ended* once it was retired or replaced, and a token once all of its keys have. These system records only inform
 * operators: no token is accepted or refused because of them.
 *
 *     Tk<token id>   [the ids of its keys, the id of the key with which its holder has last been seen, or '']
 *     Tx<key id>     exists if the key has ended
 *
 * Invariant: in doubt, a token has not ended. Concurrent versions of a record add up, and a token without a record
 * never counts as ended. A member that was restored with a later key, or has joined during a rotation, cannot tell. It
 * reports that it lacks the key. The records lie among those of the token list (tokens.ts).
 */
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { decodeValue, setRegister } from '../../../crdts/types/register.ts';

export const TOKEN_KEYS: Path = `${SYSTEM}Tk`;
const ENDED_KEYS: Path = `${SYSTEM}Tx`;

/** Skips what is malformed, which is possible because it came from a peer. */
export function keysOfToken(engine: Engine, id: string): { readonly keys: string[]; readonly seen: unknown[] } {
  const versions = engine
    .read(TOKEN_KEYS + id)
    .entries.flatMap(({ kind, body }): unknown[] => (kind === 'live' ? [decodeValue(body)] : []))
    .filter((version) => Array.isArray(version));
  const keys = versions.flatMap(([each]): unknown[] => (Array.isArray(each) ? each : []));
  return {
    keys: [...new Set(keys)].filter((key): key is string => typeof key === 'string' && /^[0-9a-f]{16}$/.test(key)),
    seen: versions.map(([, key]): unknown => key),
  };
}

export const isTokenKeyRecord = (path: Path): boolean => path.startsWith(TOKEN_KEYS) || path.startsWith(ENDED_KEYS);

/** The ids of the keys with which listed tokens were made, and of those that have ended. */
export interface RecordedKeys {
  readonly used: readonly string[];
  readonly ended: readonly string[];
}

export function recordedKeys(engine: Engine): RecordedKeys {
  const namesUnder = (prefix: Path): string[] =>
    Array.from(engine.records(prefix, endOfPrefix(prefix)), ([path]) => path.slice(prefix.length));
  return {
    used: [...new Set(namesUnder(TOKEN_KEYS).flatMap((id) => keysOfToken(engine, id).keys))],
    ended: namesUnder(ENDED_KEYS).filter((key) => hasKeyEnded(engine, key)),
  };
}

const hasKeyEnded = (engine: Engine, key: string): boolean =>
  engine.read(ENDED_KEYS + key).entries.some(({ kind }) => kind === 'live');

/** `held` are the keys that this member accepts, whatever the records say. */
export function hasTokenEnded(engine: Engine, id: string, held: readonly string[]): boolean {
  const { keys } = keysOfToken(engine, id);
  return keys.length > 0 && keys.every((key) => !held.includes(key) && hasKeyEnded(engine, key));
}

/**
 * Whether the token has a record, and that names none of the keys that this member accepts. Their end need not be
 * recorded.
 */
export function lacksKeyOf(engine: Engine, id: string, held: readonly string[]): boolean {
  const { keys } = keysOfToken(engine, id);
  return held.length > 0 && keys.length > 0 && !keys.some((key) => held.includes(key));
}

/**
 * Adds keys to a token's record. `isSeen`: its holder has proved the first. Returns no edit if the record says so
 * already.
 */
export function addTokenKeys(engine: Engine, id: string, added: readonly string[], isSeen: boolean): Edit[] {
  const { keys, seen } = keysOfToken(engine, id);
  if (added.every((key) => keys.includes(key)) && (!isSeen || seen.includes(added[0]))) return [];
  const kept = keys.filter((key) => !added.includes(key) && !hasKeyEnded(engine, key));
  return [setRegister(TOKEN_KEYS + id, [[...kept, ...added], isSeen ? (added[0] as string) : ''], 0)];
}

export const endKeys = (engine: Engine, keys: readonly string[]): Edit[] =>
  [...new Set(keys)].filter((key) => !hasKeyEnded(engine, key)).map((key) => setRegister(ENDED_KEYS + key, [], 0));
