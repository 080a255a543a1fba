/**
 * A member's side of a recovery window (src/core/cluster/recovery-window.ts). It tells the leaves that the window admits, and
 * decides which of their records are joined without rules. returns.ts has the steps of a return. Until the operator opens
 * a window or declines it, leaves keep what the cluster has lost (kept-data.ts).
 *
 * ⚑ window-token: a return passes every check of the leaf's token, like any other round.
 * ⚑ window-link: a link is admitted when it opens, and is closed when that changes. A return on any other link is an error.
 *
 * A leaf whose confirmed state is inexact cannot leave out its pending writes. Its hello then lacks `returns`. Such
 * a leaf *forwards* instead: until it completes a round, what it has from other writers is joined without rules, and so are its
 * removals. Its own writes are validated. If one would be refused while the member lacks what the leaf forwards, the leaf is asked
 * to reconnect and send records instead of batches. The member then validates them last.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { fromByteString } from '../../../../crdts/encoding/bytes.ts';
import type { SentRecord } from '../../../../crdts/records/record.ts';
import { type Grant, notPermitted } from '../../cluster/grants.ts';
import { bothOf } from '../../cluster/prefixes.ts';
import {
  admitsUser,
  awaitsDevices,
  isWindowOpen,
  type RecoveryWindow,
  WINDOW,
  windowIn,
} from '../../cluster/recovery-window.ts';
import type { Begin, Keeping, Returned } from '../../protocol/messages.ts';
import { hex, unhex } from '../../protocol/terms.ts';
import type { Core, Now } from '../../sync/core.ts';
import { checkSeenBytes } from '../../sync/clocks/leaf-clocks.ts';
import { type Link, readClock } from '../../sync/link.ts';
import type { RecoveryRound } from '../../sync/receiver.ts';
import { decodeSeen, type SeenUnder } from '../../sync/clocks/seen-lists.ts';
import { encodeClock } from '../../sync/clocks/wire-clock.ts';
import type { Links } from '../links/links.ts';
import type { Inquiries } from '../rules/validation/inquiries.ts';
import type { Writing } from '../writing.ts';
import { DeadDots } from './dead-dots.ts';
import { noteReturn, returnOf } from './devices.ts';
import { KeptReports } from './kept-reports.ts';
import { RECONNECT } from './returns.ts';
import { RightsNotes } from './rights-notes.ts';

/** Nodes that each of the two sets below remembers. Forgetting one costs it a reconnect. */
const NODES_MAX = 10_000;
/** A device reports when its default space has returned, and when its named spaces have. */
const REPORTS_MAX = 2;

export interface RecoveryParts {
  readonly core: Core;
  readonly links: Links;
  readonly writing: Pick<Writing, 'applyWhole' | 'repeatDelete'>;
  readonly now: () => Now;
  readonly inquiries: Inquiries;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
  /** Whether the data that this token may write is larger than `bytes`. */
  readonly isLarger: (grant: Grant, bytes: number) => boolean;
}

export class Recovery {
  readonly rightsNotes: RightsNotes;
  readonly #reports: KeptReports;
  readonly #parts: RecoveryParts;
  readonly #core: Core;
  readonly #deadDots: DeadDots;
  /** The window as the links were last compared with it. Undefined until it is first needed. */
  #window: RecoveryWindow | null | undefined;
  #isWindowChanged = false;
  #areNotesChanged = false;
  /** The links whose leaves are forwarding. */
  readonly #forwarding = new WeakSet<Link>();
  /** The leaves that must forward before they upload. */
  readonly #withoutUploads = new Set<string>();
  /** The leaves whose return has exceeded their quota. */
  readonly #overQuota = new Set<string>();
  /** The links whose return has been logged as begun. */
  readonly #logged = new WeakSet<Link>();
  readonly #reportCounts = new WeakMap<Link, number>();

  constructor(parts: RecoveryParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#deadDots = new DeadDots(parts.core.engine);
    this.rightsNotes = new RightsNotes(parts);
    this.#reports = new KeptReports(parts);
  }

  // ---------------------------------------------------------------- admitting links

  #read(): RecoveryWindow | null {
    const { engine, space } = this.#core;
    return space ? space.recoveryWindow() : windowIn(engine);
  }

  get #current(): RecoveryWindow | null {
    return this.#window === undefined ? (this.#window = this.#read()) : this.#window;
  }

  /** Returns the window if it admits the link's leaf now. */
  #windowFor({ rights, info }: Link): RecoveryWindow | null {
    if (rights === null) return null;
    const window = this.#current;
    if (window === null || !isWindowOpen(window, this.#parts.now().wallMs)) return null;
    return admitsUser(window, rights.grant?.user) && !this.#overQuota.has(info?.node ?? '') ? window : null;
  }

  /**
   * Whether a device may still return a change to something that was written at `writtenMs`, such as the restore of a row in the
   * trash or a later deadline. The member must not purge or delete it by itself meanwhile.
   */
  mayBeOutdated(writtenMs: number, nowMs: number): boolean {
    const window = this.#read();
    return window !== null && awaitsDevices(window, nowMs) && writtenMs <= window.openedAtMs;
  }

  isOpen(nowMs: number): boolean {
    const window = this.#read();
    return window !== null && isWindowOpen(window, nowMs);
  }

  /** Whether the hello on this link may offer uploads. */
  offersUploads({ proven }: Link): boolean {
    return proven === null || !this.#withoutUploads.has(proven.node);
  }

  /** Call after the peer's hello, before the clocks are compared. */
  linkAccepted(link: Link): void {
    if (link.rights === null) return;
    // The window is stored in the default space, and a named space without leaves is not told when it changes. So it is
    // read again here.
    if (this.#core.space) this.#review(link);
    const window = (link.window = this.#windowFor(link));
    const node = link.info?.node ?? '';
    const { engine } = this.#core;
    const current = this.#current;
    if (current?.outcome === 'declined') link.send({ type: 'given-up', window: unhex(current.id) }, this.#core.batch());
    if (window === null) return this.#allowUploads(link);
    link.send({ type: 'recovery', window: unhex(window.id) }, this.#core.batch());
    if (link.info?.returns !== true && returnOf(engine, window.id, node) === null) this.#forwarding.add(link);
    else this.#allowUploads(link);
  }

  #allowUploads(link: Link): void {
    if (this.#withoutUploads.delete(link.proven?.node ?? '')) this.#reconnect(link);
  }

  /** Call when both clocks are known. */
  ready(link: Link): void {
    if (link.rights === null) return;
    this.#reports.ready(link);
    this.rightsNotes.ready(link);
    if (link.window === null) return;
    if (this.#forwarding.has(link) && this.#ofOthers(link).isEmpty) this.#forwarded(link, 0);
    this.#tellOfDead(link);
  }

  /** ⚑ window-link: closes the link and returns true if its window has expired. */
  endExpired(link: Link): boolean {
    if (link.window === null || this.#windowFor(link) !== null) return false;
    this.#reconnect(link);
    return true;
  }

  /** Call for every change to a system record. */
  changed(path: Path): void {
    this.#isWindowChanged ||= path === WINDOW;
    this.rightsNotes.changed(path);
    if (this.#deadDots.changed(path)) this.#areNotesChanged = true;
  }

  /** Call after each event. It is cheap unless the window or a note has changed. */
  advance(): void {
    if (this.#isWindowChanged) this.#review();
    this.rightsNotes.advance();
    if (!this.#areNotesChanged) return;
    this.#areNotesChanged = false;
    for (const { link } of this.#parts.links.awake) if (link.window !== null && link.isReady) this.#tellOfDead(link);
  }

  #review(except?: Link): void {
    this.#isWindowChanged = false;
    const before = this.#window;
    this.#window = this.#read();
    if (JSON.stringify(before) === JSON.stringify(this.#window)) return;
    this.#overQuota.clear();
    const isDeclined = this.#window?.outcome === 'declined';
    for (const link of [...this.#core.links.values()]) {
      // A leaf that heard of the decline only later would apply it to a later loss.
      const isChanged = link.window?.id !== this.#windowFor(link)?.id || (isDeclined && link.rights !== null);
      if (link !== except && isChanged) this.#reconnect(link);
    }
  }

  sweep(now: Now): void {
    this.#reports.sweep(now);
    this.rightsNotes.sweep();
  }

  #reconnect(link: Link): void {
    this.#parts.hangUp(link, RECONNECT, 'The recovery window has changed for this leaf. Reconnect.');
  }

  // ---------------------------------------------------------------- before the operator decides

  /** Handles the message `keeping`. */
  keeping(link: Link, { dots, isHidden, alsoHeld }: Keeping): void {
    if (link.rights === null) return;
    link.keepsOnlyHidden = isHidden;
    link.alsoHeld = readClock(link, alsoHeld);
    this.#reports.keeping(link, readClock(link, dots));
  }

  /**
   * Call before refusing a batch of a leaf that has lost events. A leaf without `keepsLost` cannot have the batch held back, so
   * this lists it, and returns true until a window admits it or the operator declines.
   */
  awaitsOperator(link: Link): boolean {
    const window = this.#current;
    if (link.info?.keepsLost === true || link.window !== null || window?.outcome === 'declined') return false;
    if (window !== null && returnOf(this.#core.engine, window.id, link.info?.node ?? '') !== null) return false;
    if (link.keeps === null) this.#reports.keeping(link, this.#ofOthers(link));
    return true;
  }

  // ---------------------------------------------------------------- rounds

  /**
   * Call when a leaf's round begins. `own` are the actors that it completes. Returns null for an ordinary round. Throws
   * `NotPermitted`, `ClockTooLarge` and `Malformed`.
   */
  begin(link: Link, { returned }: Begin, own: ReadonlySet<Actor>): RecoveryRound | null {
    if (returned === undefined) return this.#forwarding.has(link) ? this.#forwardingRound(link, own) : null;
    if (link.window === null) throw notPermitted('a return outside the recovery window');
    for (const list of [returned.seen, returned.forgotten]) checkSeenBytes(link, list);
    const [seen, forgotten] = [decodeSeen(returned.seen), decodeSeen(returned.forgotten)];
    const isNew = (record: SentRecord): boolean => this.#newIn(record).length > 0;
    let recordCount = 0;
    return {
      pending: readClock(link, returned.pending),
      // A record without a new event could only remove values. The lists of live dots do that when the round completes.
      select: (records) => {
        const exempt = this.#admit(link, records.filter(isNew));
        recordCount += exempt.length;
        return { exempt, toValidate: [] };
      },
      completed: (removedCount) => {
        const { clock } = this.#core.engine;
        this.#noteDead(link, [...forgotten, ...seen.map((item) => ({ ...item, dots: item.dots.minus(clock) }))]);
        this.#log(link, recordCount, removedCount);
      },
    };
  }

  #forwardingRound(link: Link, own: ReadonlySet<Actor>): RecoveryRound {
    const others = link.peer.ahead.clone();
    for (const actor of own) others.remove(actor, 1, Number.MAX_SAFE_INTEGER);
    const isOfOthers = (record: SentRecord): boolean => {
      const added = this.#newIn(record);
      return record.path[0] !== SYSTEM && added.length > 0 && added.every(({ actor, n }) => others.has(actor, n));
    };
    let recordCount = 0;
    return {
      pending: null,
      select: (records) => {
        const toValidate = records.filter((record) => !isOfOthers(record));
        recordCount += records.length;
        return { exempt: this.#admit(link, records.filter(isOfOthers)), toValidate };
      },
      completed: (removedCount) => {
        this.#log(link, recordCount, removedCount);
        this.#forwarded(link, recordCount);
      },
    };
  }

  #newIn({ entries }: SentRecord): SentRecord['entries'] {
    const { clock } = this.#core.engine;
    return entries.filter(({ kind, actor, n }) => kind !== 'omitted' && !clock.has(actor, n));
  }

  /** Call with the records that no rule will see. They are logged at once, because the round may never complete. */
  #admit(link: Link, records: SentRecord[]): SentRecord[] {
    if (records.length === 0) return records;
    this.#checkQuota(link);
    if (!this.#logged.has(link)) this.#core.log('warn', 'a device is returning its data', deviceOf(link));
    this.#logged.add(link);
    return records;
  }

  /**
   * Removals take effect last, so the data of the backup and of the device may both be here for a moment. Each fits the quota.
   * Beyond twice the quota, this throws `NotPermitted`, and the leaf's later links are not admitted.
   */
  #checkQuota({ rights, info }: Link): void {
    const grant = rights?.grant;
    if (grant?.quotaBytes === undefined || !this.#parts.isLarger(grant, 2 * grant.quotaBytes)) return;
    remember(this.#overQuota, info?.node ?? '');
    throw notPermitted('a return of more than twice its quota');
  }

  #noteDead(link: Link, dead: readonly SeenUnder[]): void {
    const trusted = dead.map(({ prefixes, dots }) => ({ prefixes: link.rights?.writableUnder(prefixes) ?? [], dots }));
    const { user, token, node = '' } = deviceOf(link);
    const note = this.#deadDots.noteOf(user ?? token ?? node, trusted, this.#parts.now().wallMs);
    if (note === null) return;
    if (note === 'full')
      return this.#core.log('warn', 'too many notes of returns; deleted values may come back', deviceOf(link));
    this.#parts.writing.applyWhole([note]);
    this.joined([]);
  }

  #log(link: Link, records: number, removed: number): void {
    this.#core.count('recovery: return joined');
    // A change that no rule has seen is worth a warning. A named space logs nothing less.
    const level = records + removed > 0 ? 'warn' : 'info';
    this.#core.log(level, 'a device has returned its data', { ...deviceOf(link), records, removed });
  }

  /** Call after records from any peer were joined. */
  joined(records: readonly SentRecord[]): void {
    if (!this.#deadDots.remove(records)) return;
    this.#core.count('recovery: dead value removed');
    this.#parts.writing.repeatDelete();
  }

  /**
   * Tells the leaf which of its values the notes name as dead (dead-dots.ts), under the prefixes that it may only read.
   * It cannot return those keys, so no member would see its dead values there and remove them. The message says that
   * none of the dots in `scope` is live, which makes the leaf remove them.
   */
  #tellOfDead(link: Link): void {
    const { rights, info, peer } = link;
    const nothing = encodeClock(new Clock());
    for (const { prefixes, dots } of this.#deadDots.among(peer.ahead))
      for (const prefix of bothOf(prefixes, info?.interests ?? null) ?? ['']) {
        if (rights?.isTrustedFor(prefix) !== false) continue;
        const range = { start: fromByteString(prefix), end: fromByteString(endOfPrefix(prefix)) };
        const list = { type: 'alive-range', ...range, scope: encodeClock(dots) } as const;
        link.send({ ...list, held: nothing, seen: nothing }, this.#core.batch(), true);
      }
  }

  // ---------------------------------------------------------------- leaves that forward

  /** The events of other writers that the leaf has and this member lacks. */
  #ofOthers({ peer, rights }: Link): Clock {
    return rights === null ? peer.ahead : peer.ahead.minus(rights.ownOf(peer.ahead));
  }

  /** Call before an uploaded batch is refused. Returns true, and closes the link, if the leaf must forward first. */
  postponesRefusal(link: Link): boolean {
    if (!this.#forwarding.has(link) || link.proven === null || this.#ofOthers(link).isEmpty) return false;
    remember(this.#withoutUploads, link.proven.node);
    this.#reconnect(link);
    return true;
  }

  #forwarded(link: Link, recordCount: number): void {
    this.#forwarding.delete(link);
    this.#noteDevice(link, recordCount, true);
    this.#allowUploads(link);
  }

  // ---------------------------------------------------------------- progress

  /** Handles the message `returned`. */
  reported(link: Link, { window, recordCount, isDone }: Returned): void {
    const count = this.#reportCounts.get(link) ?? 0;
    if (link.window?.id !== hex(window) || count === REPORTS_MAX) return;
    this.#reportCounts.set(link, count + 1);
    this.#noteDevice(link, recordCount, isDone);
  }

  #noteDevice({ window, info, rights }: Link, recordCount: number, isDone: boolean): void {
    if (window === null || info === null) return;
    const { node, name, deviceName } = info;
    const state = isDone ? 'returned' : 'returning';
    const known = returnOf(this.#core.engine, window.id, node);
    if (known?.state === state && known.recordCount >= recordCount) return;
    const [user, returnedAtMs] = [rights?.grant?.user ?? null, Math.floor(this.#parts.now().wallMs)];
    const device = {
      node,
      name,
      ...(deviceName !== undefined && { deviceName }),
      user,
      state,
      recordCount,
      returnedAtMs,
    } as const;
    // A named space needs the record only to know that the leaf has forwarded.
    if (!this.#core.space || !info.returns) this.#parts.writing.applyWhole([noteReturn(window.id, device)]);
    this.#core.space?.deviceReturned(window.id, device);
  }
}

const deviceOf = ({ info, rights }: Link): Record<string, string | undefined> => ({
  node: info?.node,
  name: info?.name,
  deviceName: info?.deviceName,
  user: rights?.grant?.user,
  token: rights?.grant?.id,
});

function remember(nodes: Set<string>, node: string): void {
  if (nodes.size >= NODES_MAX) nodes.clear();
  nodes.add(node);
}
