/**
 * Whether contents are equal where clocks are, and what is done when they are not.
 *
 *     a record changes     → so does the fingerprint: the running sum over all live dots
 *     now and then         → a link that has nothing else to say tells its peer the hash of its clock, and the fingerprint
 *     clocks differ        → the link ends: the two meet again, and compare clocks anew
 *     fingerprints differ  → the guard's alarm (src/repair/guard.ts): events were lost here or there
 *     events were lost     → the sum is made anew from the records, and by how much it was wrong is noted (src/repair/record-repair.ts)
 *
 * Fingerprints are compared only between members, without residue that is still to come, and while no round is under way. Else
 * equal clocks do not mean equal contents.
 *
 * The fingerprint is stored with each batch that changes it. So after a start it still says what was written, whatever the disk
 * has made of the records.
 */
import type { Path } from '../../crdts/path.ts';
import type { Row, SentRecord } from '../../crdts/record.ts';
import type { Key } from '../../crdts/store.ts';
import { Fingerprint } from '../repair/fingerprint.ts';
import { Guard } from '../repair/guard.ts';
import { RecordRepair } from '../repair/record-repair.ts';
import { corruptionOf } from '../inspect/corruption.ts';
import type { Check } from '../protocol/messages.ts';
import { type Core, jittered, type Now } from '../sync/core.ts';
import type { Tombstones } from '../sync/tombstones.ts';
import type { Link } from '../sync/link.ts';
import type { Sender } from '../sync/sender.ts';
import { hashBytes, isHashOf } from './comparing.ts';
import { isLeaf } from './leaves.ts';
import type { Peer } from './peer.ts';
import { causalContextToCome } from './seen.ts';

export const RECOVERING = ['Recovering', 'this replica lost events and compares clocks anew'] as const;

export interface ContentsParts {
  readonly core: Core;
  readonly tombstones: Tombstones;
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  readonly senderOf: (link: Link) => Sender;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
  /** There is something to `save`, though no record was written. */
  readonly touched: () => void;
  /** Throws where the store cannot be read as a whole. */
  readonly refuseDamaged: () => void;
}

export class Contents {
  readonly guard: Guard;
  readonly #parts: ContentsParts;
  readonly #core: Core;
  #fingerprint: Fingerprint;
  /** By how much it changes now; one for all changes. */
  readonly #difference: Fingerprint;
  #isChanged = false;
  /** null: nothing is owed. */
  #recordRepair: RecordRepair | null;
  #isOwedStored: boolean;

  constructor(parts: ContentsParts, nowMs: number) {
    this.#parts = parts;
    this.#core = parts.core;
    const { engine } = parts.core;
    this.#fingerprint = new Fingerprint(parts.hash, engine.store.get(this.#key));
    this.#difference = new Fingerprint(parts.hash);
    const owed = engine.store.get(this.#owedKey);
    this.#recordRepair = owed === undefined ? null : RecordRepair.restored(engine, parts.hash, owed);
    this.#isOwedStored = owed !== undefined;
    this.guard = new Guard(
      parts.core,
      parts.hash,
      () => this.#fingerprint,
      (isRepair) => this.#onLost(isRepair),
      parts.senderOf,
      nowMs,
    );
  }

  /** 16 bytes. */
  get fingerprint(): Uint8Array {
    return this.#fingerprint.bytes();
  }

  // ---------------------------------------------------------------- the running sum

  get #key(): Key {
    const { shard } = this.#core.engine;
    return `k${String.fromCharCode(shard >> 8, shard & 0xff)}`;
  }

  /** What the fingerprint lacks until a damaged value is mended. */
  get #owedKey(): Key {
    return `${this.#key}o`;
  }

  /** After each change of a record. */
  changed(path: Path, before: Row, after: Row): void {
    this.#difference.clear();
    this.#difference.change(path, before, after);
    this.#fingerprint.add(this.#difference);
    this.#isChanged = true;
    this.guard.changed(path, this.#difference);
    this.#recordRepair?.changed(path, before, after);
  }

  /** Writes down what has changed since the last batch was closed. */
  save(): void {
    if (!this.#isChanged) return;
    const { store } = this.#core.engine;
    store.put(this.#key, this.#fingerprint.bytes());
    this.#isChanged = false;
    if (this.#recordRepair !== null) store.put(this.#owedKey, this.#recordRepair.bytes());
    else if (this.#isOwedStored) store.delete(this.#owedKey);
    this.#isOwedStored = this.#recordRepair !== null;
  }

  // ---------------------------------------------------------------- comparing

  /** Sends the peer of a ready link a check, when one is due. */
  tick({ link, sender, receiver }: Peer, { monoMs }: Now): void {
    const { pace, random } = this.#core;
    if (monoMs < link.checkMs) return;
    link.checkMs = monoMs + jittered(pace.checkMs, 0.2, random);
    if (link.unadvertised.isEmpty && sender.isIdle && link.isQueueEmpty) this.#sayCheck(link, receiver.hasRound);
  }

  #sayCheck(link: Link, hasRound: boolean): void {
    const { engine, role } = this.#core;
    const isWhole = role === 'member' && link.info?.role === 'member';
    const isComparable = isWhole && this.#isComparable && !hasRound && !this.guard.isBusy;
    const check: Check = {
      type: 'check',
      shard: engine.shard,
      clockHash: hashBytes(engine.clock),
      fingerprint: isComparable ? this.fingerprint : new Uint8Array(0),
    };
    link.say(check, this.#core.batch());
  }

  /** A peer has sent a check. */
  checked({ link, sender, receiver }: Peer, check: Check): void {
    // Sent when all of the sender's clock was told, so where I think that clocks are equal they have to be.
    if (!link.isReady || !link.peer.isEqual) return;
    if (!isHashOf(check.clockHash, this.#core.engine.clock)) {
      this.#core.count('check: clocks differ');
      return this.#parts.hangUp(link, 'ClocksDiffer', 'clocks that should be equal are not: comparing anew');
    }
    const isComparable =
      check.fingerprint.length > 0 &&
      !isLeaf(link) &&
      this.#isComparable &&
      !sender.hasRound &&
      !receiver.hasRound &&
      !this.guard.isBusy;
    if (!isComparable) return;
    if (!this.#fingerprint.equals(check.fingerprint)) this.guard.alarm(link);
    // Equal to somebody who is well: it was the sum that was wrong.
    else this.#endRecordRepair();
  }

  get #isComparable(): boolean {
    return causalContextToCome(this.#core, this.#parts.tombstones).isEmpty;
  }

  closed(link: Link): void {
    this.guard.closed(link);
    this.#recordRepair?.closed(link);
  }

  // ---------------------------------------------------------------- lost events

  #onLost(isRepair: boolean): void {
    const { engine, identity, links } = this.#core;
    const { hash, touched, hangUp, refuseDamaged } = this.#parts;
    // ⚑ damage-first: what only cannot be reached is not lost, and would be from here on.
    refuseDamaged();
    const sum = new Fingerprint(hash);
    const owed = this.#fingerprint;
    const known = engine.clock.clone();
    // By itself it only lets go of what nobody can ever read: what a newer version wrote is not damaged.
    engine.shrinkToHeld(
      (path, row) => sum.addRow(path, row),
      isRepair ? (path, row) => corruptionOf(engine, path, row) !== null : undefined,
    );
    identity.forget();
    owed.subtract(sum);
    // The sum of a damage that was found before, and is not mended yet, was taken for right since.
    if (this.#recordRepair !== null) {
      owed.add(this.#recordRepair.owed);
      known.addAll(this.#recordRepair.known);
    }
    this.#recordRepair = owed.isZero ? null : new RecordRepair(engine, hash, owed, known);
    this.#fingerprint = sum;
    this.#isChanged = true;
    touched();
    for (const link of [...links.values()]) hangUp(link, ...RECOVERING);
  }

  /** A peer whose contents differ, with clocks that are equal, has sent its own. */
  copied(link: Link, records: readonly SentRecord[]): void {
    const recordRepair = this.#recordRepair;
    if (recordRepair === null) return;
    const repairedCount = recordRepair.offered(link, records);
    for (let i = 0; i < repairedCount; i++) this.#core.count('guard: values mended');
    if (recordRepair.isDone) this.#endRecordRepair();
  }

  /** Some value here is not what was written, as far as is known, and no peer has said yet what it was. */
  get isDoubtful(): boolean {
    if (this.#recordRepair?.isDone === true) this.#endRecordRepair();
    return this.#recordRepair !== null;
  }

  #endRecordRepair(): void {
    if (this.#recordRepair === null) return;
    this.#recordRepair = null;
    this.#isChanged = true;
    this.#parts.touched();
  }
}
