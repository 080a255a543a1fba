/** The entries of the ledger (ledger.ts): a batch, its writes, and the marks and moves among those. */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Mark, MarkKind } from '../../../crdts/deletes/mark.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import type { Spans } from '../../../crdts/types/counter-undo.ts';
import { currentProcess, type Process } from './scheduler.ts';

/** What one batch did to one record. */
export interface Write {
  readonly batch: Batch;
  readonly path: Path;
  readonly key: string;
  readonly fields: readonly string[];
  /** Its last event. For a follower tab, it is a placeholder until a leader has applied the batch. */
  entry: Entry;
  /** For a counter: the additions that an undo restores or takes back. */
  undos: readonly Spans[];
  /** The earlier writes of the record that it replaces: those that the device had seen, and that no delete hid there. */
  readonly seen: ReadonlySet<Write>;
  /** For the register of a key's marks: the ones that it adds, and that it removes. */
  readonly isMark: boolean;
  marks: readonly Marking[];
  unmarks: readonly Marking[];
  /** What the record read as on the device, before and after the batch. Both are texts of `shown` (values.ts). */
  readonly before: string;
  readonly after: string;
  /** For a record of a list: the result of `ListItems.describe`. */
  readonly item: string | undefined;
  /** For a counter: whether it was reset, and what was added after that. */
  readonly isReset: boolean;
  amount: bigint;
  /** A member has put it to the rules. */
  isValidated: boolean;
  /** A member has stored it, or has refused it. Both are true if two members have disagreed. */
  isStored: boolean;
  isRefused: boolean;
}

/** A mark that a write has added. */
export interface Marking extends Pick<Mark, 'id' | 'parent' | 'retentionMs'> {
  readonly write: Write;
  readonly kind: MarkKind;
  readonly hides: ReadonlySet<Write>;
  /** For a child: the writes of its reference to the parent that were shown. */
  readonly references: readonly Write[] | undefined;
}

/**
 * A *move* changes the parent of a row. A delete may be refused together with an earlier move on its device (moves.ts):
 *
 * 1. Offline, Ann moves a task from project A to B, and then deletes A.
 * 2. A member refuses the move, so the task is in A again.
 * 3. The member refuses the delete too. Otherwise the task would be lost with A, which Ann never meant.
 */
export interface Move {
  readonly write: Write;
  /** The former parent is a row that the delete removes, or lies below one. */
  readonly isOut: boolean;
  /** The device has not moved the row again. */
  readonly isLast: boolean;
  /** The deleting tab knows which parent the row has left. */
  readonly isKnown: boolean;
}

export class Batch {
  readonly number: number;
  /** The name of the device or member, as reports show it. */
  readonly author: string;
  /** The device's clock after the write. */
  readonly clock: Clock;
  /**
   * Whether an undo history would record it. False for an undo, for a purge, and for what the library writes by itself,
   * such as the removal of a deleted row's leftovers.
   */
  readonly isRecorded: boolean;
  /** The app has called `purge` or `purgeMany`, or a member's purger has written it. */
  isPurge = false;
  /** The store or loaded space through which the app has written it. Loading a space again gives another. */
  source: object | undefined;
  /** The process that has made it. */
  readonly tab = currentProcess() as Process;
  /** The writes as the tab that made the batch saw them. */
  readonly intended: Write[] = [];
  /**
   * Those of `intended` that have made an event. It is the same array until `bind` finds out otherwise:
   *
   * 1. A follower tab removes a tag, while the leader tab removes it too.
   * 2. The leader then applies the follower's batch, and finds nothing left to remove.
   * 3. That write is in `intended`, but not here.
   */
  writes: Write[] = this.intended;
  /** False while it waits for a leader tab to give it its dots. */
  isApplied = true;
  /** It was lost in a crash, was rejected by the leader tab, or changed nothing there. */
  isErased = false;
  /** Its place in the order in which batches first got a validation result. */
  resultNumber: number | undefined;
  /** The wall clock time of that validation result. */
  resultMs: number | undefined;
  /** The rules have refused it. False if it was refused only with an earlier batch, or for a lost right. */
  isAgainstRules = false;
  /** If it deletes rows: the moves that it may depend on. */
  readonly moves: Move[] = [];
  /** For a delete: its device's last moves of the children that go with the row. */
  readonly movesOfErased: Write[] = [];
  /** The clock of the first member that refused it, including the compensating writes. */
  compensation: Clock | undefined;

  constructor(number: number, author: string, clock: Clock, isRecorded: boolean) {
    this.number = number;
    this.author = author;
    this.clock = clock;
    this.isRecorded = isRecorded;
  }

  get isStored(): boolean {
    return this.writes.some((write) => write.isStored);
  }

  get isRefused(): boolean {
    return this.writes.some((write) => write.isRefused);
  }

  get isAccepted(): boolean {
    return this.isStored && !this.isRefused;
  }

  get name(): string {
    return `batch ${this.number} of ${this.author}`;
  }
}
