/**
 * Carries out file requests on a member, in one space, for leaves (src/runtime/files/session.ts) and for the member's
 * own `hearsay/files`. src/core/protocol/files.ts defines the requests and a file's *description*.
 * src/runtime/files/records.ts describes the stored records and a blob's *owner*. A user's *allowance* limits the
 * contents that no key describes (allowance.ts).
 *
 * The member writes the description, after the last chunk. So no replica sees a file that is not completely stored,
 * and a member never has to wonder whether a description is still on its way from an offline leaf.
 *
 * After a restore from a backup, devices resend descriptions whose contents the members lack. A device may then *return*
 * the contents. That writes no description, so no rule validates it, and the described hash admits only the original bytes.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../../../crdts/causality/clock.ts';
import { formatActor } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES } from '../../../crdts/records/record.ts';
import { rankOf, RESTORED } from '../../../crdts/causality/timestamp.ts';
import { registerValue, removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { userOf } from '../../core/cluster/fair-share.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import {
  CHUNK_BYTES,
  type ContentsId,
  chunkCountOf,
  descriptionIn,
  FILE_BYTES_MAX,
  type FileAnswer,
  type FileDescription,
  type FileRequest,
  HASH_BYTES,
  KEEP_MS,
  type Succession,
} from '../../core/protocol/files.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import type { FileAllowance } from './allowance.ts';
import type { FileHome } from './home.ts';
import {
  chunkPath,
  blobsOf,
  descriptionPath,
  fileIn,
  type Header,
  hashListPath,
  hashOf,
  headerIn,
  keptPath,
  keptUntilMs,
  ownerOf,
  removeEntries,
} from './records.ts';
import { dotsOfBlob } from './stored-contents.ts';
import { addVersion, versionsIn } from './versions.ts';
import type { Node } from '../node/node.ts';
import type { ReplicatedOptions, Replication } from '../node/write.ts';

/** How long a chunk waits for a slow member. Uploads therefore never go slower than about 250 kB/s because of it. */
const REPLICATION_WAIT_MS = 2_000;
const POLL_MS = 2;
/** Records removed per batch. Each has to be read, so a larger batch would delay other work. */
const REMOVAL_RECORDS = 16;

/** The token of the leaf that asks, or null if it has none. Undefined stands for the member's own program. */
export type Asker = Grant | null | undefined;

type Upload = ContentsId & Succession;

/** Ends the upload of an import or a move, and replaces nothing. Only the member's own program can ask for it. */
interface LoserRequest extends ContentsId {
  readonly type: 'addLoser';
  readonly description: FileDescription;
  /** 0 for never. */
  readonly expires: number;
}

export class FileContents {
  readonly #node: Node;
  readonly #engine: Engine;
  readonly #home: FileHome;
  readonly #allowance: FileAllowance;
  /** The hash list of the upload that last wrote a chunk. It is up to 52 kB, too much to read again for each chunk. */
  #hashList: { readonly blob: Path; readonly hashes: Uint8Array | undefined } | undefined;

  constructor(home: FileHome) {
    this.#node = home.node;
    this.#engine = home.node.subject().engine;
    this.#home = home;
    this.#allowance = home.limits.allowance;
  }

  /**
   * Applies the write rules and the quota, but does not check permissions. Throws `FileUnavailable` if this member lacks
   * the contents or has discarded the upload, `WriteRefused`, `InvalidRequest`, and the errors of a read or write.
   */
  async ask(request: FileRequest | LoserRequest, bytes: Uint8Array = NO_BYTES, asker?: Asker): Promise<FileAnswer> {
    if (this.#node.state !== 'open') throw this.#node.failure ?? storeClosed();
    switch (request.type) {
      case 'begin':
        return { count: await this.#begin(request, bytes, descriptionIn(request.description), asker) };
      case 'write':
        await this.#home.limits.turns.run(() => this.#write(request, request.index, bytes));
        return {};
      case 'commit':
        await this.#commit(request, descriptionIn(request.description) as FileDescription, asker);
        return {};
      case 'addLoser':
        await this.#addLoser(request);
        return {};
      case 'keep':
        if (request.others !== undefined) {
          // The writes share a commit. A plain `keep` reports why a file was not kept.
          const keeps = [request, ...request.others].map((id) => this.#keep(id, asker).catch(() => false));
          return { kept: await Promise.all(keeps) };
        }
        if (await this.#keep(request, asker)) return { isGone: false };
        // The leaf may delete a description whose contents are gone, so a member that lags behind must not say so.
        return {
          isGone: (await this.#home.isNowhereElse(blobsOf(request))) && !(await this.#keep(request, asker)),
        };
      case 'restore': {
        const description = descriptionIn(request.description) as FileDescription;
        try {
          return { isGone: !(await this.#restore(request, description, asker)) };
        } catch (error) {
          // If the delete or replacement was refused too, the file is already there.
          const current = { ...this.#descriptionAt(request.key), storedMs: description.storedMs };
          const isChoice = this.#versionsAt(request.key).some(
            ({ file }, rank) => rank > 0 && request.replaces?.includes(file),
          );
          if (hasCode(error, ['WriteRefused']) && !isChoice && isDeepStrictEqual(current, description))
            return { isGone: false };
          throw error;
        }
      }
      case 'missing': {
        this.#checkCaughtUp();
        // Contents without a description may be freed before that is resent.
        const isMissing = (id: ContentsId): boolean => !this.#listed(id) || this.#committedBlobs(id).length === 0;
        return { missing: [request, ...(request.others ?? [])].map(isMissing) };
      }
      case 'return':
        return this.#return(request, bytes, asker);
      case 'replicate': {
        const { key, description, w, timeoutMs } = request;
        const { acknowledged } = await this.replicated(key, description, { copies: w, timeoutMs });
        return { acknowledged };
      }
      case 'cancel':
        await this.#cancel(request, request.deletes, asker);
        return {};
      case 'current':
        return {
          isCurrent: this.#descriptionAt(request.key)?.file === request.file,
          isListed: this.#isListed(request.key, request.file),
        };
      case 'hashes':
        return { bytes: this.#download(request, hashListPath) };
      case 'read':
        return { bytes: this.#download(request, (blob) => chunkPath(blob, request.index)) };
      default:
        return unreachable(request);
    }
  }

  /** Returns the number of chunks that are stored already. With `isReturn`, the key has the description already. */
  async #begin(
    id: Upload,
    hashes: Uint8Array,
    description: FileDescription | undefined,
    asker: Asker,
    isReturn = false,
  ): Promise<number> {
    const { key, file, hash } = id;
    const count = hashes.length / HASH_BYTES;
    if (!Number.isInteger(count) || count > chunkCountOf(FILE_BYTES_MAX) || hashOf(hashes).toString('hex') !== hash)
      throw invalid('The hash list does not match the file.');
    if (description !== undefined && chunkCountOf(description.size) !== count)
      throw invalid('The size does not match the contents.');
    // Refuse an invalid key before storing anything.
    descriptionPath(key);
    // A retry reads the stored list again, which may have been repaired.
    this.#hashList = undefined;
    const blob = this.#ownBlob(id);
    if (this.#headerOf(blob)?.state === 'removing') await this.remove(blob);
    const known = this.#headerOf(blob);
    if (known?.state === 'committed') return this.#storedCount(blob, count);
    // An import gives its file a later time at the commit, so it is not known yet what stays.
    const isUndecided = description && asker === undefined && this.#isOutdated(key, description);
    if (description && !isReturn && !isUndecided && !this.#isReplaced(id, description))
      this.#checkedEdit(id, description, asker);
    const header: Header = known ?? {
      key,
      file,
      count,
      ...(description && { size: description.size }),
      state: 'uploading',
    };
    try {
      if (asker) this.#allowance.admit(blob, key, header.size ?? count * CHUNK_BYTES, asker, this.#home.space);
    } catch (error) {
      await this.#makeRoom(error, asker, id);
      return this.#begin(id, hashes, description, asker, isReturn);
    }
    if (known !== undefined) return this.#storedCount(blob, count);
    try {
      await this.#node.write([setRegister(blob, header, 0), setRegister(hashListPath(blob), hashes, 0)]);
    } catch (error) {
      this.#allowance.freed(blob);
      throw error;
    }
    return 0;
  }

  /** Begins or resumes the return of lost contents. Commits the blob if it has all chunks. */
  async #return({ key, file, hash }: ContentsId, hashes: Uint8Array, asker: Asker): Promise<FileAnswer> {
    const id = { key, file, hash };
    this.#checkCaughtUp();
    const before = this.#listed(id);
    if (before === undefined) return { isListed: false };
    if (this.#committedBlobs(id).length === 0) {
      const count = await this.#begin(id, hashes, before.description, asker, true);
      if (count < chunkCountOf(before.description.size)) return { isListed: true, count };
    }
    // The file may have been deleted meanwhile, or returned by another device.
    const listed = this.#listed(id);
    if (listed === undefined) return { isListed: false };
    if (this.#committedBlobs(id).length > 0) await this.#node.flush();
    else {
      const { description, entry } = listed;
      const blob = this.#ownBlob(id);
      const header = this.#uploadAt(blob);
      this.#checkSize(blob, header, description);
      const { size, storedMs } = description;
      const describedBy = { actor: formatActor(entry.actor), n: entry.n };
      await this.#store([setRegister(blob, { ...header, size, storedMs, describedBy, state: 'committed' }, 0)]);
      this.#allowance.committed(blob);
    }
    return { isListed: true, isStored: true };
  }

  /** The value under the key that describes these contents. */
  #listed({ key, file, hash }: ContentsId): { entry: Entry; description: FileDescription } | undefined {
    for (const entry of this.#engine.read(descriptionPath(key)).entries) {
      const [description] = versionsIn([entry]);
      if (description?.file === file && description.hash === hash) return { entry, description };
    }
    return undefined;
  }

  /** A new member lacks contents that others have, and must not ask devices for them. */
  #checkCaughtUp(): void {
    if (this.#node.subject().identity.self.status === 'joining') throw unavailable('The member is still catching up.');
  }

  /** Gives up the user's oldest contents that only an undo needs. Throws the allowance's `error` if there are none. */
  async #makeRoom(error: unknown, asker: Asker, except: ContentsId): Promise<void> {
    const spared = blobsOf(except);
    const blobs = asker && hasCode(error, ['WriteRefused']) ? this.#allowance.committedOf(asker, this.#home.space) : [];
    const oldest = blobs.find((blob) => {
      const header = this.#headerOf(blob);
      // Its owner, another member, has freed it.
      if (header === undefined) return true;
      if (keptUntilMs(this.#engine, blob) <= Date.now() || blob.startsWith(spared)) return false;
      return !this.#engine.read(descriptionPath(header.key)).entries.some((entry) => fileIn(entry) === header.file);
    });
    if (oldest === undefined) throw error;
    this.#allowance.freed(oldest);
    await (ownerOf(oldest) === this.#home.owner()
      ? this.remove(oldest)
      : this.#node.write([removeRecord(keptPath(oldest))]));
  }

  /** Throws `WriteRefused`. */
  #checkRules(edit: Edit, asker: Asker): void {
    const read = (path: Path): readonly Entry[] => this.#engine.read(path).entries;
    this.#node.change((replica, { wallMs }) => replica.rules?.clientEdits.check([edit], asker, read, wallMs));
  }

  /** An upload that waited offline does not replace a file that was stored after it. */
  #isOutdated(key: string, { storedMs }: FileDescription): boolean {
    return (this.#descriptionAt(key)?.storedMs ?? 0) > storedMs;
  }

  /**
   * Whether the upload is dropped because the key has a later file. It is dropped if both are the same file, if the
   * later one lists it in `replaces` (src/runtime/files/versions.ts), or if neither has `replaces`.
   */
  #isReplaced({ key, file, replaces }: Upload, description: FileDescription): boolean {
    return this.#versionsAt(key)
      .filter(({ storedMs }) => storedMs > description.storedMs)
      .flatMap((version) => this.#committedBlobs({ ...version, key }).map((blob) => this.#uploadAt(blob)))
      .some((later) => later.file === file || (later.replaces?.includes(file) ?? replaces === undefined));
  }

  /** Returns the edit that describes the file. Throws `WriteRefused`. */
  #checkedEdit(id: Upload, description: FileDescription, asker: Asker): Edit {
    const { key, isLoser = false, replaces = this.#isOutdated(key, description) ? [] : undefined } = id;
    const entries = this.#shownAt(key);
    const rival = versionsIn(entries).find(({ file }) => file !== id.file && replaces?.includes(file) === false);
    const edit = addVersion(key, entries, description, {
      replaces,
      isLoser: rival !== undefined && (isLoser || rival.storedMs > description.storedMs),
    });
    this.#checkRules(edit, asker);
    return edit;
  }

  #storedCount(blob: Path, count: number): number {
    let [low, high] = [0, count];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#has(chunkPath(blob, middle))) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  async #write(id: ContentsId, index: number, chunk: Uint8Array): Promise<void> {
    const blob = this.#ownBlob(id);
    const { size = Number.POSITIVE_INFINITY } = this.#uploadAt(blob);
    if (this.#has(chunkPath(blob, index))) return;
    if (this.#hashList?.blob !== blob) this.#hashList = { blob, hashes: this.#bytesAt(hashListPath(blob)) };
    const expected = this.#hashList.hashes?.subarray(index * HASH_BYTES, (index + 1) * HASH_BYTES);
    if (chunk.length > CHUNK_BYTES || !hashOf(chunk).equals(expected ?? NO_BYTES))
      throw new HearsayError('FileCorrupt', 'A chunk does not match its hash. The file changed while it was read.');
    if (index * CHUNK_BYTES + chunk.length > size) throw invalid('The size does not match the contents.');
    if (index > 0 && !this.#has(chunkPath(blob, index - 1))) throw unavailable('An earlier chunk is missing.');
    await this.#store([setRegister(chunkPath(blob, index), chunk, 0)]);
  }

  /** Writes, and waits for the connected members. A quorum request would report a slow member as a failure. */
  async #store(edits: readonly Edit[], user?: string): Promise<void> {
    const write = this.#node.write(edits, undefined, undefined, user);
    await write;
    const untilMs = performance.now() + REPLICATION_WAIT_MS;
    while (this.#node.state === 'open' && performance.now() < untilMs) {
      const holders = this.#node.holdersOf(write.dots);
      if (this.#home.connected().every((node) => holders.includes(node))) return;
      await delay(POLL_MS);
    }
  }

  async #commit(id: Upload, description: FileDescription, asker: Asker): Promise<void> {
    const blob = this.#ownBlob(id);
    const header = this.#uploadAt(blob);
    // A retry must not bring back a file that was deleted after the first commit.
    if (header.state === 'committed') return this.#node.flush();
    this.#checkSize(blob, header, description);
    if (this.#isReplaced(id, description)) return this.remove(blob);
    let describe: Edit;
    try {
      // Other writes may have used up the quota since the upload began.
      describe = this.#checkedEdit(id, description, asker);
    } catch (error) {
      if (hasCode(error, ['WriteRefused'])) await this.remove(blob);
      throw error;
    }
    await this.#describe(id, describe, description, asker);
    this.#allowance.committed(blob);
  }

  /** Unlike a commit, it also lists contents that are left from before a delete. */
  async #addLoser({ description, expires, ...id }: LoserRequest): Promise<void> {
    const blob = this.#ownBlob(id);
    this.#checkSize(blob, this.#uploadAt(blob), description);
    const entries = this.#shownAt(id.key);
    const edit = addVersion(id.key, entries, description, { replaces: [], isLoser: true }, expires);
    this.#checkRules(edit, undefined);
    await this.#describe({ ...id, replaces: [] }, edit, description, undefined);
  }

  #checkSize(blob: Path, { count }: Header, { size }: FileDescription): void {
    const last = count === 0 ? NO_BYTES : this.#bytesAt(chunkPath(blob, count - 1));
    if (last === undefined) throw unavailable('The upload is incomplete.');
    if (size !== Math.max(0, count - 1) * CHUNK_BYTES + last.length)
      throw invalid('The size does not match the contents.');
  }

  /** The member writes the description, and notes whose it is (src/core/cluster/authors.ts). */
  #describe(id: Upload, describe: Edit, { size, storedMs }: FileDescription, asker: Asker): Promise<void> {
    const blob = this.#ownBlob(id);
    const { replaces } = id;
    const { describedBy: _, ...header } = this.#uploadAt(blob);
    const committed: Header = {
      ...header,
      size,
      storedMs,
      ...(replaces && { replaces }),
      state: 'committed',
    };
    const edits = [describe, setRegister(blob, committed, 0)];
    return this.#store(edits, asker ? userOf(asker) : undefined);
  }

  /**
   * Returns false if this member knows of no committed blob. The contents count towards the user's allowance, even if
   * they were uploaded by another user, to another member or before a restart.
   */
  async #keep(id: ContentsId, asker: Asker): Promise<boolean> {
    const blobs = this.#committedBlobs(id);
    const counted = blobs.find((blob) => ownerOf(blob) === this.#home.owner()) ?? blobs[0];
    if (counted === undefined) return false;
    const { size, count } = this.#uploadAt(counted);
    try {
      if (asker) this.#allowance.admit(counted, id.key, size ?? count * CHUNK_BYTES, asker, this.#home.space);
    } catch (error) {
      await this.#makeRoom(error, asker, id);
      return this.#keep(id, asker);
    }
    this.#allowance.committed(counted);
    // The record expires, because the owner may be removing the blob at this moment and would leave it behind.
    const untilMs = Date.now() + KEEP_MS;
    await this.#node.write(blobs.map((blob) => setRegister(keptPath(blob), untilMs, untilMs)));
    return true;
  }

  /**
   * Describes earlier contents again. Returns false if they are gone. The blob of another member is copied first, because
   * its owner may be freeing it at this moment.
   */
  async #restore(request: Upload, description: FileDescription, asker: Asker): Promise<boolean> {
    // A request that does not say what it has seen concerns the winner alone.
    const winner = this.#descriptionAt(request.key);
    const id = { ...request, replaces: request.replaces ?? (winner === undefined ? [] : [winner.file]) };
    const own = this.#ownBlob(id);
    const blobs = this.#committedBlobs(id);
    if (blobs.length === 0) return false;
    const isDropped = request.replaces ? this.#isReplaced(id, description) : this.#isOutdated(id.key, description);
    if (!blobs.includes(own)) {
      if (isDropped) return true;
      const stored = await this.#begin(id, this.#find(id, hashListPath), description, asker);
      for (let index = stored; index < chunkCountOf(description.size); index++)
        await this.#home.limits.turns.run(() =>
          this.#write(
            id,
            index,
            this.#find(id, (blob) => chunkPath(blob, index)),
          ),
        );
      await this.#commit(id, description, asker);
      return true;
    }
    const header = this.#uploadAt(own);
    this.#checkSize(own, header, description);
    // A retry must not bring back a file that was deleted after the first restore.
    if (header.storedMs === description.storedMs || isDropped) await this.#node.flush();
    else await this.#describe(id, this.#checkedEdit(id, description, asker), description, asker);
    return true;
  }

  /**
   * Resolves when `copies` members durably have the file whole, or the later one that has replaced it. Throws like
   * `Receipt.replicated`, and `FileUnavailable` if this member has neither.
   */
  async replicated(key: string, description: FileDescription, options: ReplicatedOptions): Promise<Replication> {
    let dots: Clock | undefined;
    await this.#home.limits.turns.run(async () => {
      const current =
        !this.#isListed(key, description.file) && this.#isOutdated(key, description)
          ? this.#descriptionAt(key)
          : description;
      for (const blob of current ? this.#committedBlobs({ ...current, key }) : [])
        dots ??= await dotsOfBlob(this.#engine, blob);
    });
    if (dots === undefined) throw unavailable('The member does not have the contents.');
    return this.#node.quorum.replicate(dots, options);
  }

  #committedBlobs(id: ContentsId): Path[] {
    const start = blobsOf(id);
    return [...this.#engine.records(start, endOfPrefix(start))]
      .filter(([, { entries }]) => headerIn(entries)?.state === 'committed')
      .map(([blob]) => blob);
  }

  async #cancel(id: ContentsId, deletes: readonly string[], asker: Asker): Promise<void> {
    const isDeleted = (entry: Entry): boolean => deletes.some((file) => file === fileIn(entry));
    if (deletes.length > 0) {
      const edit = removeEntries(descriptionPath(id.key), isDeleted);
      try {
        this.#checkRules(edit, asker);
      } catch (error) {
        if (deletes.some((file) => file !== id.file) || !(await this.#isLostRestore(id))) throw error;
      }
      await this.#node.write([edit]);
    }
    const blob = this.#ownBlob(id);
    if (this.#headerOf(blob)?.state === 'uploading') await this.remove(blob);
  }

  /** Whether an undo has written the description back, and no member has the contents. An accepted delete has freed them. */
  async #isLostRestore(id: ContentsId): Promise<boolean> {
    const isLostHere = (): boolean => {
      const entries = this.#engine.read(descriptionPath(id.key)).entries.filter((entry) => fileIn(entry) === id.file);
      const isRestored = (entry: Entry): boolean =>
        rankOf(entry.time) === RESTORED && versionsIn([entry])[0]?.hash === id.hash;
      return entries.length > 0 && entries.every(isRestored) && this.#committedBlobs(id).length === 0;
    };
    return isLostHere() && (await this.#home.isNowhereElse(blobsOf(id))) && isLostHere();
  }

  /** Removes all records of a blob. After a crash, the state `removing` tells the sweeper to continue. */
  async remove(blob: Path): Promise<void> {
    const header = this.#headerOf(blob);
    if (header === undefined) return;
    this.#allowance.freed(blob);
    if (header.state !== 'removing') await this.#node.write([setRegister(blob, { ...header, state: 'removing' }, 0)]);
    const paths = Array.from({ length: header.count }, (_, index) => chunkPath(blob, index));
    paths.push(hashListPath(blob), keptPath(blob), blob);
    // Another call may finish the removal first, after which the upload may begin again.
    while (paths.length > 0 && this.#headerOf(blob)?.state === 'removing')
      await this.#node.write(paths.splice(0, REMOVAL_RECORDS).map(removeRecord));
  }

  /** The contents of a deleted row's file are kept only for a restore. */
  #download(id: ContentsId, pathIn: (blob: Path) => Path): Uint8Array {
    const isMarked = this.#engine.marks.has(descriptionPath(id.key));
    if (isMarked && !this.#isListed(id.key, id.file)) throw unavailable('The file was deleted with its row.');
    return this.#find(id, pathIn);
  }

  #find(id: ContentsId, pathIn: (blob: Path) => Path): Uint8Array {
    const start = blobsOf(id);
    for (const [blob] of this.#engine.records(start, endOfPrefix(start))) {
      const bytes = this.#bytesAt(pathIn(blob));
      if (bytes !== undefined) return bytes;
    }
    throw unavailable('The member does not have the contents.');
  }

  #ownBlob(id: ContentsId): Path {
    return blobsOf(id) + this.#home.owner();
  }

  #uploadAt(blob: Path): Header {
    const header = this.#headerOf(blob);
    if (header === undefined || header.state === 'removing') throw unavailable('The member discarded the upload.');
    return header;
  }

  #headerOf(blob: Path): Header | undefined {
    return headerIn(this.#engine.read(blob).entries);
  }

  #descriptionAt(key: string): FileDescription | undefined {
    return descriptionIn(registerValue(this.#shownAt(key), Date.now()));
  }

  #versionsAt(key: string): FileDescription[] {
    return versionsIn(this.#shownAt(key));
  }

  /** Leaves out the descriptions that have gone with their row. */
  #shownAt(key: string): readonly Entry[] {
    const path = descriptionPath(key);
    const { entries } = this.#engine.read(path);
    return this.#engine.marks.coverAt(path)?.show(path, entries) ?? entries;
  }

  #isListed(key: string, file: string): boolean {
    return this.#versionsAt(key).some((version) => version.file === file);
  }

  #has(path: Path): boolean {
    return this.#engine.read(path).entries.some(({ kind }) => kind === 'live');
  }

  #bytesAt(path: Path): Uint8Array | undefined {
    return registerValue(this.#engine.read(path).entries, 0) as Uint8Array | undefined;
  }
}

const unavailable = (text: string): HearsayError => new HearsayError('FileUnavailable', text);
const invalid = (text: string): HearsayError => new HearsayError('InvalidRequest', text);
