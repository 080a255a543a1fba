/**
 * Keeps a leaf from taking a refused addition for accepted, at a member that did not validate it.
 *
 * 1. Member A refuses Ann's addition to a counter. It makes a compensating write, and then writes a notice for Ann.
 * 2. A counter keeps the refused dot (../compensation/counters.ts). Member B receives that record, but not yet the
 *    notice.
 * 3. Ann's leaf connects to B. B's clock has her dot and there is no notice, so her write would count as saved.
 *
 * So B calls the dot *unsettled* until it has all that A had written by then, or those events can no longer arrive. It
 * tells the leaf with the message `unsettled`, which replaces the previous one.
 *
 * Other refused events need none of this. They are in no record, so they reach B's clock only when a round completes,
 * which is after their notice.
 *
 *     h s u <leaf> → its dots, the awaited events      committed with the counter, so it outlasts a restart
 */
import { Writer } from '../../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import { ofKind, type SentRecord, TOMBSTONE } from '../../../../../crdts/records/record.ts';
import type { Key } from '../../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../../crdts/ordered/stored-map.ts';
import { readChecksummed, withChecksum } from '../../../sync/checksummed.ts';
import type { Core } from '../../../sync/core.ts';
import type { Link } from '../../../sync/link.ts';
import { encodeClock } from '../../../sync/clocks/wire-clock.ts';
import { isCounter } from '../validation/rule.ts';
import { COMPENSATION_TIME } from '../compensation/values.ts';

const UNSETTLED: Key = 'h\0\0su';
/** More leaves than this occur only in a member's first sync. */
const LEAVES_MAX = 10_000;

export class Unsettled {
  readonly #core: Core;
  readonly #linksTo: (node: string) => readonly Link[];
  /** By leaf: its unsettled dots, and the missing events of the refusing members, among which its notices may be. */
  readonly #leaves = new Map<string, { readonly dots: Clock; readonly awaited: Clock }>();

  constructor(core: Core, linksTo: (node: string) => readonly Link[]) {
    this.#core = core;
    this.#linksTo = linksTo;
    for (const [key, value] of core.engine.store.range(UNSETTLED, endOfKeys(UNSETTLED))) {
      const state = readChecksummed(value, (reader) => ({ dots: Clock.read(reader), awaited: Clock.read(reader) }));
      // The next sweep deletes a corrupt entry.
      this.#leaves.set(key.slice(UNSETTLED.length), state ?? { dots: new Clock(), awaited: new Clock() });
    }
  }

  /**
   * Runs `join`, which applies these records of another member. Marks as unsettled the additions that arrive together
   * with a compensating write, if events of the compensating write's writer are still missing.
   */
  around({ peer }: Link, records: readonly SentRecord[], join: () => void): void {
    const { engine, identity } = this.#core;
    const corrected = records.flatMap(({ path, entries, causalContext }) => {
      if (!isCounter(path) || !entries.some(({ kind }) => kind === TOMBSTONE)) return [];
      const added = entries.filter(({ actor, n }) => !engine.clock.has(actor, n));
      const compensations = ofKind(added, TOMBSTONE).filter(({ time }) => time === COMPENSATION_TIME);
      return compensations.map(({ actor }) => ({ corrector: actor, dots: ofKind(added, 'live'), causalContext }));
    });
    join();
    const changed = new Set<string>();
    for (const { corrector, dots, causalContext } of corrected) {
      // The corrector's last event that the sender is known to have seen.
      const n = Math.max(peer.ahead.max(corrector), causalContext?.max(corrector) ?? 0);
      for (const dot of n === 0 || engine.clock.has(corrector, n) ? [] : dots) {
        const leaf = identity.nodeOf(dot.actor);
        if (leaf !== null && this.#add(leaf, dot, { actor: corrector, n })) changed.add(leaf);
      }
    }
    for (const leaf of changed) this.#storeAndSend(leaf);
  }

  #storeAndSend(leaf: string): void {
    const { store } = this.#core.engine;
    const state = this.#leaves.get(leaf);
    if (state === undefined) store.delete(UNSETTLED + leaf);
    else {
      const writer = new Writer();
      state.dots.write(writer);
      state.awaited.write(writer);
      store.put(UNSETTLED + leaf, withChecksum(writer.finish()));
    }
    for (const link of this.#linksTo(leaf)) this.#sendUnsettled(link);
  }

  #add(leaf: string, dot: Dot, last: Dot): boolean {
    if (!this.#leaves.has(leaf) && this.#leaves.size >= LEAVES_MAX) return false;
    const state = this.#leaves.get(leaf) ?? { dots: new Clock(), awaited: new Clock() };
    state.dots.add(dot.actor, dot.n);
    state.awaited.add(last.actor, 1, last.n);
    this.#leaves.set(leaf, state);
    return true;
  }

  /** Call after a peer's hello. */
  linkAccepted(link: Link): void {
    if (this.#leaves.has(link.info?.node ?? '')) this.#sendUnsettled(link);
  }

  sweep(): void {
    for (const [leaf, { awaited }] of this.#leaves) {
      if (this.#mayArrive(awaited.minus(this.#core.engine.clock))) continue;
      this.#leaves.delete(leaf);
      this.#storeAndSend(leaf);
    }
  }

  /**
   * Whether a connected member has some of the events, or their writer is a member that is away. Otherwise they are
   * lost, as when their writer has returned from a backup.
   */
  #mayArrive(events: Clock): boolean {
    const { holders, identity, memberLinks } = this.#core;
    const links = [...memberLinks].filter(({ isReady }) => isReady);
    const isAway = (node: string): boolean =>
      node !== identity.node && holders.listed().has(node) && !links.some(({ info }) => info?.node === node);
    return (
      links.some(({ peer }) => peer.ahead.overlaps(events)) ||
      [...events.actors()].some((actor) => isAway(identity.nodeOf(actor) ?? ''))
    );
  }

  #sendUnsettled(link: Link): void {
    if (link.info?.role !== 'leaf') return;
    const dots = encodeClock(this.#leaves.get(link.info.node)?.dots ?? new Clock());
    link.send({ type: 'unsettled', dots }, this.#core.batch());
  }
}
