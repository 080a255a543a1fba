/**
 * The files in one loaded copy of a named space, on a holder or a guest.
 *
 * The owner of an upload (records.ts) is not the member but its *stored copy* of the space, which has a random tag. So a
 * member that stops holding the space still owns its uploads while it keeps a guest copy. That copy is erased only when
 * the holders have all its events, and the tag goes with it. From then on nothing can continue or restore those uploads,
 * not even this member if it gets the space again. The first ready holder then frees them, after a poll (poll.ts).
 *
 * A copy sweeps only when src/core/spaces/file-work.ts says so. Without files it has no timer. *Ready* is a state of a
 * holder (holder-list.ts).
 */
import { randomBytes } from 'node:crypto';
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { RecoveryWindow } from '../../core/cluster/recovery-window.ts';
import type { Pace } from '../../core/protocol/terms.ts';
import type { FileWork } from '../../core/spaces/file-work.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';
import type { MemberSpaces } from '../spaces/member-spaces.ts';
import { FileContents } from './contents.ts';
import type { FileHome, FileLimits } from './home.ts';
import type { FilePoll, Vote } from './poll.ts';
import { ownerOf } from './records.ts';
import { FileSweeper, TIMER_MS_MAX } from './sweeper.ts';

/** A local key. A backup leaves it out, so a restored copy is a new owner. */
const TAG_KEY = 'h\0\0g';
const TAG = /^[0-9a-f]{16}$/;

/** The loaded copy. */
export interface FileSite {
  readonly name: string;
  readonly node: Node;
  readonly storage: Pick<OrderedStore, 'get'>;
  readonly work: FileWork;
  /** Keeps the copy loaded and connected for a while. */
  readonly demand: () => void;
}

/** What all copies of a member share. */
export interface FileSetting {
  readonly spaces: MemberSpaces;
  readonly limits: FileLimits;
  readonly recoveryWindow: FileHome['recoveryWindow'];
  readonly poll: FilePoll;
  readonly pace: Partial<Pace>;
  readonly logger: Logger;
}

export class CopyFiles implements FileHome {
  readonly node: Node;
  readonly space: string;
  readonly limits: FileLimits;
  readonly #site: FileSite;
  readonly #setting: FileSetting;
  #contents: FileContents | undefined;
  #sweeper: FileSweeper | undefined;
  #tag: string | undefined;
  #timer: Timer | undefined;
  /** The monotonic time of the next sweep. Minus infinity while a pass is running. */
  #timerMs = Number.POSITIVE_INFINITY;

  constructor(site: FileSite, setting: FileSetting) {
    this.node = site.node;
    this.space = site.name;
    this.limits = setting.limits;
    this.#site = site;
    this.#setting = setting;
    site.work.onChange = () => this.#sweepIn(this.sweeper.intervalMs);
    this.#sweepIn(site.work.dueMs - Date.now());
  }

  get contents(): FileContents {
    return (this.#contents ??= new FileContents(this));
  }

  get sweeper(): FileSweeper {
    return (this.#sweeper ??= new FileSweeper(this, this.contents, this.#setting.pace, this.#setting.logger));
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  // ---------------------------------------------------------------- sweeping

  #sweepIn(delayMs: number): void {
    const atMs = performance.now() + delayMs;
    if (atMs >= this.#timerMs) return;
    this.#timerMs = atMs;
    this.#after(delayMs, () => this.#sweep(this.#site.work.changeCount));
  }

  #after(delayMs: number, action: () => Promise<void>): void {
    clearTimeout(this.#timer);
    this.#timer = idle(setTimeout(() => void action(), Math.min(Math.max(0, delayMs), TIMER_MS_MAX)));
  }

  /** `changeCount` is from the start of the pass. */
  async #sweep(changeCount: number): Promise<void> {
    const { node, work, demand } = this.#site;
    const isOpen = (): boolean => node.state === 'open';
    if (!isOpen()) return;
    this.#timerMs = Number.NEGATIVE_INFINITY;
    const { sweeper } = this;
    const dueMs = await sweeper.sweep();
    if (!isOpen()) return;
    if (dueMs === undefined) {
      demand();
      return this.#after(sweeper.intervalMs, () => this.#sweep(changeCount));
    }
    this.#timerMs = Number.POSITIVE_INFINITY;
    if (changeCount !== work.changeCount) return this.#sweepIn(sweeper.intervalMs);
    if (dueMs !== work.dueMs) node.keepAll(() => work.setDue(dueMs));
    this.#sweepIn(Math.max(sweeper.intervalMs, dueMs === 0 ? sweeper.graceMs : dueMs - Date.now()));
  }

  /** Answers another member's poll about the blobs whose paths start with `prefix`. */
  vote(prefix: Path): Vote {
    if (ownerOf(prefix) === this.owner()) return 'needed';
    const rows = this.node.subject().engine.records(prefix, endOfPrefix(prefix));
    const uses = Array.from(rows, ([blob, { entries }]) => this.sweeper.use.of(blob, entries).type);
    if (uses.every((type) => type === 'absent')) return this.node.isDoubtful ? 'needed' : 'absent';
    return uses.every((type) => type === 'absent' || type === 'unused') ? 'unused' : 'needed';
  }

  // ---------------------------------------------------------------- FileHome

  recoveryWindow(): RecoveryWindow | null {
    return this.#setting.recoveryWindow();
  }

  owner(): string {
    if (this.#tag !== undefined) return this.node.id + this.#tag;
    this.#tag = toByteString(this.#site.storage.get(TAG_KEY) ?? new Uint8Array(0));
    if (!TAG.test(this.#tag)) this.node.keep(TAG_KEY, Buffer.from((this.#tag = randomBytes(8).toString('hex'))));
    return this.node.id + this.#tag;
  }

  connected(): readonly string[] {
    const { spaces } = this.#setting;
    const listed = [...(spaces.quorumsOf(this.space)?.listed ?? [])];
    return listed.filter((node) => spaces.running.isConnected(node) && !spaces.running.isSuspected(node));
  }

  async isNowhereElse(blobs: Path): Promise<boolean> {
    return (await this.#poll([blobs]))[0] === 'absent';
  }

  mayDecide(): (blob: Path) => boolean {
    const isFirst = [...(this.#restingHolders() ?? [])].toSorted()[0] === this.node.id;
    return (blob) => isFirst || ownerOf(blob) === this.owner();
  }

  async confirmUnused(blobs: readonly Path[]): Promise<readonly Path[]> {
    const votes = await this.#poll(blobs);
    return blobs.filter((_, index) => votes[index] !== 'needed');
  }

  /** The holders, if this member is one and the space is not moving. */
  #restingHolders(): ReadonlySet<string> | undefined {
    const quorums = this.#setting.spaces.quorumsOf(this.space);
    const isResting = quorums?.ready.has(this.node.id) === true && quorums.ready.size === quorums.listed.size;
    return isResting ? quorums.ready : undefined;
  }

  /**
   * Members answer at different times. A guest copy that is erased in between has first given its events to all holders,
   * and so to this one. That holds only while the holders do not change.
   */
  async #poll(prefixes: readonly Path[]): Promise<readonly Vote[]> {
    const holders = this.#restingHolders();
    this.#site.demand();
    const votes = holders && (await this.#setting.poll.ask(this.space, prefixes));
    return votes !== undefined && holders === this.#restingHolders() ? votes : prefixes.map(() => 'needed');
  }
}
