/**
 * Runs a member's `Spaces` state machine against the real store, real links and real time.
 *
 *     calls, lane messages, copies, the timer ─▶ machine ─▶ once per turn of the event loop: its effects, and a commit
 *
 * The machine writes to the storage of the default space, and only the default node commits that storage. So no commit
 * holds half a batch of the default replica, and all spaces share its fsync.
 *
 * If the machine throws, its half-applied writes are in that storage, so the whole store fails. The replica of a copy
 * has its own buffer and fails alone.
 *
 * A *lane* carries the messages of spaces on a link between two members (src/runtime/mesh/lanes.ts).
 */
import { randomBytes } from 'node:crypto';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Now } from '../../core/protocol/terms.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';
import type { CopyParts, RunningCopy, SpacesEffect, SpacesLimits, SpacesOptions } from '../../core/spaces/contract.ts';
import { Spaces } from '../../core/spaces/spaces.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import { sha256 } from '../../platform/system/hash.ts';
import { idle, soon, type Timer } from '../../platform/system/timers.ts';
import type { Lanes } from '../mesh/lanes.ts';
import type { Logger } from '../node/logger.ts';
import { type Node, now } from '../node/node.ts';

/** Only tests set `slotCount`, which must be the same on all members and in all runs. */
export type DriverLimits = Partial<SpacesLimits> & Pick<SpacesOptions, 'slotCount' | 'site'>;

export interface DriverOptions {
  /** The node of the default space. */
  readonly node: Node;
  readonly storage: Storage;
  readonly lanes: Lanes;
  readonly logger: Logger;
  readonly limits: DriverLimits;
  readonly load: (parts: CopyParts) => RunningCopy;
  readonly changed: (name: string, isDeleted: boolean) => void;
  /** Called once spaces are enabled, before that is committed. */
  readonly enabled: () => void;
}

/** The longest delay that timers support. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class Driver {
  /** For reading. Change it through `run` or `call`. */
  readonly machine: Spaces;
  readonly storage: Storage;
  /** Bytes in the buffers of all copies. */
  bufferedBytes = 0;
  readonly #options: DriverOptions;
  readonly #node: Node;
  #isEnabled = false;
  #isEnded = false;
  #isScheduled = false;
  #timer: Timer | undefined;
  #timerMs = Number.POSITIVE_INFINITY;
  /** The commit of the machine's last batch. */
  #committed: Promise<void> = Promise.resolve();
  /** Resolves when the machine has been told that its last batch is durable. */
  #reported: Promise<void> = Promise.resolve();

  constructor(options: DriverOptions) {
    const { node, storage, limits, load } = options;
    this.#options = options;
    this.#node = node;
    this.storage = storage;
    this.machine = new Spaces({
      store: storage,
      hash: sha256,
      random: Math.random,
      randomBytes,
      now: now(),
      node: node.id,
      load,
      wake: () => this.#schedule(),
      limits,
      slotCount: limits.slotCount,
      site: limits.site,
    });
  }

  /** Runs an action on the machine. Its effects follow at the end of this turn. */
  run(action: (machine: Spaces, at: Now) => void): void {
    this.#attempt(() => action(this.machine, now()));
    this.#schedule();
  }

  /** Like `run`, for an action that may refuse its caller with a `HearsayError` before it changes anything. */
  call<Result>(action: (machine: Spaces, at: Now) => Result): Result {
    try {
      const result = action(this.machine, now());
      this.#noticeEnabled();
      return result;
    } catch (error) {
      if (!(error instanceof HearsayError)) this.#fail(error);
      throw error;
    } finally {
      this.#schedule();
    }
  }

  /** Resolves when everything that the machine has written is durable. Rejects if the store fails. */
  commit(): Promise<void> {
    if (this.#isEnded || !this.machine.isDirty) return this.#committed;
    const { batch, isForced } = this.machine.closeBatch();
    // The node does not know of the machine's writes to its storage. Without this call, `flush` might commit nothing.
    this.#node.keepAll(() => {});
    const committed = (this.#committed = this.#node.flush());
    // ⚑ list-durable: a holder list is fsynced under any durability, and later batches wait for that.
    const synced = isForced ? committed.then(() => this.storage.sync?.()) : committed;
    this.#reported = Promise.all([this.#reported, synced]).then(
      () => this.run((machine, at) => machine.durable(batch, at)),
      (error: unknown) => this.#fail(error),
    );
    return committed;
  }

  /** Ends all copies with `error`. Resolves when the disk is no longer used. */
  end(error: HearsayError): Promise<void> {
    if (!this.#isEnded) {
      this.#isEnded = true;
      clearTimeout(this.#timer);
      this.machine.end(error);
    }
    return this.#reported;
  }

  #attempt(action: () => void): void {
    if (this.#isEnded) return;
    try {
      action();
      this.#noticeEnabled();
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Fails the node of the default space, and with it the store. The store then calls `end`. */
  #fail(cause: unknown): void {
    this.#node.run(() => {
      throw cause;
    });
  }

  #noticeEnabled(): void {
    if (this.#isEnabled || this.machine.copies === null) return;
    this.#isEnabled = true;
    this.#options.enabled();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isEnded) return;
    this.#isScheduled = true;
    soon(() => this.#turn());
  }

  #turn(): void {
    this.#attempt(() => {
      this.#options.lanes.prune();
      this.machine.tick(now());
    });
    this.#isScheduled = false;
    this.#attempt(() => {
      for (const effect of this.machine.takeEffects()) this.#carryOut(effect);
      void this.commit();
      this.#setTimer();
    });
  }

  #carryOut(effect: SpacesEffect): void {
    const { lanes, logger, changed } = this.#options;
    switch (effect.type) {
      case 'send':
        return lanes.send(effect.link, effect.bytes);
      case 'close':
        return lanes.close(effect.link, effect.code, effect.reason);
      case 'log':
        return logger[effect.level](effect.fields, effect.message);
      case 'changed':
        return changed(effect.name, effect.isDeleted);
      default:
        return unreachable(effect);
    }
  }

  #setTimer(): void {
    const nextMs = this.machine.nextTickMs();
    const delayMs = Math.min(Math.ceil(nextMs - performance.now()), TIMER_MS_MAX);
    if (delayMs <= 0) return this.#schedule();
    // An early tick is harmless.
    if (nextMs >= this.#timerMs) return;
    this.#timerMs = nextMs;
    clearTimeout(this.#timer);
    this.#timer = idle(
      setTimeout(() => {
        this.#timerMs = Number.POSITIVE_INFINITY;
        this.#schedule();
      }, delayMs),
    );
  }
}
