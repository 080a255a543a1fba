/**
 * Revocations of single tokens and of users. They are system records that replicate to all members and to no leaf.
 *
 * A user's record holds a *cutoff*: the user's tokens that were issued at or before that time are revoked. Of
 * concurrent cutoffs, the latest counts. src/runtime/leaves/user-tokens.ts explains how a cutoff is chosen.
 *
 * A user token (version 2) lives for a limited time, so a revocation that concerns only such tokens expires after the
 * last of them. The records therefore number at most one per user and one per token revoked in the last 31 days.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { ofKind } from '../../../crdts/records/record.ts';
import { decodeValue, setRegister } from '../../../crdts/types/register.ts';

export const REVOKED: Path = `${SYSTEM}t`;

/** The longest life of a user token: 30 days. A longer one would keep revocations for longer. */
export const USER_TOKEN_MS_MAX = 2_592_000_000;
/** 31 days. The extra day allows for wall clocks that differ. */
export const REVOCATION_MS = 2_678_400_000;

/** The claims by which a token can be revoked. */
export interface Revocable {
  readonly id: string;
  readonly user?: string;
  readonly issuedMs?: number;
}

/** Whether the token is known here to be revoked, by its id or with its user. */
export function isRevoked(engine: Engine, { id, user, issuedMs = 0 }: Revocable): boolean {
  if (ofKind(engine.read(REVOKED + id).entries, 'live').length > 0) return true;
  return user !== undefined && issuedMs <= cutoffOf(engine, user);
}

/** Whether the path is that of a token's or a user's revocation. Other records share the prefix. */
export const isRevocationPath = (path: Path): boolean =>
  path.startsWith(REVOKED) && /^(user:|[0-9a-f]+$)/.test(path.slice(REVOKED.length));

/** Whether a revocation is stored whose event is not in `clock`. It reads all revocations. */
export function hasRevocationBeyond(engine: Engine, clock: Clock): boolean {
  for (const [path, { entries }] of engine.records(REVOKED, endOfPrefix(REVOKED)))
    if (isRevocationPath(path) && ofKind(entries, 'live').some(({ actor, n }) => !clock.has(actor, n))) return true;
  return false;
}

/** Returns the user's cutoff, or -1 if there is none. Ignores values of other types, which a peer can send. */
export function cutoffOf(engine: Engine, user: string): number {
  let cutoffMs = -1;
  for (const { body } of ofKind(engine.read(pathOfUser(user)).entries, 'live')) {
    const value = decodeValue(body);
    if (Number.isSafeInteger(value)) cutoffMs = Math.max(cutoffMs, value as number);
  }
  return cutoffMs;
}

/** `cutoffMs` must be greater than the user's current cutoff, which it replaces. */
export const setCutoff = (user: string, cutoffMs: number): Edit =>
  setRegister(pathOfUser(user), cutoffMs, cutoffMs + REVOCATION_MS);

/** A token id is hexadecimal, so it cannot collide with these paths. */
const pathOfUser = (user: string): Path => `${REVOKED}user:${toByteString(new TextEncoder().encode(user))}`;
