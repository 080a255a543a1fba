/**
 * Takes a store through a full disk without failing it. A commit is never dropped, so memory and disk agree again as soon
 * as there is room, and nothing has to be reopened.
 *
 *     free ──▶ low ──a disk write fails──▶ stalled ──2 s──▶ overdue
 *      ▲────────┴────── room returns ─────────┴────────────────┘
 *
 * - *low*: less than a margin is free. The node refuses new writes before it applies them, so they have no effect. The
 *   margin is for the commits in flight and for the node's own records.
 * - *stalled* (stall.ts): a disk write is being retried, and later commits wait for it. Another program can outrun any
 *   margin, and a quota does not show in the free space, so this state can also follow *free*.
 * - *overdue*: callers stop waiting, and the node closes its links so that it does not collect their data in memory.
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { Room } from './contract.ts';
import { type DiskSpace, diskSpaceOf, isFull, type Shortage, shortageOf } from './disk-space.ts';
import { Stall } from './stall.ts';
import { diskFull, isVague } from './storage-errors.ts';

/** The margin holds two of the largest batches. On a small disk it is this share instead. */
const MARGIN_BYTES_MAX = 16 * 2 ** 20;
const MARGIN_SHARE = 1 / 32;
/** How long a measurement is reused. It costs a system call, which is too much for every write. */
const MEASURED_MS = 1;
/** The interval at which a full disk is measured. The next two limits count these polls. */
const POLL_MS = 100;
const OVERDUE_POLLS = 20;
/** Unless room appears, the pause between retries doubles up to this, because a checkpoint is costly to repeat. */
const PAUSE_POLLS_MAX = 100;
/** See `mayBeShortWrite`. A broken disk fails the store after this many retries. */
const VAGUE_ERRORS_MAX = 5;

export interface DiskRoomOptions {
  readonly measure?: () => DiskSpace;
  readonly pollMs?: number;
}

/** A failed disk write that waits for its next try. */
interface Pause {
  readonly freeBytes: number;
  pollsLeft: number;
  readonly end: () => void;
}

export class DiskRoom implements Room {
  readonly stall = new Stall(() => this.#giveUp());
  hasLostWrites = false;
  readonly #dir: string;
  readonly #measure: () => DiskSpace;
  readonly #pollMs: number;
  #measuredMs = Number.NEGATIVE_INFINITY;
  #freeBytes = 0;
  #marginBytes = 0;
  #refusal: HearsayError | undefined;
  /** Why the last disk write has failed, unless it lacked space. Null while none is being retried. */
  #shortage: Shortage | null = null;
  #retries: 'unlimited' | 'one more' | 'none' = 'unlimited';
  /** The number of disk writes that are being retried, and the polls since there were none. */
  #stalledCount = 0;
  #stalledPolls = 0;
  readonly #pauses = new Set<Pause>();
  /** The function that rejects each limited wait. */
  readonly #waits = new Set<(error: HearsayError) => void>();
  readonly #listeners = new Set<() => void>();
  #timer: NodeJS.Timeout | undefined;

  constructor(dir: string, { measure = () => diskSpaceOf(dir), pollMs = POLL_MS }: DiskRoomOptions = {}) {
    this.#dir = dir;
    this.#measure = measure;
    this.#pollMs = pollMs;
  }

  refusal(): HearsayError | undefined {
    if (performance.now() - this.#measuredMs >= MEASURED_MS) this.#update();
    return this.#refusal;
  }

  get isOverdue(): boolean {
    return this.#stalledPolls >= OVERDUE_POLLS;
  }

  follow(listener: () => void): void {
    this.#listeners.add(listener);
  }

  readonly limit = <Result>(wait: Promise<Result>): Promise<Result> =>
    new Promise((resolve, reject) => {
      const forget = (): void => void this.#waits.delete(reject);
      this.#waits.add(reject);
      wait.then(resolve, reject);
      wait.then(forget, forget);
      this.#timer?.ref();
    });

  async retry(write: () => Promise<void> | undefined, cause: unknown): Promise<void> {
    if (!isLackOfRoom(cause) && !mayBeShortWrite(cause)) throw cause;
    let vagueCount = 0;
    this.#shortage = shortageOf(cause, this.#measure());
    this.#countStalled(1);
    try {
      for (let polls = 1; ; polls = Math.min(2 * polls, PAUSE_POLLS_MAX)) {
        // After a vague error the disk shows room. Waiting for more would only report a broken disk as full.
        if (this.#retries === 'unlimited' && isLackOfRoom(cause)) await this.#pause(polls);
        if (this.#retries === 'none') throw cause;
        const isLast = this.#retries === 'one more';
        try {
          return await write();
        } catch (error) {
          vagueCount = isLackOfRoom(error) ? 0 : vagueCount + 1;
          const mayPass = isLackOfRoom(error) || (mayBeShortWrite(error) && vagueCount < VAGUE_ERRORS_MAX);
          if (isLast || !mayPass) throw error;
          cause = error;
        }
      }
    } finally {
      this.#countStalled(-1);
    }
  }

  #pause(polls: number): Promise<void> {
    this.#update();
    return new Promise((end) => this.#pauses.add({ freeBytes: this.#freeBytes, pollsLeft: polls, end }));
  }

  #countStalled(change: 1 | -1): void {
    this.#stalledCount += change;
    if (this.#stalledCount === 0) {
      this.#stalledPolls = 0;
      this.#shortage = null;
    }
    this.#update();
    this.stall.set(this.#stalledCount > 0 ? this.#refusal : undefined);
    this.#keepAliveIfAwaited();
    this.#notify();
  }

  #update(): void {
    if (this.#retries === 'none') return;
    const { freeBytes, totalBytes } = this.#measure();
    this.#measuredMs = performance.now();
    this.#freeBytes = freeBytes;
    this.#marginBytes = Math.min(MARGIN_BYTES_MAX, Math.ceil(MARGIN_SHARE * totalBytes));
    const isRefusing = this.#stalledCount > 0 || freeBytes < this.#marginBytes;
    if (isRefusing === (this.#refusal !== undefined)) return;
    this.#refusal = isRefusing ? diskFull(this.#dir, this.#marginBytes, this.#shortage) : undefined;
    clearInterval(this.#timer);
    this.#timer = isRefusing ? setInterval(() => this.#poll(), this.#pollMs).unref() : undefined;
    this.#notify();
  }

  #poll(): void {
    this.#update();
    if (this.#stalledCount > 0) this.#stalledPolls++;
    if (this.#stalledPolls === OVERDUE_POLLS) this.#notify();
    if (this.isOverdue) this.#rejectWaits();
    for (const pause of this.#pauses) {
      pause.pollsLeft--;
      const hasGainedRoom = this.#freeBytes > pause.freeBytes && this.#freeBytes >= this.#marginBytes;
      if (hasGainedRoom || pause.pollsLeft <= 0) this.#resume(pause);
    }
    this.#keepAliveIfAwaited();
  }

  /** A commit in flight keeps the process alive, but not for ever. */
  #keepAliveIfAwaited(): void {
    if (this.#stalledCount > 0 && !this.isOverdue) this.#timer?.ref();
    else this.#timer?.unref();
  }

  #rejectWaits(): void {
    const text =
      `The disk of the store in ${this.#dir} ${this.#shortage?.problem ?? 'is full'}. Writes that it had accepted are kept in memory, and are stored once there is room. ` +
      'Do not repeat them. They are lost if the store closes first.';
    for (const reject of this.#waits)
      reject(new HearsayError('StorageFull', text, { dir: this.#dir, isRetrying: true }));
    this.#waits.clear();
  }

  #resume(pause: Pause): void {
    this.#pauses.delete(pause);
    pause.end();
  }

  /** Listeners run later, because the change may be noticed in the middle of a write or of a status. */
  #notify(): void {
    for (const listener of this.#listeners) queueMicrotask(listener);
  }

  /** The store is closing. Room may have returned since the last poll, so each waiting write gets a last try. */
  #giveUp(): void {
    if (this.#retries === 'unlimited') this.#retries = 'one more';
    for (const pause of this.#pauses) this.#resume(pause);
  }

  /** Call when the storage has failed or closed. Nothing is written again. */
  end(): void {
    this.#retries = 'none';
    this.#listeners.clear();
    clearInterval(this.#timer);
    this.#giveUp();
  }
}

const isLackOfRoom = (error: unknown): boolean => hasCode(error, ['StorageFull']) || isFull(error);

/**
 * An LMDB error is *vague* if it may hide a full disk (`isVague` in storage-errors.ts). Another program may have
 * filled the disk, and freed the space again by the time that such an error is classified. The disk then looks broken.
 * Only several vague errors in a row show that it is.
 */
const mayBeShortWrite = (error: unknown): boolean => hasCode(error, ['StorageFailed']) && isVague(error.cause);
