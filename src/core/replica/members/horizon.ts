/**
 * Tracks up to when this replica has the data of each other holder, also of those that it never meets. Members that are on at
 * different times need that to purge, expire and collect tombstones, and to say how current they are.
 *
 * These are the summary and acknowledgement vectors of timestamped anti-entropy (Golding 1992, chapter 5). Members send each other
 * their rows (horizon-rows.ts), with one for themselves:
 *
 *     Monday 18:00   B has all that A has                  B's row for A: Monday 18:00
 *     Tuesday 09:00  C has all that B has; A is off        C's rows: B Tuesday 09:00, A Monday 18:00
 *
 * ⚑ horizon-claim: a peer's times count only once the local clock contains the clock that the peer had when it sent them. They are
 * stored in the same batch as that data or a later one, so they hold after a crash or a rollback. A sighting says nothing about
 * data, and counts at once.
 *
 * ⚑ horizon-clock: a time is never later than its member's wall clock was. The times of a peer whose wall clock is ahead are moved
 * back by that much, and a row from the future is ignored. So one wrong wall clock can delay the horizon, but not advance it.
 *
 * A member is *sighted* if it is known to have run at some time. See docs/internals/decisions/0041-horizon.md.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { WATCHED_ALL_MAX } from '../../cluster/neighbours.ts';
import type { PeerReport, SeenAs } from '../../protocol/terms.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { SKEW_MAX_MS } from '../checks/wall-clock.ts';
import { encodeRows, latestOf, readRows, type Row, type Rows, type Sighting, UNKNOWN } from './horizon-rows.ts';
import { StableClock } from './stable-clock.ts';

/**
 * The stored key of `#floorMs` and the rows (src/core/sync/key-spaces.ts). It and the layout in `save` must stay
 * readable. Backups leave it out.
 */
const HORIZON: Key = 'h\0\0Hv';

/** The rows are stored once a time has advanced this far. An idle member commits that often, and a crash loses that much. */
const SAVE_MS = 600_000;
/** The rows are sent every `pace.checkMs` per this many of them, so a link's traffic does not grow with the cluster. */
const ROWS_A_CHECK = 5;
/** The rows that a peer's freshness depends on are sent at least this often in a large cluster: the own, and relayed ones. */
const OWN_ROW_MS = 10_000;

/** A peer's rows, which count once the local clock contains `lacking`. */
interface Claim {
  readonly lacking: Clock;
  readonly rows: Rows;
}

export interface HorizonParts {
  readonly core: Core;
  readonly now: () => Now;
  /** The failure detector's opinion. */
  readonly isDown: (node: string) => boolean;
}

export class Horizon {
  readonly #parts: HorizonParts;
  readonly #core: Core;
  /** One for each other holder. */
  readonly #rows: Rows;
  #saved: Rows;
  readonly #stable: StableClock;
  /**
   * When this replica noticed that a holder had gone. That one may have left its writes with any other. So the horizon
   * is 0 until all remaining holders have been heard up to this time.
   */
  #floorMs: number;
  /** At most two per peer: the oldest, so that one settles while the peer keeps writing, and the newest. */
  readonly #claims = new Map<string, Claim[]>();
  /** The members whose link has ended in this run without a clean stop, and when they were last heard on it. */
  readonly #lost = new Map<string, number>();
  #sendMs = 0;
  #sendOwnMs = 0;
  #isClosing = false;
  /** The members that `#rows` was last compared with. The set is replaced when they change. */
  #followed: ReadonlySet<string> | undefined;

  constructor(parts: HorizonParts) {
    this.#parts = parts;
    this.#core = parts.core;
    const read = (reader: Reader): [number, Rows] => [reader.varint(), readRows(reader)];
    [this.#floorMs, this.#rows] = readChecksummed(parts.core.engine.store.get(HORIZON), read) ?? [0, new Map()];
    this.#saved = new Map(this.#rows);
    this.#stable = new StableClock(parts.core);
  }

  // ---------------------------------------------------------------- what is known

  /** This replica has everything that any other holder had at this wall clock time. It is 0 if there is no such time. */
  get heardMs(): number {
    return this.#least('heardMs');
  }

  /** Whether every holder has had the event, and this replica has all that they had by then. See stable-clock.ts. */
  isStable(dot: Dot): boolean {
    if (this.#core.space !== undefined) this.#followHolders();
    return this.#stable.has(dot);
  }

  /** See `StableClock.inspecting`. */
  inspecting<Result>(query: () => Result): Result {
    return this.#stable.inspecting(query);
  }

  #least(field: 'heardMs' | 'ackMs'): number {
    if (!this.#followHolders() || this.#core.holders.copies() === null) return 0;
    let leastMs = this.#wallMs;
    for (const row of this.#rows.values()) leastMs = Math.min(leastMs, this.#isFuture(row) ? 0 : row[field]);
    return leastMs >= this.#floorMs ? leastMs : 0;
  }

  reportOf(node: string): Required<Pick<PeerReport, 'heardMs' | 'seenMs' | 'seenAs'>> {
    const row = this.#rowOf(node);
    const link = this.#linkTo(node);
    const seenMs = Math.max(row.seenMs, link === undefined ? 0 : this.#lastHeardOn(link));
    const seenAs = link === undefined ? row.seenAs : 'running';
    return { heardMs: row.heardMs || null, seenMs: seenMs || null, seenAs: seenMs === 0 ? null : seenAs };
  }

  #rowOf(node: string): Row {
    const row = this.#rows.get(node) ?? UNKNOWN;
    return this.#isFuture(row) ? UNKNOWN : row;
  }

  #isFuture({ heardMs, ackMs, seenMs }: Row): boolean {
    return Math.max(heardMs, ackMs, seenMs) > this.#wallMs + 2 * SKEW_MAX_MS;
  }

  get #wallMs(): number {
    return Math.max(0, Math.floor(this.#parts.now().wallMs));
  }

  #linkTo(node: string): Link | undefined {
    return this.#core.linksTo(node).findLast(({ isReady, info }) => isReady && info?.role === 'member');
  }

  /** By the peer's wall clock, unless that is ahead. */
  #lastHeardOn({ lastReceivedMs, wallAheadMs }: Link): number {
    const { wallMs, monoMs } = this.#parts.now();
    return Math.max(0, Math.floor(lastReceivedMs + Math.min(wallAheadMs, wallMs - monoMs + SKEW_MAX_MS)));
  }

  /** Keeps one row per other holder. Returns false if this node is not a holder. */
  #followHolders(): boolean {
    const { holders, identity, space } = this.#core;
    const listed = holders.listed();
    if (!listed.has(identity.node)) return false;
    this.#floorMs = Math.min(this.#floorMs, this.#wallMs);
    if (space === undefined && listed === this.#followed) return true;
    this.#followed = listed;
    const gone = [...this.#rows.keys()].filter((node) => !listed.has(node) || node === identity.node);
    if (gone.length === 0 && this.#rows.size === listed.size - 1) return true;
    if (gone.length > 0) this.#floorMs = this.#wallMs;
    for (const node of gone) for (const map of [this.#rows, this.#claims, this.#lost]) map.delete(node);
    // ⚑ same-list: what was said under another holder list does not count.
    if (space !== undefined) this.#forgetTimes();
    for (const node of listed) if (node !== identity.node && !this.#rows.has(node)) this.#rows.set(node, UNKNOWN);
    return true;
  }

  // ---------------------------------------------------------------- sending

  ready(link: Link): void {
    if (link.info?.role !== 'member') return;
    this.#followHolders();
    this.#send([link], 'running');
    this.#witness(link.info.node, { seenMs: this.#lastHeardOn(link), seenAs: 'running' });
  }

  sweep({ monoMs }: Now): void {
    const { memberLinks, pace, space } = this.#core;
    this.settle();
    for (const [node, seenMs] of this.#lost) {
      if (!this.#parts.isDown(node)) continue;
      this.#lost.delete(node);
      this.#sight(node, { seenMs, seenAs: 'vanished' });
    }
    // A space's channels close when they are idle, so there the rows are sent only when one opens.
    if (space === undefined && monoMs >= Math.min(this.#sendMs, this.#sendOwnMs)) {
      const links = [...memberLinks].filter((link) => link.isEitherWatching);
      this.#sendOwnMs = monoMs + (this.#rows.size > WATCHED_ALL_MAX ? OWN_ROW_MS : Number.POSITIVE_INFINITY);
      if (monoMs < this.#sendMs) for (const link of links) this.#send([link], 'running', this.#relayedTo(link));
      else {
        this.#sendMs = monoMs + pace.checkMs * Math.ceil(this.#rows.size / ROWS_A_CHECK);
        this.#send(links, 'running');
      }
    }
    if (this.#differsBy(SAVE_MS)) this.save();
  }

  /** The members that are connected here, and that the peer cannot reach. */
  #relayedTo(link: Link): string[] {
    const unreachable = this.#core.forwarding.secondHop?.unreachableFrom(link, this.#rows.keys()) ?? [];
    return unreachable.filter((node) => this.#linkTo(node) !== undefined);
  }

  /** Call before the links close, and `save` after that. */
  closing(): void {
    this.#isClosing = true;
    if (this.#core.space === undefined) this.#send([...this.#core.memberLinks], 'stopped');
  }

  /** Sends the report of a quiet link: the clock, and only this member's own row. The others travel between neighbours. */
  report(link: Link): void {
    this.#send([link], 'running', []);
  }

  #send(links: readonly Link[], seenAs: SeenAs, nodes: Iterable<string> = this.#rows.keys()): void {
    const { identity } = this.#core;
    const readers = links.filter(({ isReady }) => isReady);
    if (readers.length === 0 || this.#core.isSilent()) return;
    const own: Row = { heardMs: this.#wallMs, ackMs: this.heardMs, seenMs: this.#wallMs, seenAs };
    const others = Array.from(nodes, (node) => [node, this.#rowOf(node)] as const);
    const rows = encodeRows(new Map([[identity.node, own], ...others.filter(([, row]) => row.seenMs > 0)]));
    for (const link of readers) {
      const told = link.takeUnadvertised(this.#parts.now().monoMs);
      link.send({ type: 'horizon', told, rows }, this.#core.batch());
    }
  }

  // ---------------------------------------------------------------- receiving

  /** Handles a member's rows, after the dots that were advertised with them. Throws `Malformed`. */
  received(link: Link, bytes: Uint8Array): void {
    const peer = link.info?.node ?? '';
    const sent = readRows(new Reader(bytes));
    const own = sent.get(peer);
    if (own === undefined || link.state !== 'ready') return;
    this.#followHolders();
    const aheadMs = Math.max(0, own.seenMs - this.#wallMs - SKEW_MAX_MS);
    const back = (ms: number): number => Math.max(0, ms - aheadMs);
    const rows: Rows = new Map();
    for (const [node, { heardMs, ackMs, seenMs, seenAs }] of sent) {
      const row = { heardMs: back(heardMs), ackMs: back(ackMs), seenMs: back(seenMs), seenAs };
      if (this.#isFuture(row)) continue;
      rows.set(node, row);
      if (node === peer) this.#witness(node, row);
      else this.#sight(node, row);
    }
    this.#claims.set(peer, [...(this.#claims.get(peer) ?? []).slice(0, 1), { lacking: link.peer.ahead.clone(), rows }]);
    this.settle();
  }

  /** Applies the claims whose data has arrived. */
  settle(): void {
    this.#followHolders();
    for (const [peer, claims] of this.#claims) {
      const at = claims.findLastIndex(({ lacking }) => this.#core.engine.clock.contains(lacking));
      for (const { rows } of claims.splice(0, at + 1)) this.#merge(rows);
      if (claims.length === 0) this.#claims.delete(peer);
    }
    if (!this.#stable.isBusy) return;
    // The holders of an idle named space have no links, so there a holder is away only if it is also suspected.
    const isAway = (node: string): boolean =>
      this.#linkTo(node) === undefined && this.#core.space?.isSuspected(node) !== false;
    this.#stable.advance(this.#least('ackMs'), [...this.#rows.keys()].some(isAway), this.#parts.now());
  }

  #merge(rows: Rows): void {
    for (const [node, { heardMs, ackMs, ...sighting }] of rows) {
      // `received` has applied this sighting already, unless the member had no row then. Its entry in the membership
      // table may have arrived only with the data.
      this.#sight(node, sighting);
      const row = this.#rowOf(node);
      this.#set(node, { ...row, heardMs: Math.max(row.heardMs, heardMs), ackMs: Math.max(row.ackMs, ackMs) });
    }
  }

  #set(node: string, row: Row): void {
    if (this.#rows.has(node)) this.#rows.set(node, row);
  }

  // ---------------------------------------------------------------- sightings

  #sight(node: string, sighting: Sighting): void {
    const row = this.#rowOf(node);
    this.#set(node, { ...row, ...latestOf(row, sighting) });
  }

  /** What this node sees itself replaces what it knew, even if the member's wall clock was set back. */
  #witness(node: string, { seenMs, seenAs }: Sighting): void {
    const row = this.#rowOf(node);
    this.#lost.delete(node);
    const isBack = seenAs === 'running' && row.seenAs !== 'running';
    this.#set(node, { ...row, seenMs: Math.max(seenMs, row.seenMs + Number(isBack)), seenAs });
  }

  /** The member has said `bye` because it closes. Its last rows, if they have arrived, have the exact time. */
  stopped(link: Link): void {
    const node = link.info?.node ?? '';
    if (this.#core.space !== undefined || this.#rowOf(node).seenAs === 'stopped') return;
    this.#witness(node, { seenMs: this.#lastHeardOn(link), seenAs: 'stopped' });
  }

  closed(link: Link): void {
    const node = link.info?.node ?? '';
    if (!this.#rows.has(node)) this.#claims.delete(node);
    if (!link.isAsked || !this.#rows.has(node) || this.#rowOf(node).seenAs === 'stopped') return;
    this.#sight(node, { seenMs: this.#lastHeardOn(link), seenAs: 'running' });
    if (!this.#isClosing && this.#linkTo(node) === undefined) this.#lost.set(node, this.#rowOf(node).seenMs);
  }

  // ---------------------------------------------------------------- storing

  /** Call when this replica has lost events. */
  lost(): void {
    this.#forgetTimes();
    this.save();
  }

  #forgetTimes(): void {
    this.#claims.clear();
    this.#stable.forget();
    for (const [node, row] of this.#rows) this.#rows.set(node, { ...row, heardMs: 0, ackMs: 0 });
  }

  #differsBy(ms: number): boolean {
    if ([...this.#saved.keys()].some((node) => !this.#rows.has(node))) return true;
    return [...this.#rows].some(([node, row]) => {
      const saved = this.#saved.get(node) ?? UNKNOWN;
      const fields = ['heardMs', 'ackMs', 'seenMs'] as const;
      return row.seenAs !== saved.seenAs || fields.some((field) => Math.abs(row[field] - saved[field]) >= ms);
    });
  }

  /** Writes the rows to the open batch, if they have changed. */
  save(): void {
    if (!this.#differsBy(1)) return;
    const writer = new Writer();
    writer.varint(this.#floorMs);
    writer.bytes(encodeRows(this.#rows));
    this.#core.engine.store.put(HORIZON, withChecksum(writer.finish()));
    this.#saved = new Map(this.#rows);
  }
}
