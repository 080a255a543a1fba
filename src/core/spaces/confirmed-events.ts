/**
 * The events that a leaf's copy of a space has from the cluster, or that the cluster has confirmed as saved. If the holders
 * lack one of them, the cluster has lost history, and the leaf must not erase its copy (runtime/spaces/leaves/known-rights.ts).
 *
 * Some events stay lost for good, such as those that a recovery window could not take back, or that were given up. They would keep
 * the leaf from ever erasing the space. So it notes the events of others that members lacked while they admitted it, and
 * leaves those out.
 *
 *     s k → clock      a checksum, and the noted events
 *
 * A *return* is the round in which a leaf gives its data back during a recovery window
 * (src/core/replica/recovery/returns.ts).
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { Writer } from '../../../crdts/encoding/bytes.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import type { SpaceParts } from '../replica/space-hooks.ts';
import { readChecksummed, withChecksum } from '../sync/checksummed.ts';

const KNOWN_LOST: Key = 'h\0\0sk';

/** An interval takes at most 25 bytes, so the result fits into one frame. */
const INTERVALS_MAX = 1_500;

export class ConfirmedEvents {
  readonly #parts: SpaceParts;
  #knownLost: Clock;

  constructor(parts: SpaceParts) {
    this.#parts = parts;
    this.#knownLost =
      readChecksummed(parts.core.engine.store.get(KNOWN_LOST), (reader) => Clock.read(reader)) ?? new Clock();
  }

  /** Beyond the size limit, it has the newest events of each writer, and the leaf's own writers come first. */
  get(): Clock {
    const { core } = this.#parts;
    const all = core.engine.clock.minus(this.#knownLost);
    all.removeAll(core.confirmed()?.pending ?? new Clock());
    if (all.intervalCount <= INTERVALS_MAX) return all;
    const actors = [...all.actors()].sort((a, b) => Number(core.identity.isOwn(b)) - Number(core.identity.isOwn(a)));
    const newest = new Clock();
    for (const actor of actors.slice(0, INTERVALS_MAX)) newest.add(actor, all.max(actor));
    return newest;
  }

  /** Notes what all linked members lack. Call about once a second. */
  sweep(): void {
    const { core } = this.#parts;
    const links = [...core.memberLinks].filter(({ isReady }) => isReady);
    // A return is about to deliver those events, or the leaf keeps them for one.
    if (links.length === 0 || links.some(({ isReturning, keeps }) => isReturning || keeps !== null)) return;
    const lost = links
      .map(({ peer }) => peer.behind)
      .reduce((all, each) => all.intersect(each))
      .clone();
    for (const actor of [...lost.actors()])
      if (core.identity.isOwn(actor)) lost.remove(actor, 1, Number.MAX_SAFE_INTEGER);
    this.noteLost(lost);
  }

  /** Replaces the noted events. */
  noteLost(lost: Clock): void {
    const { core, touched } = this.#parts;
    if (lost.equals(this.#knownLost)) return;
    this.#knownLost = lost;
    const writer = new Writer();
    lost.write(writer);
    core.engine.store.put(KNOWN_LOST, withChecksum(writer.finish()));
    touched();
  }
}
