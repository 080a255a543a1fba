/**
 * A dot identifies an event globally and permanently: (actor, n) is the n-th event of one writer.
 *
 * An actor is 64 random bits. ⚑ new-actor: one replica uses an actor for one run of its process and never again, so
 * that no dot identifies two events. An actor is stored as a byte string of 8 chars. In that form it works as a Map
 * key, compares in byte order, and can be copied into storage keys unchanged. For each actor, n counts 1, 2, 3… without
 * gaps.
 *
 * Source: Preguiça et al., *Dotted version vectors* (2010).
 */
import { HearsayError } from '../errors/error.ts';

/** The id of one writer: 8 chars with codes 0–255. Print it with `formatActor`. */
export type Actor = string & { readonly __actor: true };

/**
 * Exclusive upper bound of event numbers and timestamps. It leaves room for the sign of a difference (`Writer.zigzag`).
 * It allows a million events per second for 140 years, and microseconds since 1970 until the year 2112.
 */
export const NUMBERS_END: number = 2 ** 52;

export interface Dot {
  readonly actor: Actor;
  /** 1 … 2^52 − 1 */
  readonly n: number;
}

/**
 * Creates an actor from 8 random bytes. The caller supplies them, and must not use a seed that can repeat. Throws
 * `InvalidActor` for any other length.
 */
export function actorFrom(bytes: Uint8Array): Actor {
  if (bytes.length !== 8) throw new HearsayError('InvalidActor', `An actor needs 8 bytes, not ${bytes.length}.`);
  return String.fromCharCode(...bytes) as Actor;
}

/** Formats an actor as 16 hexadecimal digits. The result sorts like the actor. */
export function formatActor(actor: Actor): string {
  let text = '';
  for (let i = 0; i < 8; i++) text += actor.charCodeAt(i).toString(16).padStart(2, '0');
  return text;
}

/** The inverse of `formatActor`. Throws `InvalidActor` for any other text. */
export function parseActor(text: string): Actor {
  if (!/^[0-9a-f]{16}$/.test(text)) throw new HearsayError('InvalidActor', `Invalid actor: ${text.slice(0, 40)}.`);
  return actorFrom(Uint8Array.from({ length: 8 }, (_, i) => Number.parseInt(text.slice(2 * i, 2 * i + 2), 16)));
}

/** Formats a dot as `actor:n`, for display and logs. */
export const formatDot = (actor: Actor, n: number): string => `${formatActor(actor)}:${n}`;
