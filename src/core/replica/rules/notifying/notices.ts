/**
 * Tells a leaf which of its writes were refused. A *notice* is a system record that members send only to that leaf
 * (src/core/cluster/notices.ts), so it waits for a leaf that goes offline. The leaf copies it to its own storage
 * (refusal-inbox.ts). Members therefore hold only the notices that are *in transit*:
 *
 *     refused ─▶ notice written, and announced with `refusal` ─▶ the leaf's clock has its dot ─▶ deleted
 *
 * While too many are in transit, further refusals are postponed. Only the notices of absent leaves can reach the total
 * limit, which users share (fair-share.ts), or grow old. They are then replaced by one *summary* per leaf, which
 * says how much is missing. Like the leaf's entry in the clock, it stays.
 */
import { type Clock, clockOf } from '../../../../../crdts/causality/clock.ts';
import { crc32 } from '../../../../../crdts/encoding/crc32.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import { isMarkPath } from '../../../../../crdts/deletes/mark-path.ts';
import type { Engine } from '../../../../../crdts/engine/engine.ts';
import { endOfPrefix, parsePath, type Path } from '../../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, ofKind, type StoredRecord, TOMBSTONE } from '../../../../../crdts/records/record.ts';
import { DEFAULT, rankOf, wallMsOf } from '../../../../../crdts/causality/timestamp.ts';
import { counterValue } from '../../../../../crdts/types/counter.ts';
import { encodeValue, overwrite, removeRecord } from '../../../../../crdts/types/register.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import { type Claim, FairShare, userOf } from '../../../cluster/fair-share.ts';
import type { Grant } from '../../../cluster/grants.ts';
import {
  digits,
  encodeBatch,
  idOf,
  leafOf,
  NOTICES,
  noticesOf,
  partPaths,
  partsAt,
  type RefusedBatch,
  type RefusedRecord,
  summaryOf,
} from '../../../cluster/notices.ts';
import type { Link } from '../../../sync/link.ts';
import { noticeAt, noticeIn, outlineOf, refusedAt } from '../../outcomes/notice-reading.ts';
import { NOTE_MS, type Write } from '../compensation/compensation-notes.ts';
import type { Features } from '../validation/features.ts';
import { type Change, type Refusal, writesOf } from '../validation/rule.ts';

/** Bytes of notices for all leaves. Each counts at least `NOTICE_BYTES_MIN`, which also limits their number. */
const ALL_BYTES_MAX = 160 * 2 ** 20;
const NOTICE_BYTES_MIN = 4 * 1024;
/** With this many bytes in transit to a leaf, its next refusal waits. That is 512 small notices. */
const TRANSIT_BYTES_MAX = 2 * 2 ** 20;
/** Escaping at most doubles a part, and a value is limited to 1 MiB. */
const PART_BYTES = 500_000;

export interface NoticesParts {
  readonly features: Pick<Features, 'isListedInNotice'>;
  readonly engine: Engine;
  readonly write: Write;
  readonly wallMs: () => number;
  readonly linksTo: (node: string) => readonly Link[];
  /** Sends the message `refusal`. */
  readonly announce: (link: Link, dots: Clock) => void;
}

interface IndexedNotice {
  readonly entry: Pick<Entry, 'actor' | 'n' | 'time'>;
  readonly bytes: number;
  /** The notice's part of its user's fair share. Null for a summary, which cannot be made smaller. */
  readonly claim: Claim | null;
}

/** The notices of one leaf, oldest first. */
interface Mailbox {
  readonly notices: Map<Path, IndexedNotice>;
  bytes: number;
}

export class Notices {
  readonly #parts: NoticesParts;
  readonly #fairShare: FairShare;
  /** By leaf, including the notices that other members wrote. Undefined until first use. */
  #index: Map<string, Mailbox> | undefined;

  constructor(parts: NoticesParts, bytesMax = ALL_BYTES_MAX) {
    this.#parts = parts;
    this.#fairShare = new FairShare(bytesMax);
  }

  /** Whether there is room for another notice to the link's leaf. */
  hasRoom(link: Link): boolean {
    if (link.info === null) return true;
    const { node } = link.info;
    const isFull = (): boolean => {
      const bytes = this.#mailboxes.get(node)?.bytes ?? 0;
      // Leaves that are connected must not push out the notices of those that are not. So once half of the total is
      // used, a connected leaf gets one notice at a time.
      return bytes >= (this.#fairShare.used < this.#fairShare.limit / 2 ? TRANSIT_BYTES_MAX : 1);
    };
    if (isFull()) this.#removeDelivered(node, true);
    return !isFull();
  }

  /** Writes the notice of a batch that the leaf `node` has sent. */
  add(node: string, changes: readonly Change[], { reason, lacksRow }: Refusal, token: Grant | null): void {
    // The index must exist before the write, so that the notice counts towards the limits.
    void this.#mailboxes;
    const atMs = this.#parts.wallMs();
    const listed = changes.filter(({ path }) => this.#parts.features.isListedInNotice(path));
    const records = recordsOf(listed, atMs);
    const dots = clockOf(changes.flatMap(({ added }) => added));
    const batch = { reason, atMs, batchSize: changes.length, lacksRow, batchCount: 1, missingCount: 0, dots, records };
    if (records.length > 0) this.#put(node, batch, userOf(token));
    this.#fairShare.trim();
  }

  /**
   * Stores a batch as one record per `PART_BYTES`. Without `user`, the batch is a summary. The paths include a checksum
   * of the bytes, so members that write the same bytes write to the same paths.
   */
  #put(node: string, batch: RefusedBatch, user?: string): void {
    const bytes = encodeBatch(batch);
    const { reason, atMs, batchSize } = batch;
    const [{ id, key, fields, type }] = batch.records as [RefusedRecord];
    // These field names are stored (`StoredNotice`). They describe the batch's first record, in case other parts are lost.
    const notice = { key, fields, type, isTooLarge: true, reason, atMs, batchSize, ...(user && { user }) } as const;
    const start = `${noticesOf(node)}${id}-${digits(crc32(bytes), 8)}`;
    for (const [i, path] of partPaths(start, Math.ceil(bytes.length / PART_BYTES)).entries()) {
      const part = bytes.subarray(i * PART_BYTES, (i + 1) * PART_BYTES);
      this.#parts.write(overwrite(path, encodeValue({ ...notice, part } as Value), 0));
    }
  }

  // ---------------------------------------------------------------- delivery

  /** Call when a notice has changed. */
  changed(path: Path, after: StoredRecord): void {
    const entry = ofKind(after.entries, 'live').at(-1);
    if (this.#index !== undefined) this.#updateIndex(this.#index, path, entry);
    if (entry !== undefined) for (const link of this.#parts.linksTo(leafOf(path))) this.announce(link, [entry]);
  }

  /** Call after a leaf's hello. */
  linkAccepted(link: Link): void {
    const notices = this.#mailboxes.get(link.info?.node ?? '')?.notices;
    if (notices === undefined) return;
    this.announce(
      link,
      Array.from(notices.values(), ({ entry }) => entry),
    );
  }

  /**
   * Tells the leaf that it is not in sync until it has these events, and all earlier ones of their writers. A notice is
   * written after its compensating writes, so the leaf waits for those too.
   */
  announce(link: Link, entries: readonly Dot[]): void {
    if (link.info?.role !== 'leaf') return;
    const dots = clockOf(entries);
    for (const actor of [...dots.actors()]) {
      const last = dots.max(actor);
      for (const { from, to } of this.#parts.engine.clock.intervalsOf(actor))
        if (from < last) dots.add(actor, from, Math.min(to, last));
    }
    this.#parts.announce(link, dots);
  }

  /** Removes the notices that were delivered, and gives up those that are too old or exceed the total limit. */
  sweep(): void {
    const oldMs = this.#parts.wallMs() - NOTE_MS;
    for (const [node, { notices }] of [...this.#mailboxes]) {
      this.#removeDelivered(node);
      for (const [path, { entry, claim }] of notices) {
        if (claim === null) continue;
        if (wallMsOf(entry.time) < oldMs) this.#giveUp(path);
        break;
      }
    }
    this.#fairShare.trim();
  }

  /** Removes the notices whose dots are in the leaf's clock. The parts of one batch are removed together. */
  #removeDelivered(node: string, stopsAtUndelivered = false): void {
    // The clock of a parked link is out of date, unless its leaf has every record (`isSettled`).
    const link = this.#parts.linksTo(node).find((each) => each.isReady && (each.parking === null || each.isSettled));
    const notices = this.#mailboxes.get(node)?.notices;
    if (link === undefined || notices === undefined) return;
    const isDelivered = (path: Path): boolean => {
      const entry = notices.get(path)?.entry;
      return entry !== undefined && link.peer.has(entry.actor, entry.n);
    };
    for (const path of notices.keys()) {
      if (isDelivered(path)) {
        const paths = partsAt(path) ?? [path];
        if (paths.every(isDelivered)) for (const each of paths) this.#remove(each);
      } else if (stopsAtUndelivered) return;
    }
  }

  // ---------------------------------------------------------------- limits

  /**
   * Gives up a notice that is not delivered. It and the other batches of its leaf are replaced by one summary. The
   * notice of a single record, which an earlier release may have stored, is only removed.
   */
  #giveUp(path: Path): void {
    if (partsAt(path) === null) return this.#remove(path);
    const { engine } = this.#parts;
    const node = leafOf(path);
    const paths = [...(this.#mailboxes.get(node)?.notices.keys() ?? [])].filter((each) => partsAt(each) !== null);
    const batches = [...new Map(paths.map((each) => [partsAt(each)?.[0], each])).values()].flatMap((each) => {
      const notice = noticeAt(engine, each);
      if (notice === undefined) return [];
      // Another member's parts may not all have arrived.
      return refusedAt(engine, each) ?? outlineOf(each, notice);
    });
    for (const each of paths) this.#remove(each);
    if (batches.length > 0) this.#put(node, summaryOf(batches));
  }

  #remove(path: Path): void {
    this.#parts.write(removeRecord(path));
  }

  get #mailboxes(): Map<string, Mailbox> {
    if (this.#index !== undefined) return this.#index;
    const found = [...this.#parts.engine.records(NOTICES, endOfPrefix(NOTICES))].flatMap(([path, { entries }]) =>
      ofKind(entries, 'live').map((entry) => ({ path, entry })),
    );
    this.#index = new Map();
    for (const { path, entry } of found.sort((a, b) => a.entry.time - b.entry.time))
      this.#updateIndex(this.#index, path, entry);
    return this.#index;
  }

  /** Records in `index` that the notice at `path` is now `entry`, or is gone. */
  #updateIndex(index: Map<string, Mailbox>, path: Path, entry: Entry | undefined): void {
    const node = leafOf(path);
    const mailbox = index.get(node) ?? { notices: new Map<Path, IndexedNotice>(), bytes: 0 };
    const before = mailbox.notices.get(path);
    before?.claim?.release();
    mailbox.bytes -= before?.bytes ?? 0;
    if (entry === undefined) mailbox.notices.delete(path);
    else {
      const { actor, n, time, body } = entry;
      const { user } = noticeIn(body);
      const bytes = Math.max(body.length, NOTICE_BYTES_MIN);
      const isSummary = user === undefined && partsAt(path) !== null;
      const claim = isSummary ? null : this.#fairShare.claim(user ?? node, () => this.#giveUp(path));
      claim?.add(bytes);
      mailbox.bytes += bytes;
      mailbox.notices.set(path, { entry: { actor, n, time }, bytes, claim });
    }
    if (mailbox.notices.size > 0) index.set(node, mailbox);
    else index.delete(node);
  }
}

/** Describes what the app wrote. That leaves out defaults, removals without an event, and the chunks that a compaction replaces. */
function recordsOf(changes: readonly Change[], nowMs: number): RefusedRecord[] {
  const events = changes.flatMap(({ added }) => added);
  if (events.length === 0) return [];
  const latest = events.reduce((a, b) => (b.time > a.time ? b : a));
  const records = changes.flatMap((change): RefusedRecord[] => {
    const event = change.added.at(-1);
    const write = writesOf(change, null, nowMs).at(-1);
    if (event === undefined || write === undefined) return [];
    if (rankOf(event.time) === DEFAULT && change.added.every(({ kind }) => kind === 'live')) return [];
    const { key, fields, type, element, oldValue, newValue } = write;
    // A reset has no value, even if concurrent additions outlast it.
    const written = type === 'counter' && event.kind === TOMBSTONE ? undefined : newValue;
    const isAddition = type === 'counter' && written !== undefined;
    // Additions after their writer's reset or undo tombstone start new chains, which hold just those amounts.
    const own = change.added.filter(({ actor }) => actor === event.actor);
    const isAfterReset = ofKind(own, TOMBSTONE).length > 0;
    const amount = (): number =>
      isAfterReset ? Number(counterValue(ofKind(own, 'live'))) : Number(newValue) - Number(oldValue ?? 0);
    const value = isAddition ? amount() : written;
    const chunk = type === 'document' ? ofKind(change.added, 'live').at(-1)?.body : undefined;
    // The marks of a key are concurrent values, and the winner may be that of another delete.
    const mark = isMarkPath(change.path) ? event.body : undefined;
    return [
      {
        // Events of other batches may have come along in the same records.
        id: idOf(latest.time, { actor: latest.actor, n: event.n }),
        key,
        fields,
        type,
        slot: type === 'document' ? (parsePath(change.path).fields.at(-1) as string) : '',
        element: element === undefined ? NO_BYTES : encodeValue(element),
        value: chunk ?? mark ?? (value === undefined ? NO_BYTES : encodeValue(value)),
        isDropped: false,
      },
    ];
  });
  // `slot` names a document's field (chunk-path.ts). One with ':~', such as the root marker, holds no chunk.
  const isChunk = ({ slot, value }: RefusedRecord): boolean => value.length > 0 && slot !== '' && !slot.includes(':~');
  const edited = new Set(records.filter(isChunk).map(({ key }) => key));
  return records.filter((record) => record.slot === '' || isChunk(record) || !edited.has(record.key));
}
