/**
 * Names the edits of a tab's batch until the leader tab has given them dots. A batch is identified by its tab and its
 * number. A *provisional dot* holds both, and the index of the edit:
 *
 *     actor   two zero bytes, then the tab's name of six characters
 *     n       number × EDITS_MAX + index
 *
 * It appears in the tab's reads and forwarded writes, and is never the dot of an event.
 */
import type { Actor, Dot } from './dot.ts';

const EDITS_MAX = 2 ** 20;

export const provisionalDot = (tab: string, number: number, index = 0): Dot => ({
  actor: `\0\0${tab}` as Actor,
  n: number * EDITS_MAX + index,
});

export const isProvisional = ({ actor, n }: Dot): boolean =>
  n >= EDITS_MAX && actor.startsWith('\0\0') && /^[0-9a-z]{6}$/.test(actor.slice(2));

export const batchNumberOf = ({ n }: Dot): number => Math.floor(n / EDITS_MAX);

export const editIndexOf = ({ n }: Dot): number => n % EDITS_MAX;
