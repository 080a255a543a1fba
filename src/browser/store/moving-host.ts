/**
 * The object through which a page's handles read and write. It forwards every call to wherever the store is open at the
 * moment: this tab or another one (tab-coordinator.ts).
 */
import type { RowRecords } from '../../../crdts/rows/row-access.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import type { Lists } from '../../../crdts/lists/list-counts.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { checkHandleOptions } from '../../platform/system/checks.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { ResolvedWriteOptions } from '../../api/types/hosts.ts';
import type { WritingHost } from '../../api/store/space/store-host.ts';
import type { SpaceContext } from '../../api/store/space/context.ts';
import { positions } from '../../api/writes/positions.ts';
import { type SpaceStocks, withShares } from '../../api/store/space/taking.ts';
import type { SharedSpace } from '../../api/access/contract.ts';
import { SharedContext } from '../../api/store/space/shared-space.ts';
import { deleteRowAt } from '../../api/store/space/row-keys.ts';

/** Where a tab's writes go: into the store here (own-writes.ts), or to the leader (following.ts). */
export interface TabWriter extends Pick<WritingHost, 'write' | 'removeUnder' | 'batch'> {
  /** What the tab reads meanwhile. */
  readonly records: Pick<WritingHost, 'entries' | 'scan' | 'rowAt' | 'pageOfRows' | 'revision' | 'lists' | 'unapplied'>;
}

export class MovingHost implements WritingHost {
  readonly context: SpaceContext;
  readonly shared: SharedSpace;
  current: TabWriter | undefined;
  stocks: SpaceStocks | undefined;
  /** If true, writes throw `StorageClosed`. */
  isClosed = false;
  /** Called before each write. */
  onWrite = (): void => {};
  /** See `Write.limit`. */
  limit: Write['limit'];
  readonly #guards: (() => void)[] = [];
  /** Above 0 while a batch is being composed. */
  batchDepth = 0;

  constructor(context: SpaceContext) {
    this.context = context;
    this.shared = new SharedContext(context);
  }

  /** See `Node.addGuard`. */
  addGuard(guard: () => void): void {
    this.#guards.push(guard);
  }

  get #writing(): TabWriter {
    if (this.isClosed) throw storeClosed();
    for (const guard of this.#guards) guard();
    this.onWrite();
    return this.#writer;
  }

  get #reading(): TabWriter['records'] | undefined {
    return this.context.isDestroyed ? undefined : this.#writer.records;
  }

  get #writer(): TabWriter {
    if (this.current === undefined) throw storeClosed();
    return this.current;
  }

  entries(path: Path): readonly Entry[] {
    return this.#reading?.entries(path) ?? [];
  }

  scan(start: Path, end: Path, reverse?: boolean, maySkip?: boolean): Iterable<readonly [Path, readonly Entry[]]> {
    return this.#reading?.scan(start, end, reverse, maySkip) ?? [];
  }

  rowAt(map: Path): RowRecords | undefined {
    return this.#reading?.rowAt?.(map);
  }

  pageOfRows(start: Path, end: Path): RowRecords[] | undefined {
    return this.#reading?.pageOfRows?.(start, end);
  }

  get revision(): object | undefined {
    return this.current?.records.revision;
  }

  get unapplied(): readonly Edit[] | undefined {
    return this.current?.records.unapplied;
  }

  get lists(): Lists | undefined {
    return this.#reading?.lists;
  }

  nowMs(): number {
    return Date.now();
  }

  readonly check = checkHandleOptions;
  readonly positions = positions;

  taking(attempt: () => unknown): Write {
    return withShares(this, undefined, attempt as () => Write);
  }

  write(edits: readonly Edit[], writeOptions?: ResolvedWriteOptions): Write {
    return this.context.aroundWrite(edits, () => this.#limited(this.#writing.write(edits, writeOptions)));
  }

  deleteRow(prefix: Path): Write | undefined {
    return deleteRowAt(this, prefix);
  }

  removeUnder(prefix: Path, writeOptions?: ResolvedWriteOptions): Write {
    return this.context.aroundWrite(prefix, () => this.#limited(this.#writing.removeUnder(prefix, writeOptions)));
  }

  batch(compose: () => unknown, writeOptions?: ResolvedWriteOptions): Write {
    const counted = (): unknown => {
      this.batchDepth++;
      try {
        return compose();
      } finally {
        this.batchDepth--;
      }
    };
    return this.context.aroundWrite(null, () => this.#limited(this.#writing.batch(counted, writeOptions)));
  }

  #limited(write: Write): Write {
    write.limit = this.limit;
    return write;
  }
}
