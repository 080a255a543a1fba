/**
 * Tells a member's purger the retentions of its schema (src/core/replica/trash/purger.ts), and decides when to look through
 * the trash of 0.6.0. old-trash.ts does that, and is loaded only once the space has such a row. It also deletes the rows of
 * that schema for `store.delete`.
 */
import { Catalog } from '../../../core/schema/catalog.ts';
import { RETENTION_MS } from '../../../core/schema/deleting.ts';
import type { KnownCollection } from '../../../core/schema/description.ts';
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { TrashFeature } from './feature.ts';
import type { convertOldTrash } from './old-trash.ts';
import type { SpaceAccess } from '../../access/contract.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { editsOfRowDelete, writeSlices } from '../../rows/cascade.ts';

/** How often the schema is compared with the last one, and the old trash is looked through. Each look reads all its notes. */
const POLL_MS = { schema: 10_000, oldTrash: 60_000 } as const;

/** Members that are on at different times delay a purge by days, which is no fault. */
const UNHEARD_MS_MAX = 7 * 86_400_000;

/** Whether a purge that waits is worth a warning: a member has not been heard for long. */
export const isHolderMissed = ({ replica }: LocalSpace): boolean =>
  Date.now() - (replica.horizon?.heardMs ?? 0) > UNHEARD_MS_MAX;

export interface TrashParts {
  readonly loadOldTrash: () => Promise<typeof convertOldTrash>;
  /** Returns the collections of the member's rules, and the published ones. It is the same array until they change. */
  readonly known: () => readonly KnownCollection[];
  /** The loaded spaces. */
  readonly spaces: Set<LocalSpace>;
}

/** Call for each space of a member. */
export function attachTrash(space: LocalSpace, parts: TrashParts): void {
  space.attach((space.context.trash = new Trash(space, parts)));
}

class Trash implements TrashFeature {
  readonly #space: LocalSpace;
  readonly #parts: TrashParts;
  /** The collections that this member's program uses, by name. */
  readonly #used = new Map<string, KnownCollection>();
  #cached: { readonly known: readonly KnownCollection[]; readonly catalog: Catalog } | undefined;
  #schemaTimer: Timer | undefined;
  #oldTrashTimer: Timer | undefined;
  #markCount = 0;
  #isFresh = false;
  #isConverting = false;
  #isClosed = false;

  constructor(space: LocalSpace, parts: TrashParts) {
    this.#space = space;
    this.#parts = parts;
    parts.spaces.add(space);
    space.replica.purger!.retentionOf = (key) => {
      this.#schemaTimer ??= idle(setInterval(() => this.#lookAtSchema(), POLL_MS.schema));
      const collection = this.catalog.collectionAt(key);
      return collection && (collection.trash?.retentionMs ?? RETENTION_MS);
    };
    space.replica.purger!.lacksRowRules = (key) => this.catalog.collectionAt(key)?.hasRowRules === false;
    this.#scheduleConversion(0);
  }

  get catalog(): Catalog {
    const known = this.#parts.known();
    if (this.#cached?.known !== known) {
      if (this.#cached !== undefined) this.#space.replica.purger!.revisitAll();
      this.#cached = { known, catalog: new Catalog([...known, ...this.#used.values()], this.#space.replica.spaceName) };
    }
    return this.#cached.catalog;
  }

  #lookAtSchema(): void {
    try {
      void this.catalog;
    } catch {
      // The store has failed, or a record is corrupt. It reports that itself.
    }
  }

  use(collection: KnownCollection): void {
    this.#used.set(collection.description.name, collection);
    this.#cached = undefined;
    if (this.#schemaTimer !== undefined) this.#space.replica.purger!.revisitAll();
    this.#scheduleConversion(0);
  }

  /** `catalog` reads the published schema. Once per run of synchronous code is enough, and keeps plain deletes fast. */
  knowsRow(key: string): boolean {
    const catalog = (this.#isFresh ? this.#cached?.catalog : undefined) ?? this.catalog;
    if (!this.#isFresh) queueMicrotask(() => (this.#isFresh = false));
    this.#isFresh = true;
    return catalog.collectionAt(key) !== undefined;
  }

  deleteRow(host: SpaceAccess, key: string): Write | undefined {
    const { catalog } = this;
    if (catalog.collectionAt(key) === undefined) return undefined;
    const scope = { host: this.#space.host, catalogs: [catalog], mayWrite: () => true, isBlocking: true };
    return writeSlices(host, editsOfRowDelete(scope, key));
  }

  pathsChanged(): void {
    const { markCount } = this.#space.replica.trashNotes!;
    if (markCount !== this.#markCount) this.#scheduleConversion(0);
  }

  close(): undefined {
    this.#isClosed = true;
    clearInterval(this.#schemaTimer);
    clearTimeout(this.#oldTrashTimer);
    this.#parts.spaces.delete(this.#space);
  }

  #scheduleConversion(delayMs: number): void {
    if (this.#isClosed || this.#isConverting) return;
    const notes = this.#space.replica.trashNotes!;
    this.#markCount = notes.markCount;
    clearTimeout(this.#oldTrashTimer);
    if (notes.page('', 1).length > 0) this.#oldTrashTimer = idle(setTimeout(() => void this.#convert(), delayMs));
  }

  async #convert(): Promise<void> {
    const space = this.#space;
    this.#isConverting = true;
    try {
      await (await this.#parts.loadOldTrash())(space, this.catalog);
    } catch (cause) {
      if (this.#isClosed || space.isOver || space.node.failure !== undefined) return;
      space.config.logger.warn({ cause }, 'cannot convert the trash of 0.6.0; retrying');
    }
    this.#isConverting = false;
    this.#scheduleConversion(this.#markCount === space.replica.trashNotes!.markCount ? POLL_MS.oldTrash : 1_000);
  }
}
