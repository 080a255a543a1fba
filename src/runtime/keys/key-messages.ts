/**
 * The messages of a key rotation between members: JSON in the notices of a sealed connection. They never reach the
 * replica. What a peer sends is checked here, and no error quotes it, because it may hold a key.
 *
 * The field names are sent to members of other releases, so they must not change. That includes those of `Step`, `Ring`
 * and `UsesPage`. src/core/cluster/key-rotation.ts defines *ring*, *step* and the coordinator, and sealed.ts a
 * *notice*.
 */
import { decodeUtf8, encodeUtf8 } from '../../../crdts/encoding/bytes.ts';
import { type RankedKey, RING_KEYS_MAX, type Ring, type Step } from '../../core/cluster/key-rotation.ts';
import type { TokenUse, UsesPage } from './token-uses.ts';

export interface KeyRequest {
  readonly step?: Step | undefined;
  /** With `add`: the key as text. */
  readonly secret?: string | undefined;
  /** With `retire`: the handshake hashes of the links that stay open. */
  readonly hashes?: readonly string[] | undefined;
  /** The id of a key that the coordinator lacks. */
  readonly wanted?: string | undefined;
  /** Asks for a page of the uses of tokens, in place of the hashes. */
  readonly usesAfter?: string | undefined;
}

/** A member's state after the request. */
export interface KeyAnswer {
  readonly ring: Ring;
  readonly sinceMs: number;
  readonly isSaved: boolean;
  readonly hashes: readonly string[];
  readonly uses?: UsesPage | undefined;
  /** The wanted key as text. */
  readonly secret?: string | undefined;
  /** Why the step failed. */
  readonly error?: string | undefined;
}

export type KeyMessage = { readonly serial: number } & ({ readonly ask: KeyRequest } | { readonly answer: KeyAnswer });

export const encodeMessage = (message: KeyMessage): Uint8Array => encodeUtf8(JSON.stringify(message));

/** Returns undefined for a message that is malformed, or of a later release. */
export function decodeMessage(bytes: Uint8Array): KeyMessage | undefined {
  try {
    const message = JSON.parse(decodeUtf8(bytes)) as KeyMessage;
    const isValid = 'ask' in message ? isRequest(message.ask) : isAnswer(message.answer);
    return isValid && isCount(message.serial) ? message : undefined;
  } catch {
    return undefined;
  }
}

// A value of the wrong type may also make these throw.
const isText = (value: unknown): boolean => typeof value === 'string';
const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 0 && value < 2 ** 52;
const isKey = ({ id, rank }: RankedKey): boolean => isText(id) && /^[0-9a-f]{16}$/.test(id) && isCount(rank);

const isRequest = ({ step, secret = '', hashes = [], wanted = '', usesAfter = '' }: KeyRequest): boolean =>
  (step === undefined || (['add', 'use', 'retire'].includes(step.type) && isKey(step.key))) &&
  hashes.every(isText) &&
  [secret, wanted, usesAfter].every(isText);

const isAnswer = ({ ring, sinceMs, isSaved, hashes, uses, secret = '', error = '' }: KeyAnswer): boolean =>
  ring.keys.length <= RING_KEYS_MAX &&
  ring.keys.every(isKey) &&
  ring.keys.some(({ id }) => id === ring.current) &&
  isCount(sinceMs) &&
  typeof isSaved === 'boolean' &&
  hashes.every(isText) &&
  [secret, error].every(isText) &&
  (uses === undefined || (uses.items.every(isUse) && isText(uses.next ?? '')));

const isUse = ({ way, id, user = '', atMs, expiresMs }: TokenUse): boolean =>
  ['device', 'http', 'backend'].includes(way) && [id, user].every(isText) && [atMs, expiresMs ?? 0].every(isCount);
