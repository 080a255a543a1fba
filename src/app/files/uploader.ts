/**
 * Empties a page's outbox (outbox.ts) in the background, and keeps a copy of its entries for the tab to read.
 *
 * Every tab runs one. A tab claims an entry before it uploads it, and takes over when another tab's claim runs out. Two
 * tabs may still upload the same file, as after one was frozen. That is harmless, because requests are idempotent.
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { unlessAborted } from '../../platform/system/abort.ts';
import { spaceDeleted } from '../../core/cluster/space-name.ts';
import { share } from '../live/sharing.ts';
import { reportLost } from '../live/written-back.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { gone, isGone, type Members, type Wait } from './members.ts';
import { idsOf, isShown, type Outbox, type Upload } from './outbox.ts';
import { HASH_LIST } from './page-database.ts';
import { abandon, described, idOf, onceChosen, restoreOnMember, type Shown, upload } from './upload.ts';
import { isWithheld } from './withheld.ts';

/** While the outbox is not empty: how often a tab looks for work, renews its claims and reports progress to other tabs. */
const TICK_MS = 500;
/** Concurrent uploads per tab, so that a small file does not wait for a large one. */
const RUNNING_MAX = 3;
/** How long an attempt tries without progress, and the pause before the next. */
const ATTEMPT_MS = 5_000;

export interface UploaderParts {
  readonly store: SpaceApi;
  readonly outbox: Outbox;
  readonly members: Members;
  /** The name of the BroadcastChannel on which tabs announce changes to the outbox. */
  readonly channel: string;
  /** Aborts when the store closes. */
  readonly closed: AbortSignal;
  readonly shownAt: (key: string) => Shown;
  /** Called when a file has moved to the cache. */
  readonly uploaded: () => void;
}

interface Running {
  readonly controller: AbortController;
  readonly isDelete: boolean;
  sentBytes?: number;
}

export class Uploader {
  /** The files that tabs show, by key. Replaced whenever one changes. */
  shown: ReadonlyMap<string, Upload> = new Map();
  readonly listeners = new Set<() => void>();
  readonly #parts: UploaderParts;
  readonly #channel: BroadcastChannel;
  #all: readonly Upload[] = [];
  readonly #running = new Map<string, Running>();
  /** When each failed upload may be tried again. */
  readonly #retryMs = new Map<string, number>();
  #timer: ReturnType<typeof setInterval> | undefined;

  constructor(parts: UploaderParts) {
    this.#parts = parts;
    // Tabs of other releases use this channel too. A message has no content, and only asks for a reload.
    this.#channel = new BroadcastChannel(parts.channel);
    this.#channel.onmessage = () => void this.reload().catch(() => {});
    parts.store.on('destroyed', () => {
      this.#all = [];
      this.#show();
    });
    parts.closed.addEventListener('abort', () => {
      clearInterval(this.#timer);
      this.#channel.close();
      for (const { controller } of this.#running.values()) controller.abort();
    });
  }

  /** Call after changing the outbox. Resolves when `shown` includes the change. */
  changed(): Promise<void> {
    if (!this.#parts.closed.aborted) this.#channel.postMessage(null);
    return this.reload();
  }

  async reload(): Promise<void> {
    const all = (await this.#parts.outbox.all()).filter(({ state }) => state !== 'storing');
    if (this.#parts.closed.aborted) return;
    const before = this.#all;
    this.#all = all.sort((a, b) => a.description.storedMs - b.description.storedMs);
    const states = new Map(all.map(({ name, state }) => [name, state]));
    for (const name of this.#retryMs.keys()) if (!states.has(name)) this.#retryMs.delete(name);
    // A delete does not wait for the pause after its failed upload.
    for (const { name, state } of before) if (states.get(name) !== state) this.#retryMs.delete(name);
    for (const [name, { controller, isDelete }] of this.#running)
      if (!isDelete && (states.get(name) ?? 'deleted') === 'deleted') controller.abort();
    if (all.length > 0) this.#timer ??= setInterval(() => void this.#tick().catch(() => {}), TICK_MS);
    else {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
    this.#show();
    this.#startSome();
  }

  /** Resolves when no file waits under `key`, or under any key. Rejects with an error that retries do not fix. */
  async emptied(
    key: string | undefined,
    signal: AbortSignal,
    report: (progress: { readonly bytes: number; readonly size: number }) => void,
  ): Promise<void> {
    const sizes = new Map<string, number>();
    const beganMs = Date.now();
    let reported = -1;
    let check = (): void => {};
    const emptied = new Promise<void>((resolve, reject) => {
      check = () => {
        const waiting = [...this.shown.values()].filter((entry) => key === undefined || entry.key === key);
        for (const entry of waiting) {
          const { error, description } = entry;
          // An earlier refusal may have been for another token.
          if (error !== null && error.code !== 'FileUnavailable' && error.atMs >= beganMs)
            return reject(new HearsayError(error.code, error.message, { key: entry.key }));
          sizes.set(entry.key, description.size);
        }
        const size = [...sizes.values()].reduce((sum, each) => sum + each, 0);
        const bytes = waiting.reduce((sum, { description, sentBytes }) => sum - description.size + sentBytes, size);
        if (sizes.size > 0 && bytes !== reported) report({ bytes: (reported = bytes), size });
        if (waiting.length === 0) resolve();
      };
    });
    this.listeners.add(check);
    check();
    await unlessAborted(emptied, signal).finally(() => this.listeners.delete(check));
  }

  /** The files that waiting will not save. */
  get withheld(): Upload[] {
    const isLost = this.#loss !== undefined;
    return [...this.shown.values()].filter((entry) => isWithheld(entry, isLost));
  }

  /** Set if the space is lost or deleted. No member is connected then, so none can refuse an upload. */
  get #loss(): HearsayError | undefined {
    const { local, space } = this.#parts.store.status();
    if (space?.state === 'deleted') return spaceDeleted(space.name);
    return local?.state === 'lost'
      ? new HearsayError('NotPermitted', 'The user has no right to the space.')
      : undefined;
  }

  #show(): void {
    const before = this.shown;
    this.shown = new Map(
      this.#all.filter(isShown).map((entry) => {
        const sentBytes = this.#running.get(entry.name)?.sentBytes ?? entry.sentBytes;
        // Claims are left out, so that renewing one changes nothing for the app.
        return [entry.key, share(before.get(entry.key), { ...entry, sentBytes, tab: '', claimedMs: 0 })];
      }),
    );
    for (const listener of [...this.listeners]) listener();
  }

  async #tick(): Promise<void> {
    if (this.#running.size === 0) return this.#startSome();
    for (const [name, { sentBytes }] of [...this.#running])
      await this.#parts.outbox.claim(name, sentBytes === undefined ? {} : { sentBytes, error: null });
    await this.changed();
  }

  #startSome(): void {
    if (this.#all.length === 0 || (!this.#parts.members.isAnyConnected && this.#loss === undefined)) return;
    for (const entry of this.#all) {
      const { name, state } = entry;
      if (this.#running.size >= RUNNING_MAX) return;
      const isPaused = performance.now() < (this.#retryMs.get(name) ?? 0);
      if (this.#running.has(name) || isPaused || !this.#parts.outbox.isFree(entry)) continue;
      const running = { controller: new AbortController(), isDelete: state === 'deleted' };
      this.#running.set(name, running);
      void this.#run(name, running);
    }
  }

  async #run(name: string, running: Running): Promise<void> {
    const { outbox } = this.#parts;
    try {
      const entry = await outbox.claim(name, {});
      if (entry !== undefined) await this.#carryOut(entry, running);
    } catch (error) {
      if (!running.controller.signal.aborted) {
        const { code, message } = error instanceof HearsayError ? error : { code: 'Internal', message: String(error) };
        this.#retryMs.set(name, performance.now() + ATTEMPT_MS);
        await outbox.claim(name, { error: { code, message, atMs: Date.now() } }).catch(() => {});
      }
    }
    this.#running.delete(name);
    await this.changed().catch(() => {});
  }

  async #carryOut(entry: Upload, running: Running): Promise<void> {
    const { store, outbox, members, shownAt, uploaded } = this.#parts;
    const { name, key, description, state } = entry;
    const id = idOf(key, description);
    const wait = { timeoutMs: ATTEMPT_MS, signal: running.controller.signal };
    const loss = this.#loss;
    if (loss !== undefined) {
      if (state === 'waiting') throw loss;
      return outbox.discard(name, entry);
    }
    if (state === 'deleted') {
      try {
        await members.attempt(key, wait, (ask) => ask({ ...id, type: 'cancel', deletes: idsOf(entry) }));
      } catch (error) {
        // The entry has no contents, and would make `destroy` refuse for good.
        if (!hasCode(error, ['NotPermitted', 'WriteRefused'])) throw error;
      }
      return outbox.discard(name, entry);
    }
    if (state === 'waiting') {
      if (!(await this.#send(entry, running, wait))) {
        await reportLost(store, { key, description, atMs: description.storedMs }, gone(key).message);
        return outbox.discard(name, entry);
      }
      await outbox.committed(entry);
    }
    await described(
      store,
      onceChosen(store, shownAt(key), { key, description, replaces: entry.seen }),
      members,
      id,
      wait,
    );
    await outbox.done(name);
    uploaded();
  }

  /** Returns false if the file was to come back, but neither a member nor this browser has its contents. */
  async #send({ name, key, description, seen, isRestored }: Upload, running: Running, wait: Wait): Promise<boolean> {
    const { store, outbox, members, closed } = this.#parts;
    if (isRestored) {
      try {
        await restoreOnMember(store, members, key, description, wait, seen);
        return true;
      } catch (error) {
        if (!isGone(error)) throw error;
        if (!(await outbox.hasContents(key, description))) return false;
      }
    }
    const blockAt = (index: number): Promise<Uint8Array> => outbox.blockAt(name, index);
    try {
      const hashes = description.size === 0 ? new Uint8Array(0) : await blockAt(HASH_LIST);
      await upload(
        store,
        members,
        { key, description, replaces: seen, isLoser: isRestored, hashes, blockAt },
        wait,
        (bytes) => this.#progressed(running, bytes, description.size),
      );
    } catch (error) {
      if (wait.signal.aborted) abandon(members, idOf(key, description), closed);
      throw error;
    }
    return true;
  }

  /** Notifies once per hundredth of the file. */
  #progressed(running: Running, bytes: number, size: number): void {
    if (bytes < size && Math.abs(bytes - (running.sentBytes ?? 0)) < size / 100) return;
    running.sentBytes = bytes;
    this.#show();
  }
}
