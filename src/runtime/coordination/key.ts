/**
 * An agreed key: one value that all nodes change in one order. Unlike a register, it needs a majority of the voters for
 * every write, and for every read except those of the local view.
 */
import { decodeValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { checkName } from '../../core/protocol/agreement-check.ts';
import type { AgreedRow, Outcome } from '../../core/protocol/agreement.ts';
import { isOutage, send } from './call.ts';
import type { Caller } from './caller.ts';
import { checkFunction, checkInteger } from '../../platform/system/checks.ts';
import { type CallOptions, encoded } from './arguments.ts';

/** The default limit of `update`, which may need many rounds on a busy key. */
const UPDATE_MS = 30_000;
/** A `change` that takes longer loses its turn, because it may be waiting for a later update of the same key. */
const CHANGE_MS = 250;

export interface AgreedValue<T> {
  /** Undefined if the key is absent. */
  readonly value: T | undefined;
  /** 0 if the key is absent. Versions only grow, and never repeat. */
  readonly version: number;
  /** True if it comes from the local view, which may lag behind the voters. */
  readonly isPossiblyStale: boolean;
}

export interface AgreedReadOptions extends CallOptions {
  /** Reads the local view, which works offline and may be stale. Default: false. */
  readonly isLocal?: boolean | undefined;
}

export interface AgreedUpdate<T> {
  readonly value: T | undefined;
  readonly version: number;
  /** False if the function returned undefined. */
  readonly isChanged: boolean;
}

export interface AgreedKey<T = Value> {
  /** Returns the value and its version. The read is linearizable: it sees every write that had finished before it began. */
  get(options?: AgreedReadOptions): Promise<AgreedValue<T>>;
  /** Writes the value if the key is absent. Of several concurrent callers, exactly one gets true. */
  create(value: T, options?: CallOptions): Promise<boolean>;
  /** Writes the value if the key has this version (0: absent). Returns the new version, or null if it has another. */
  compareAndSet(version: number, value: T, options?: CallOptions): Promise<number | null>;
  /** Writes the value whatever the key holds. Returns the new version. */
  set(value: T, options?: CallOptions): Promise<number>;
  /**
   * Replaces the value with `change(value)`, atomically. `change` runs again if another caller wrote in between, so it
   * must have no side effects. If it returns undefined or throws, nothing is written. Updates of one key by one store
   * or client take turns. Throws `Timeout` after `timeoutMs` (default: 30,000) of waiting and conflicts.
   */
  update(
    change: (value: T | undefined) => T | undefined | Promise<T | undefined>,
    options?: CallOptions,
  ): Promise<AgreedUpdate<T>>;
  /** Deletes the key, or with `version` only that version. Returns false if there was nothing to delete. */
  delete(options?: CallOptions & { readonly version?: number | undefined }): Promise<boolean>;
  /** Yields the local view's value, and then each change. It may skip versions. Ends on abort and on closing. */
  watch(options?: Pick<CallOptions, 'signal'>): AsyncIterable<AgreedValue<T>>;
}

export function agreedKey<T>(caller: Caller, name: string): AgreedKey<T> {
  checkName(name, 'Key');
  const range = { kind: 'key', name } as const;
  const read = async (options: CallOptions): Promise<AgreedRow | null> =>
    (await send(caller, { type: 'read', ...range }, options)).row;
  const put = (version: number | null, value: Uint8Array | null, options: CallOptions): Promise<Outcome> =>
    send(caller, { type: 'put', name, version, value }, options);
  const valueOf = (row: AgreedRow | null | undefined, isPossiblyStale: boolean): AgreedValue<T> => ({
    value: row?.kind === 'key' ? (decodeValue(row.value) as T) : undefined,
    version: row?.version ?? 0,
    isPossiblyStale,
  });

  const key: AgreedKey<T> = {
    async get(options = {}) {
      caller.enter(options);
      if (options.isLocal) return valueOf((await caller.view(range, options))[0], true);
      return valueOf(await read(options), false);
    },

    create: async (value, options) => (await key.compareAndSet(0, value, options)) !== null,

    async compareAndSet(version, value, options = {}) {
      caller.enter(options);
      checkInteger('version', version, 0);
      // The row of a repeated request may be a later one. The revision is always that of this write.
      const { isDone, revision } = await put(version, encoded(value), options);
      return isDone ? revision : null;
    },

    async set(value, options = {}) {
      caller.enter(options);
      return (await put(null, encoded(value), options)).revision;
    },

    async update(change, options = {}) {
      caller.enter(options);
      checkFunction('change', change);
      const { timeoutMs = UPDATE_MS } = options;
      const task = caller.timedTask(`an update of ${JSON.stringify(name)}`, { timeoutMs, signal: options.signal });
      const each = { signal: task.signal, timeoutMs: options.timeoutMs };
      const turn = caller.updates.take(name);
      try {
        await task.race(turn.begun);
        let row = await read(each);
        for (let conflicts = 1; ; conflicts++) {
          const { value, version } = valueOf(row, false);
          const cancel = task.after(CHANGE_MS, () => turn.end());
          const changed = await task.race(Promise.resolve(change(value)));
          cancel();
          // `change` may have modified its argument.
          if (changed === undefined) return { value: valueOf(row, false).value, version, isChanged: false };
          const outcome = await put(version, encoded(changed), each);
          if (outcome.isDone) return { value: changed, version: outcome.revision, isChanged: true };
          row = outcome.row;
          if (conflicts < 3) continue;
          await task.backOff(conflicts - 2, 4, 250);
          row = await read(each);
        }
      } catch (error) {
        // In turns, each waiting update would take seconds to find the same outage.
        turn.end(!task.signal.aborted && isOutage(error));
        throw error;
      } finally {
        turn.end();
        task.end();
      }
    },

    async delete(options = {}) {
      caller.enter(options);
      const { version } = options;
      if (version !== undefined) checkInteger('version', version, 0);
      return (await put(version ?? null, null, options)).isDone && version !== 0;
    },

    watch: ({ signal } = {}) =>
      caller.watch(
        range,
        signal,
        ([row]) => row?.version ?? 0,
        ([row]) => valueOf(row, true),
      ),
  };
  return key;
}
