/**
 * What a member passes on at once, because a peer has said that it does not hear the writer (linked.ts).
 *
 *       ┌── B ──┐
 *     A           D      D hears B and C, and so does A. Both know that, and agree without a word that B passes on what A writes:
 *       └── C ──┘        of those between the two, it is the next behind A in the circle of ids.
 *
 * So a write is two hops away in the time of two, and travels to each node once. To members only the writer's own neighbours pass it on: who is further
 * away does not know by which other ways it comes (relays.ts). Leaves have few links, and get what has come any way.
 *
 * Nothing but time depends on it: what is not passed on, as when B is of an older build, a round brings.
 */
import type { SentRecord } from '../../crdts/record.ts';
import { readIds } from '../protocol/ids.ts';
import type { Linked } from '../protocol/messages.ts';
import type { Core } from './core.ts';
import type { Link } from './link.ts';

export class SecondHop {
  readonly #core: Core;
  /** Whom each peer hears, unless that is everybody. */
  readonly #heard = new WeakMap<Link, ReadonlySet<string>>();
  readonly #caughtUp = new WeakSet<Link>();

  constructor(core: Core) {
    this.#core = core;
  }

  told(link: Link, { members }: Linked): void {
    if (members.length === 0) this.#heard.delete(link);
    else this.#heard.set(link, readIds(members));
  }

  /** What comes from there is new from now on. What a peer brings along as it returns, it is about to bring to the others as well. */
  caughtUp(link: Link): void {
    this.#caughtUp.add(link);
  }

  /** Of the records that have come over `from`, those that go on over `to`. A leaf's go to everybody anyway. */
  passedOn(records: readonly SentRecord[], from: Link, to: Link): readonly SentRecord[] {
    if (from.info?.role !== 'member') return [];
    const { identity } = this.#core;
    const source = from.info.node;
    const heard = this.#heard.get(to);
    if (heard === undefined || heard.has(source) || !this.#caughtUp.has(from)) return [];
    const between = [...heard].filter((node) => this.#heard.get(from)?.has(node) ?? true).sort();
    if ((between.find((node) => node > source) ?? between[0]) !== identity.node) return [];
    const isMissed = (writer: string | null): boolean =>
      to.info?.role === 'leaf' ? !heard.has(writer ?? '') : writer === source;
    return records.filter(({ entries }) =>
      entries.some(({ kind, actor }) => kind !== 'omitted' && isMissed(identity.nodeOf(actor))),
    );
  }
}
