/**
 * What the HTTP API finds behind `hostOf(store)`. It is below the store and must not import it, so this
 * file declares the parts that it uses. The compiler checks each store against them where it is passed as an `ApiStore`.
 */
import type { Edit } from '../../../crdts/engine/engine.ts';
import type { Host, StockManager } from '../../../crdts/handles/host.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Level } from '../../core/quorum/levels.ts';
import type { FileTransfer } from '../../runtime/backup/file-transfer.ts';
import type { StoredFiles } from '../../runtime/files/stored-contents.ts';
import type { Scope } from '../../runtime/node/scope.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { ApiIndexes } from './api-indexes.ts';
import type { Catalog } from '../../core/schema/catalog.ts';

/** The result of a write. Resolves when the write is durable, with its dots and the members that acknowledged it. */
export interface Writes extends PromiseLike<Written> {
  /** For a large, slow removal: resolves once the removal is certain to complete. */
  readonly noted?: (() => Promise<void>) | undefined;
}

export interface Written {
  readonly dots: readonly string[];
  readonly acknowledged: readonly string[];
  /** Whether members that are not holders of the space counted towards the quorum. */
  readonly isSloppy?: boolean | undefined;
  /** Returns only the last `count` dots. A large removal can have a million. */
  readonly latest?: (count: number) => readonly string[];
}

/** Validated write options. */
export interface ResolvedWriteOptions {
  readonly w?: Level | undefined;
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly operationId?: string | undefined;
  readonly scope?: Scope | undefined;
  readonly sloppy?: boolean | undefined;
  /** The prefixes under which the write skipped what was already stored (relied-on.ts). */
  readonly reliesOn?: readonly Path[] | undefined;
}

/** A part of `SpaceContext`. */
interface ApiContext {
  readonly features: { readonly files?: { readonly transfer?: FileTransfer | undefined } | undefined };
  readonly indexes: ApiIndexes | undefined;
  readonly trash: { readonly catalog: Catalog } | undefined;
  drafted(): readonly Edit[];
  readonly observed: { readonly interests?: readonly string[] | null } | undefined;
}

/** The host of a store or space, which may be read-only. */
export interface ApiHost extends Host<Writes> {
  readonly context?: ApiContext | undefined;
  /** A read-only store has this in place of a context. */
  readonly storedFiles?: StoredFiles | undefined;
}

/** The host of a running store or space. Each write may have its own options. */
export interface RunningHost extends ApiHost {
  check: NonNullable<Host<Write>['check']>;
  write(edits: readonly Edit[], writeOptions?: ResolvedWriteOptions): Write;
  removeUnder(prefix: Path, writeOptions?: ResolvedWriteOptions): Write;
}

interface StockTurns {
  /** Runs `work` once this member has caught up with the connected ones, and none of them runs such work. */
  inTurn?<Result>(work: () => Promise<Result>, signal: AbortSignal): Promise<Result>;
}

/** The host of a view from `ApiStore.with`, and of its places. */
export interface BatchingHost extends Host<Writes> {
  readonly stocks?: (StockManager & StockTurns) | undefined;
  write(edits: readonly Edit[], writeOptions?: ResolvedWriteOptions): Writes;
  readonly context?: ApiContext | undefined;
  /** Writes one batch. Its quorum also covers the stored data under `reliesOn`, which `compose` may still add to. */
  batch(compose: () => unknown, options?: Pick<ResolvedWriteOptions, 'reliesOn'>): Writes;
  /** Inside a batch: throws `WriteRefused` if the write rules refuse its edits so far. */
  askRules(): void;
}
