/** One space on one device in `testApp`: the user's work in it, and the app's state while it is open. */
import { parsePath } from '../../../crdts/path.ts';
import { refusedWrites } from '../../app/accounts/refused.ts';
import { withheldWrites } from '../../app/accounts/withheld.ts';
import { collection } from '../../app/collections/collection.ts';
import { sourceOf } from '../../app/live/source.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import type { Disk } from './disk.ts';
import { violation } from './laws.ts';
import { type Batch, describe } from './ledger.ts';
import type { AppDevice, AppVersion, Collections, Definitions } from './options.ts';
import type { TestedSpace } from './tested-space.ts';
import { UndoCheck } from './undo.ts';
import { dataOf, nameOf } from './values.ts';
import { Work } from './work.ts';

export interface CopyParts {
  readonly space: TestedSpace;
  /** The user, as messages name them. */
  readonly who: string;
  /** Undefined while the space is not on the device. */
  readonly disk: () => Disk | undefined;
  readonly note: (text: string | null, counted?: string) => void;
}

export interface Opened {
  readonly data: Store | Space;
  readonly undo: UndoCheck | undefined;
  /** What actions get. It is set when `start` has finished. */
  context?: AppDevice;
}

export const collectionsOf = (store: Store | Space, { collections }: AppVersion): Collections<Definitions> =>
  Object.fromEntries(Object.entries(collections).map(([name, definition]) => [name, collection(store, definition)]));

export class Copy {
  readonly space: TestedSpace;
  readonly work: Work;
  readonly undoChecks: UndoCheck[] = [];
  /** Undefined while the app does not have the space open. */
  opened: Opened | undefined;
  readonly #parts: CopyParts;
  /** Its batches, oldest first, each with its commit. */
  readonly #commits = new Map<Batch, { readonly disk: Disk; readonly number: number }>();
  /** The batches that the store has reported as durable. */
  readonly #acknowledged = new Set<Batch>();
  /** A space may stay loaded between two handles. */
  readonly #followed = new WeakSet<object>();

  constructor(parts: CopyParts) {
    this.#parts = parts;
    this.space = parts.space;
    this.work = new Work(parts.who, parts.space.verdicts);
  }

  get batches(): Batch[] {
    return [...this.#commits.keys()];
  }

  readonly #isDurable = (batch: Batch): boolean => {
    const commit = this.#commits.get(batch);
    return commit?.disk.isDurable(commit.number) === true;
  };

  /** Records what the app writes through `data`, and what is handed back. */
  open(data: Store | Space, hasUndo: boolean): Opened {
    const undo = hasUndo ? new UndoCheck(data, this.space.ledger) : undefined;
    if (undo !== undefined) this.undoChecks.push(undo);
    if (!this.#followed.has(sourceOf(data))) this.#follow(data);
    for (const list of [refusedWrites(data), withheldWrites(data)]) list.subscribe(() => this.collect());
    return (this.opened = { data, undo });
  }

  #follow(data: Store | Space): void {
    const { space, who, note } = this.#parts;
    this.#followed.add(sourceOf(data));
    space.ledger.follow(data, who + space.where, (batch, write) => {
      const disk = this.#parts.disk() as Disk;
      note(`${batch.name}: ${describe(batch)}`, 'batches written');
      this.#commits.set(batch, { disk, number: disk.nextCommit });
      if (batch.isRecorded) this.work.add(batch);
      this.opened?.undo?.written(batch);
      void write.then(
        () => this.#acknowledged.add(batch),
        () => {},
      );
    });
  }

  collect(): void {
    if (this.opened !== undefined) this.work.collect(this.opened.data);
  }

  /** Call when the process has ended. The batches that were not durable are gone. */
  ended(): void {
    for (const batch of this.batches.filter((each) => !this.#isDurable(each))) {
      if (this.#acknowledged.has(batch))
        throw violation(5, `The store acknowledged ${batch.name}, but it was not on the disk.`);
      this.#parts.note(`${batch.name} was not on the disk yet`, 'batches lost in a crash');
      this.#commits.delete(batch);
      this.space.ledger.erase(batch);
      this.work.erase(batch);
    }
  }

  /** Law 5. Call when the store says that it has nothing more to send. */
  checkSaved(): void {
    this.work.checkSaved(this.#isDurable);
  }

  /** Law 5. Call when the store says that members have everything, including what is not durable yet. */
  checkAllSaved(): void {
    this.work.checkSaved(() => true);
  }

  /** Describes a record outside `prefixes` that the app or the disk still has. */
  forbidden(prefixes: readonly string[]): string | undefined {
    const shown = this.opened === undefined ? [] : dataOf(this.opened.data).keys();
    const path = [...shown, ...(this.#parts.disk()?.paths() ?? [])].find(
      (each) => !prefixes.some((prefix) => parsePath(each).key.startsWith(prefix)),
    );
    return path && nameOf(path) + this.space.where;
  }
}
