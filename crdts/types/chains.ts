/**
 * The payloads of a counter (counter.ts): a live dot has the totals of one chain, and a tombstone lists chains.
 *
 * They are stored and sent to other replicas, so their encoding must not change. In identifiers, a *mark* is the list
 * of chains in a reset tombstone.
 */
import { Reader, Writer } from '../encoding/bytes.ts';
import type { Actor } from '../causality/dot.ts';
import type { Entry } from '../records/record.ts';

/** The sum of all additions and the sum of all subtractions. */
export interface Totals {
  readonly plus: number;
  readonly minus: number;
}

/** A chain is identified by its actor and its first event number. An actor starts a new chain after each reset. */
export interface Chain extends Totals {
  readonly actor: Actor;
  readonly begin: number;
}

const writer = new Writer();

export const chainKey = ({ actor, begin }: Pick<Chain, 'actor' | 'begin'>): string => `${actor}${begin}`;

function writeTotals({ begin, plus, minus }: Chain): void {
  writer.varint(begin);
  writer.varint(plus);
  writer.varint(minus);
}

export const readTotals = (reader: Reader): Totals & { begin: number } => ({
  begin: reader.varint(),
  plus: reader.varint(),
  minus: reader.varint(),
});

/** Returns the chain of a live dot, with its totals as of that dot. */
export function chainOf({ actor, body }: Pick<Entry, 'actor' | 'body'>): Chain {
  const { begin, plus, minus } = readTotals(new Reader(body));
  return { actor, begin, plus, minus };
}

/** Returns the chains that a reset tombstone lists, with the totals that the reset saw. Throws `Malformed`. */
export function readMark(body: Uint8Array): Chain[] {
  const reader = new Reader(body);
  const chains: Chain[] = [];
  while (!reader.done) chains.push({ actor: reader.byteString(8) as Actor, ...readTotals(reader) });
  return chains;
}

/** Returns the body of a reset tombstone that lists these chains. */
export function markOf(chains: Iterable<Chain>): Uint8Array {
  writer.reset();
  for (const chain of chains) {
    writer.byteString(chain.actor);
    writeTotals(chain);
  }
  return writer.finish();
}

/** Like `readMark`, but also returns for each chain the body of a reset tombstone that lists only that chain. */
export function partsOfMark(body: Uint8Array): { chain: Chain; body: Uint8Array }[] {
  const reader = new Reader(body);
  const parts: { chain: Chain; body: Uint8Array }[] = [];
  while (!reader.done) {
    const begin = reader.at;
    const chain = { actor: reader.byteString(8) as Actor, ...readTotals(reader) };
    parts.push({ chain, body: body.subarray(begin, reader.at) });
  }
  return parts;
}

/** Returns each chain once, with its greatest totals. */
export function greatest(chains: Iterable<Chain>): Map<string, Chain> {
  const byKey = new Map<string, Chain>();
  for (const chain of chains) {
    const key = chainKey(chain);
    const { plus, minus } = byKey.get(key) ?? chain;
    byKey.set(key, { ...chain, plus: Math.max(chain.plus, plus), minus: Math.max(chain.minus, minus) });
  }
  return byKey;
}

/** Returns the body of a live dot. */
export function bodyOf(chain: Chain): Uint8Array {
  writer.reset();
  writeTotals(chain);
  return writer.finish();
}
