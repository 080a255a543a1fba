/**
 * Brings files into and out of one space of a member, for the HTTP API, exports, imports and moves. It stores contents
 * with the same requests as a leaf (src/core/protocol/files.ts), so a file appears whole or not at all. A key
 * *describes* a file if its register holds that file's description. A *loser* is a file among the register's losing
 * concurrent values. The sweeper (src/runtime/files/sweeper.ts) frees the contents that no key describes.
 */
import { randomBytes } from 'node:crypto';
import { tmpdir } from 'node:os';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { userOf } from '../../core/cluster/fair-share.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import {
  type ContentsId,
  chunkCountOf,
  type FileDescription,
  REPLACES_MAX,
  REQUESTS_MAX,
} from '../../core/protocol/files.ts';
import type { Level } from '../../core/quorum/levels.ts';
import type { FileContents } from '../files/contents.ts';
import { descriptionPath, hashOf } from '../files/records.ts';
import { spool } from '../files/spool.ts';
import {
  type Contents,
  descriptionAt,
  type RecordReader,
  readerOf,
  type StoredFiles,
  storedContents,
  storedFiles,
  versionAt,
} from '../files/stored-contents.ts';
import { versionsIn } from '../files/versions.ts';
import type { Node } from '../node/node.ts';
import type { ReplicatedOptions, Replication } from '../node/write.ts';
import type { Config } from '../options/options.ts';
import type { FileExporter } from './export.ts';
import { contentItems, importWithFiles } from './file-items.ts';
import type { ExportedItem } from '../../core/replica/data/exported-item.ts';
import type { ImportResult } from '../../core/replica/data/import-items.ts';
import { isFileItem } from '../../core/replica/data/exported-item.ts';
import { type MoveOptions, type MoveStep, moveStep } from '../moves/move.ts';

/** Imports items that may include files. `write` calls `importItems` in a batch. */
type FileImporter = (
  items: readonly ExportedItem[],
  write: (items: readonly ExportedItem[]) => Promise<ImportResult>,
) => Promise<ImportResult>;

interface SendOptions {
  /** The token whose rules and quota apply, or null for a client without one. Undefined for the member's own program. */
  readonly asker?: Grant | null | undefined;
  readonly signal?: AbortSignal | undefined;
}

export class FileTransfer {
  readonly node: Node;
  readonly ask: FileContents['ask'];
  readonly records: RecordReader;
  /** The store's default for writes. */
  readonly w: Level | undefined;
  readonly exporter: FileExporter = contentItems;
  readonly import: FileImporter = async (items, write) => {
    const result = await importWithFiles(this, items, write);
    // The batch has waited only for its own writes.
    if (this.w !== undefined && items.some(isFileItem)) await this.replicated({ copies: this.w });
    return result;
  };
  readonly #dir: string | null;

  constructor(node: Node, ask: FileContents['ask'], { dir, consistency }: Pick<Config, 'dir' | 'consistency'>) {
    this.node = node;
    this.ask = ask;
    this.w = consistency.w;
    this.records = readerOf(node.subject().engine);
    this.#dir = dir;
  }

  get stored(): StoredFiles {
    return storedFiles(this.records);
  }

  /** Runs one step of a move from this space into another. See move.ts. */
  moveTo(target: FileTransfer, options: MoveOptions): Promise<MoveStep> {
    return moveStep(this, target, options);
  }

  /** Stores a new file. Throws like `spool` and `FileContents.ask`, or the signal's reason. No file is stored then. */
  async put(
    key: string,
    labels: Pick<FileDescription, 'name' | 'type'>,
    source: AsyncIterable<Uint8Array>,
    options: SendOptions,
  ): Promise<FileDescription> {
    const { asker, signal } = options;
    // This also refuses an invalid key before the contents are sent.
    const replaces = versionsIn(this.records.entries(descriptionPath(key)))
      .map(({ file }) => file)
      .slice(0, REPLACES_MAX);
    return spool(source, { dir: this.#dir ?? tmpdir(), user: userOf(asker) }, async (contents) => {
      const [file, hash] = [randomBytes(16).toString('hex'), hashOf(contents.hashes).toString('hex')];
      const draft = { file, ...labels, size: contents.size, hash, storedMs: Date.now() };
      const id = idOf(key, draft);
      try {
        await this.send(key, this.#later(key, draft), contents, options);
        signal?.throwIfAborted();
        const description = this.#later(key, draft);
        await this.ask({ ...id, type: 'commit', description, replaces }, undefined, asker);
        return description;
      } catch (error) {
        // If this fails too, the sweeper frees the chunks.
        await this.ask({ ...id, type: 'cancel', deletes: [] }).catch(() => {});
        throw error;
      }
    });
  }

  /** Stores the contents without describing them. Skips the chunks that an earlier attempt has stored. */
  async send(key: string, description: FileDescription, contents: Contents, options: SendOptions): Promise<void> {
    const id = idOf(key, description);
    const { count = 0 } = await this.ask({ ...id, type: 'begin', description }, contents.hashes, options.asker);
    const writes: Promise<unknown>[] = [];
    try {
      for (let index = count; index < chunkCountOf(description.size); index++) {
        options.signal?.throwIfAborted();
        const write = this.ask({ ...id, type: 'write', index }, await contents.chunk(index));
        write.catch(() => {});
        if (writes.push(write) === REQUESTS_MAX) await writes.shift();
      }
      await Promise.all(writes);
    } finally {
      await Promise.allSettled(writes);
    }
  }

  /** Whether the key describes this file, and its contents are here. */
  has(key: string, description: FileDescription): boolean {
    const current = descriptionAt(this.records, key);
    if (current?.file !== description.file || current.hash !== description.hash) return false;
    return storedContents(this.records, key, description) !== undefined;
  }

  /**
   * Makes the key describe a file from elsewhere, whatever it holds now. The contents must have been sent, or be left from
   * before a delete. Returns false if they are not here. The `storedMs` that it writes may be later than the given one.
   */
  async describe(key: string, description: FileDescription): Promise<boolean> {
    const id = idOf(key, description);
    if (this.has(key, description)) return true;
    try {
      await this.ask({ ...id, type: 'commit', description: this.#later(key, description) });
      return this.has(key, description) || (await this.#restore(id, description));
    } catch (error) {
      if (hasCode(error, ['FileUnavailable', 'InvalidRequest'])) return this.#restore(id, description);
      throw error;
    }
  }

  /** Like `describe`, but lists the file as a conflict of what the key holds. */
  async addLoser(key: string, description: FileDescription, expires = 0): Promise<boolean> {
    const isListed = versionAt(this.records, key, description.file) !== undefined;
    if (isListed && storedContents(this.records, key, description) !== undefined) return true;
    try {
      await this.ask({ ...idOf(key, description), type: 'addLoser', description, expires });
      return true;
    } catch (error) {
      if (hasCode(error, ['FileUnavailable', 'InvalidRequest'])) return false;
      throw error;
    }
  }

  /** A repeated `commit` of a blob writes nothing. So contents that are left from before a delete need a `restore`. */
  async #restore(id: ContentsId, description: FileDescription): Promise<boolean> {
    if (storedContents(this.records, id.key, description) === undefined) return false;
    const storedMs = Math.max(Date.now(), description.storedMs + 1);
    await this.ask({ ...id, type: 'restore', description: this.#later(id.key, { ...description, storedMs }) });
    return this.has(id.key, description);
  }

  /** An upload that is older than the key's file would lose. */
  #later(key: string, description: FileDescription): FileDescription {
    const currentMs = descriptionAt(this.records, key)?.storedMs ?? -1;
    return { ...description, storedMs: Math.max(description.storedMs, Math.min(currentMs + 1, MS_MAX)) };
  }

  /** Resolves when `copies` members durably have this one's clock, and `dots`, which it may lack. Throws `QuorumNotReached`. */
  async replicated(options: ReplicatedOptions, dots: readonly Dot[] = []): Promise<Replication> {
    const clock = this.node.subject().engine.clock.clone();
    for (const { actor, n } of dots) clock.add(actor, n);
    await this.node.flush();
    return this.node.quorum.replicate(clock, options);
  }
}

const MS_MAX = Number.MAX_SAFE_INTEGER;

const idOf = (key: string, { file, hash }: FileDescription): ContentsId => ({ key, file, hash });
