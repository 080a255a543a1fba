/**
 * The host of a view, or of one handle of a shared space. Both differ from the space's own host only in data: a view has
 * write options, and a handle can be closed. A view of a handle has both, so it too is one step from the space.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Lists } from '../../../../crdts/lists/list-counts.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { SharedSpace } from '../../access/contract.ts';
import type { ResolvedWriteOptions } from '../../types/hosts.ts';
import { positions } from '../../writes/positions.ts';
import type { SpaceContext } from './context.ts';
import type { WritingHost } from './store-host.ts';
import { withShares } from './taking.ts';
import { deleteRowAt } from './row-keys.ts';
import { digestOfDelete } from '../../writes/write-digest.ts';

export interface HandleState {
  readonly isClosed: boolean;
  /** Throws if the handle is closed, or its copy of the space has ended. */
  checkOpen(): void;
  /** See `SpaceAccess`. */
  readonly checkReadable: (() => void) | undefined;
}

export class ScopedHost implements WritingHost {
  readonly positions = positions;
  readonly context: SpaceContext | undefined;
  readonly shared: SharedSpace;
  readonly #space: WritingHost;
  readonly #handle: HandleState | undefined;
  readonly #writeOptions: ResolvedWriteOptions | undefined;

  constructor(
    host: WritingHost,
    scope: { readonly handle?: HandleState; readonly writeOptions?: ResolvedWriteOptions },
  ) {
    const isScoped = host instanceof ScopedHost;
    this.#space = isScoped ? host.#space : host;
    this.#handle = scope.handle ?? (isScoped ? host.#handle : undefined);
    this.#writeOptions = scope.writeOptions;
    this.context = host.context;
    this.shared = host.shared;
  }

  get isClosed(): boolean {
    return this.#handle?.isClosed === true;
  }

  get operationId(): string | undefined {
    return this.#writeOptions?.operationId;
  }

  get checkReadable(): (() => void) | undefined {
    return this.#handle?.checkReadable;
  }

  get #open(): WritingHost {
    this.#handle?.checkOpen();
    return this.#space;
  }

  get #readable(): WritingHost {
    const space = this.#open;
    this.checkReadable?.();
    return space;
  }

  get revision(): object | undefined {
    return this.isClosed ? undefined : this.#space.revision;
  }

  get lists(): Lists | undefined {
    return this.#readable.lists;
  }

  get stocks(): WritingHost['stocks'] {
    return this.#readable.stocks;
  }

  entries(path: Path): readonly Entry[] {
    return this.#readable.entries(path);
  }

  scan(start: Path, end: Path, reverse?: boolean, maySkip?: boolean): Iterable<readonly [Path, readonly Entry[]]> {
    return this.#readable.scan(start, end, reverse, maySkip);
  }

  nowMs(): number {
    return this.#space.nowMs();
  }

  check(...values: Parameters<WritingHost['check']>): void {
    this.#space.check(...values);
  }

  taking(attempt: () => unknown): Write {
    return withShares(this, this.#writeOptions, attempt as () => Write);
  }

  write(edits: readonly Edit[], writeOptions?: ResolvedWriteOptions): Write {
    return this.#open.write(edits, this.#merged(writeOptions));
  }

  deleteRow(prefix: Path): Write | undefined {
    return deleteRowAt(this, prefix);
  }

  removeUnder(prefix: Path, writeOptions?: ResolvedWriteOptions): Write {
    const options = this.#merged(writeOptions);
    if (options?.operationId === undefined) return this.#readable.removeUnder(prefix, options);
    const request = options.scope?.request ?? digestOfDelete(prefix);
    return this.#readable.removeUnder(prefix, { ...options, scope: { ...options.scope, request } });
  }

  batch(compose: () => unknown, writeOptions?: ResolvedWriteOptions): Write {
    return this.#open.batch(compose, this.#merged(writeOptions));
  }

  /** See `BatchingHost`. */
  askRules(): void {
    this.#space.askRules?.(this.#writeOptions ?? {});
  }

  #merged(given: ResolvedWriteOptions | undefined): ResolvedWriteOptions | undefined {
    return given && this.#writeOptions ? { ...this.#writeOptions, ...given } : (given ?? this.#writeOptions);
  }
}
