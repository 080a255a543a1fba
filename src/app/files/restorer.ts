/**
 * Keeps the contents of deleted and replaced files for undo histories, and brings such files back
 * (src/app/live/undo/files.ts).
 *
 * A file returns like an upload: a member checks that it has the contents, and then writes the description. A page that
 * has the contents sends them again if no member does. So no other replica lists a file whose contents are gone.
 *
 * The exception is a delete that is undone before any member was connected. The members cannot have freed the contents
 * because of it, so the history writes the description back. Somebody else may have deleted the file meanwhile, so
 * the leaf remembers the file (src/app/live/written-back.ts) until a member has said whether it has the contents.
 *
 * An undo history starts the restorer by itself, so this file must not import the code of a page's outbox and cache. Until
 * `filesOf` provides those, a page brings files back as a leaf in Node does.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import { live } from '../live/values.ts';
import { sourceOf } from '../live/source.ts';
import { type FileManager, keepFiles, type Losers, removalOfFiles } from '../live/undo/files.ts';
import { unrecorded } from '../live/unrecorded.ts';
import { forgetWrittenBack, reportLost, type WrittenBack, writtenBackIn } from '../live/written-back.ts';
import {
  CANCELLED_IDS_MAX,
  type ContentsId,
  descriptionIn,
  descriptionsAmong,
  type FileDescription,
  groupOf,
  REPLACES_MAX,
} from '../../core/protocol/files.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { idle } from '../../platform/system/timers.ts';
import { infoOf } from './listing.ts';
import { gone, isGone, Members, type Wait } from './members.ts';
import type { PageFiles } from './page-files.ts';
import { holdUnwritten } from './unwritten.ts';
import { described, hasVersion, idOf, restoreOnMember } from './upload.ts';
import { erasedIn, filesIn } from '../local/moved-copies.ts';
import { accessOf } from '../../api/access/contract.ts';
import type { FileAccess } from '../../api/access/features.ts';

/** Files that wait for a member to keep them: as many as one step can delete. Beyond that, the oldest is not kept. */
const PENDING_KEEPS_MAX = 10_000;
/** How often to look for descriptions that were written back. Another tab or an earlier run may have left them. */
const CHECK_MS = 1_000;
/** How long their check waits for the members to get this leaf's writes. */
const SYNC_WAIT_MS = 5_000;

const NO_LOSERS: Losers = { before: [], after: [] };

const nameOf = (key: string, file: string): string => file + key;

/** A file that no member has been asked to keep yet. */
interface PendingKeep {
  readonly key: string;
  readonly description: FileDescription;
  /** No member has been connected since its description was deleted. */
  isDeleteUnsent: boolean;
}

/** A running call of `restore`. */
interface Call {
  readonly version: FileDescription | undefined;
  /** The files that this call and those before it may have brought back. */
  readonly files: readonly string[];
  /** The files that they take the place of. */
  readonly replaces: readonly string[];
  /** This call or one before it began without an outbox, so a member may have its request. */
  readonly isDirect: boolean;
  readonly controller: AbortController;
  readonly ended: Promise<unknown>;
  /** Stops counting the call as unwritten work. */
  readonly release: (() => void) | undefined;
  /** The page's outbox has the file, and lists it from now on. */
  isQueued?: true;
}

const restorers = new WeakMap<SpaceApi, Restorer>();

/** Returns the one restorer of a store or a space. The first call makes it the `FileManager` of the undo histories. */
export function restorerOf(store: SpaceApi, access: FileAccess): Restorer {
  const restorer = restorers.get(store) ?? new Restorer(store, access);
  restorers.set(store, restorer);
  return restorer;
}

export class Restorer implements FileManager {
  readonly store: SpaceApi;
  readonly members: Members;
  /** Aborts when the store closes. */
  readonly closed: AbortSignal;
  /** Reports a change to the undo histories. */
  readonly changed: ReturnType<typeof keepFiles>;
  /** In a page with a persistent store, `filesOf` sets it. */
  page: PageFiles | undefined;
  readonly #mayHaveCache: boolean;
  #storedMs = 0;
  /** By `nameOf`, oldest first. */
  readonly #pendingKeeps = new Map<string, PendingKeep>();
  /** Those of them that no request for many files has named yet. The others each need a request of their own. */
  readonly #ungrouped = new Map<string, PendingKeep>();
  /** By key. */
  readonly #calls = new Map<string, Call>();
  #state: 'idle' | 'offline' | 'asking' = 'idle';
  #isChecking = false;
  /** The files of erased rows that the members were asked to keep, by `nameOf`. */
  #erased = new Set<string>();

  /** Internal: use `restorerOf`. */
  constructor(store: SpaceApi, access: FileAccess) {
    const closing = new AbortController();
    const { leaf, state } = store.status();
    this.store = store;
    this.#mayHaveCache = typeof access.name === 'string';
    this.members = new Members(store, access);
    this.closed = closing.signal;
    this.changed = keepFiles(sourceOf(store), this);
    const timer = leaf && idle(setInterval(() => void this.#checkAll(), CHECK_MS));
    const close = (): void => {
      closing.abort(storeClosed());
      clearInterval(timer);
      for (const { controller } of this.#calls.values()) controller.abort(this.closed.reason);
      this.members.close();
    };
    store.on('closing', close);
    if (/^clos/.test(state)) close();
  }

  /** Returns a `storedMs` that is later than that of any file known under `key`. */
  nextMs(key: string): number {
    const earlier = [
      ...descriptionsAmong(this.store.register(key).conflicts()),
      this.page?.uploader.shown.get(key)?.description,
    ];
    const ownMs = (this.#storedMs = Math.max(Date.now(), this.#storedMs + 1));
    return Math.max(ownMs, ...earlier.map((each) => (each?.storedMs ?? 0) + 1));
  }

  #listed(key: string): FileDescription | undefined {
    return descriptionIn(infoOf(key, this.store.register(key).get(), this.page?.uploader.shown.get(key)));
  }

  current(key: string): FileDescription | undefined {
    const call = this.#calls.get(key);
    if (call === undefined || call.isQueued) return this.#listed(key);
    // A page still lists an upload while it is being cancelled.
    return this.#isReturning(key) ? call.version : descriptionIn(this.store.register(key).get());
  }

  /** Whether a file is on its way back, or is being stopped on that way. */
  #isReturning(key: string): boolean {
    return (this.#calls.get(key)?.files.length ?? 0) > 0;
  }

  // ---------------------------------------------------------------- keeping

  keep(key: string, description: FileDescription): void {
    const { members, page } = this;
    const isPending = this.#isReturning(key) || page?.uploader.shown.has(key) === true;
    const isDeleteUnsent = !isPending && !members.isAnyConnected && this.#state !== 'asking';
    const [name, pendingKeep] = [nameOf(key, description.file), { key, description, isDeleteUnsent }];
    this.#pendingKeeps.set(name, pendingKeep);
    this.#ungrouped.set(name, pendingKeep);
    for (const oldest of this.#pendingKeeps.keys()) {
      if (this.#pendingKeeps.size <= PENDING_KEEPS_MAX) break;
      this.#forget(oldest);
    }
    // If the cache fails to keep the contents, an undo depends on the members alone.
    page?.cache.keep(key, description).catch(() => {});
    if (this.#state !== 'idle') return;
    this.#state = 'offline';
    this.store.on('status', this.#askMembers);
    this.#askMembers();
  }

  takeBackDelete(key: string, { file }: FileDescription): boolean {
    const pendingKeep = this.#pendingKeeps.get(nameOf(key, file));
    return pendingKeep?.isDeleteUnsent === true && !this.#isReturning(key) && !this.members.isAnyConnected;
  }

  /** Waits for a connection, and then asks for all files to be kept. */
  readonly #askMembers = (): void => {
    if (!this.members.isAnyConnected) return;
    this.store.off('status', this.#askMembers);
    void this.#askAll();
  };

  async #askAll(): Promise<void> {
    this.#state = 'asking';
    for (const pendingKeep of this.#pendingKeeps.values()) pendingKeep.isDeleteUnsent = false;
    for (const [name, { key, description }] of this.#pendingKeeps) {
      // Members free contents after a minute, which is too short for a round trip per file.
      for (let group = this.#nextGroup(); group.length > 1; group = this.#nextGroup()) await this.#keepGroup(group);
      if (!this.#pendingKeeps.has(name)) continue;
      // An error shows if the file is brought back.
      await this.#keepOnMember(key, description, Number.POSITIVE_INFINITY).catch(() => {});
      this.#forget(name);
    }
    this.#state = 'idle';
    await this.#checkAll();
  }

  /** Returns the oldest files that fit one request. */
  #nextGroup(): PendingKeep[] {
    return groupOf(this.#ungrouped.values(), ({ key, description }) => idOf(key, description));
  }

  async #keepGroup(group: readonly PendingKeep[]): Promise<void> {
    const [first, ...others] = group.map(({ key, description }) => idOf(key, description));
    if (first === undefined) return;
    const wait = { timeoutMs: Number.POSITIVE_INFINITY, signal: this.closed };
    const answer = await this.members
      .attempt(first.key, wait, (ask) => ask({ ...first, type: 'keep', others }))
      .catch(() => undefined);
    for (const [index, { key, description }] of group.entries()) {
      const name = nameOf(key, description.file);
      if (answer?.kept?.[index] === true) this.#forget(name);
      else this.#ungrouped.delete(name);
    }
  }

  #forget(name: string): void {
    this.#pendingKeeps.delete(name);
    this.#ungrouped.delete(name);
  }

  #keepOnMember(key: string, description: FileDescription, timeoutMs: number): Promise<void> {
    return this.members.find(key, { timeoutMs, signal: this.closed }, (ask) =>
      ask({ ...idOf(key, description), type: 'keep' }),
    );
  }

  // ---------------------------------------------------------------- checking what was written back

  /** A file that cannot be decided now is checked again in the next pass. */
  async #checkAll(): Promise<void> {
    const { store, members, closed } = this;
    // A page checks nothing until `filesOf` has provided its cache. The cache may have the only copy of the contents,
    // and a check without it would report the file as lost and delete it.
    if (this.#isChecking || (this.#mayHaveCache && this.page === undefined)) return;
    this.#isChecking = true;
    try {
      if (members.isAnyConnected) this.#keepErased();
      const files = writtenBackIn(store);
      if (files.length === 0 || !members.isAnyConnected) return;
      // A member that has the description no longer frees the contents.
      await store.synced({ timeoutMs: SYNC_WAIT_MS, signal: closed }).catch(() => {});
      for (const file of files) await this.#check(file).catch(() => {});
    } catch {
      // The store has failed or is moving to another tab.
    } finally {
      this.#isChecking = false;
    }
  }

  /** The members may still have the contents of a moved row that a purge has just erased. */
  #keepErased(): void {
    const asked = this.#erased;
    const files = [...erasedIn(accessOf(this.store).shared).values()].flatMap(filesIn);
    this.#erased = new Set(files.map(({ key, description }) => nameOf(key, description.file)));
    for (const { key, description } of files)
      if (!asked.has(nameOf(key, description.file))) this.keep(key, description);
  }

  async #check(file: WrittenBack): Promise<void> {
    const { store, members, page, closed } = this;
    const { key, description } = file;
    const [id, wait] = [idOf(key, description), { timeoutMs: 0, signal: closed }];
    const isListed = (): boolean => this.current(key)?.file === description.file || this.#isConflict(id);
    const isLost = isListed() && (await this.#keepOnMember(key, description, 0).then(() => false, isGone));
    const hasContents = isLost && (await page?.cache.has(key, description));
    if (!isListed()) return forgetWrittenBack(store, file);
    // A member that may lag behind does not call contents gone, so only a read proves that they exist.
    if (!isLost) await members.attempt(key, wait, (ask) => ask({ ...id, type: 'hashes' }));
    else if (hasContents) await this.restore(key, description, NO_LOSERS, description);
    else {
      await reportLost(store, file, gone(key).message);
      try {
        // Unlike a delete, this leaves a concurrent file in place. The next pass sees whether it has worked.
        return void (await members.attempt(key, wait, (ask) => ask({ ...id, type: 'cancel', deletes: [id.file] })));
      } catch (error) {
        if (!hasCode(error, ['NotPermitted', 'WriteRefused'])) throw error;
      }
    }
    await forgetWrittenBack(store, file);
  }

  #isConflict({ key, file }: ContentsId): boolean {
    return descriptionsAmong(this.store.register(key).conflicts().slice(1)).some((each) => each.file === file);
  }

  // ---------------------------------------------------------------- bringing back

  /** A later call for the same key takes over, and this one then resolves. */
  restore(
    key: string,
    version: FileDescription | undefined,
    losers = NO_LOSERS,
    replaced = this.current(key),
  ): Promise<void> {
    const earlier = this.#calls.get(key);
    earlier?.controller.abort();
    const controller = new AbortController();
    const wait = { timeoutMs: Number.POSITIVE_INFINITY, signal: controller.signal };
    const description = version && { ...version, storedMs: this.nextMs(key) };
    const idsOf = (all: readonly (FileDescription | undefined)[], others: readonly string[] = []): string[] => [
      ...new Set([...all.flatMap((each) => each?.file ?? []), ...others]),
    ];
    const files = idsOf([version, ...losers.before], earlier?.files).slice(0, CANCELLED_IDS_MAX);
    const replaces = idsOf([replaced, ...losers.after], earlier?.replaces).slice(0, REPLACES_MAX);
    const isDirect = this.page === undefined || earlier?.isDirect === true;
    const release = holdUnwritten(this.store, key);
    const run = async (): Promise<void> => {
      try {
        // This also lets an enclosing batch end, whose history must keep the contents first.
        await earlier?.ended;
        this.closed.throwIfAborted();
        await (description === undefined
          ? this.#remove(key, files, isDirect, wait)
          : this.#restoreContents(key, description, replaces, wait));
        for (const loser of losers.before) await this.#restoreLoser(key, loser, wait);
      } catch (error) {
        if (this.#calls.get(key)?.controller === controller) throw error;
      } finally {
        if (this.#calls.get(key)?.controller === controller) this.#calls.delete(key);
        release?.();
      }
    };
    const done = run();
    this.#calls.set(key, { version, files, replaces, isDirect, controller, release, ended: done.catch(() => {}) });
    return done;
  }

  async #restoreContents(
    key: string,
    description: FileDescription,
    replaces: readonly string[],
    wait: Wait,
  ): Promise<void> {
    const { store, members, page } = this;
    if (page === undefined) {
      await restoreOnMember(store, members, key, description, wait, replaces);
      return described(store, live(store.register(key)), members, idOf(key, description), wait);
    }
    const hasContents = await page.cache.has(key, description);
    try {
      if (!hasContents) await this.#keepOnMember(key, description, 0);
    } catch (error) {
      if (isGone(error) || !hasCode(error, ['FileUnavailable'])) throw error;
    }
    wait.signal.throwIfAborted();
    await page.restore(key, description, replaces);
    wait.signal.throwIfAborted();
    (this.#calls.get(key) as Call).isQueued = true;
    if (hasContents) return;
    this.#calls.get(key)?.release?.();
    // Only a member can tell whether the file is back.
    await page.uploader.emptied(key, wait.signal, () => {});
    const isOvertaken = (this.#listed(key)?.storedMs ?? 0) >= description.storedMs;
    if (!isOvertaken && !hasVersion(store, idOf(key, description))) throw gone(key);
  }

  /** A page's outbox has one file per key, so a loser returns only from the members, after its winner. */
  async #restoreLoser(key: string, loser: FileDescription, wait: Wait): Promise<void> {
    const { store, members, page, closed } = this;
    const release = holdUnwritten(store, key);
    try {
      await page?.uploader.emptied(key, wait.signal, () => {});
      wait.signal.throwIfAborted();
      // A later call must find the file in the store to remove it, so it does not abort this request.
      const [description, toTheEnd] = [
        { ...loser, storedMs: this.nextMs(key) },
        { ...wait, signal: closed },
      ];
      await restoreOnMember(store, members, key, description, toTheEnd, []);
      await described(store, store.register(key), members, idOf(key, description), toTheEnd);
    } catch (error) {
      if (!isGone(error) && !hasCode(error, ['WriteRefused', 'NotPermitted'])) throw error;
      // The winner is back, so the step has not failed.
      await reportLost(store, { key, description: loser, atMs: Date.now() }, (error as Error).message);
    } finally {
      release?.();
    }
  }

  async #remove(key: string, files: readonly string[], isDirect: boolean, wait: Wait): Promise<void> {
    const { store, members, page } = this;
    if (page !== undefined) {
      const pending = await page.delete(key);
      // The upload may have finished in the meantime.
      const isOwn = ({ file }: FileDescription): boolean => pending.includes(file) || files.includes(file);
      if (descriptionsAmong(store.register(key).conflicts()).some(isOwn) && !wait.signal.aborted) {
        const [host, path] = [accessOf(store), typed(keyPrefix(key), 'register')];
        await unrecorded(sourceOf(store), () => host.write([removalOfFiles(path, host.entries(path), isOwn)]));
      }
    }
    const [file] = files;
    if (file === undefined || !isDirect) return;
    // The hash only names an unfinished upload, which the member frees in any case.
    await members.attempt(key, wait, (ask) => ask({ key, file, hash: '0'.repeat(64), type: 'cancel', deletes: files }));
  }
}
