/**
 * A member's voting state: its id, its promise, and the newest table it has accepted.
 *
 * The state changes in memory at once, and each change appends a record for the disk. Nothing that depends on a change
 * may leave the member before its record is durable: see `afterSync`. When the records have outgrown the table, the next
 * one is a copy of the whole state and replaces them.
 *
 * Every member has a voter, but it writes nothing until its first promise. Whether its vote counts depends on the table.
 *
 * A *promise* is the ballot below which it accepts nothing. terms.ts defines ballots, stamps and heads, and
 * docs/internals/AGREEMENT.md describes steps.
 */
import { assert } from '../../../crdts/errors/assert.ts';
import { refuseUnless } from '../../../crdts/encoding/bytes.ts';
import { readTableChanges, writeTableChanges } from '../protocol/agreement-codec.ts';
import { CHANGES_MAX, TABLE_BYTES_MAX } from '../protocol/agreement.ts';
import type { RowChange, TableChanges } from '../protocol/agreement.ts';
import { hex } from '../protocol/terms.ts';
import type { AgreementEffect, MachineOptions } from './contract.ts';
import * as messages from './messages.ts';
import { Table } from './table.ts';
import { ballotOf, compareBallots, compareStamps, NO_BALLOT, NO_STAMP } from './terms.ts';
import type { Ballot, Head, Stamp, VoterName } from './terms.ts';
import { decode, encode, id, union } from './wire.ts';
import type { Codec } from './wire.ts';

/** A `start` record comes first, and only there. */
type VoterRecord =
  | { readonly type: 'start'; readonly id: string }
  | { readonly type: 'promise'; readonly ballot: Ballot }
  | { readonly type: 'steps'; readonly head: Head; readonly steps: readonly Uint8Array[] };

/**
 * This is the stored format of the voting state. The order of the cases and of their fields must not change (wire.ts).
 */
const record = union<VoterRecord>({
  start: { id },
  promise: { ballot: messages.ballot },
  steps: { head: messages.head, steps: messages.steps },
});

/** The bytes of one `persist`. */
const records: Codec<readonly VoterRecord[]> = {
  write: (writer, values) => values.forEach((value) => record.write(writer, value)),
  read(reader) {
    const values: VoterRecord[] = [];
    while (!reader.done) values.push(record.read(reader));
    return values;
  },
};

const tableChanges: Codec<TableChanges> = { write: writeTableChanges, read: readTableChanges };

/** A step that led to the current table. */
interface Step {
  /** Null if it arrived in the middle of a batch, which names only the first stamp. */
  readonly base: Stamp | null;
  readonly from: number;
  readonly bytes: Uint8Array;
  readonly rows: readonly RowChange[];
}

export class Voter {
  name: VoterName;
  promised = NO_BALLOT;
  head: Head | null = null;
  table: Table;
  /** The `persist` effects that have not been taken. */
  readonly writes: AgreementEffect[] = [];

  readonly #options: MachineOptions;
  /** Bounds the steps in memory, and is the least size of the records on disk before they are replaced. */
  readonly #slackBytes: number;
  #recent: Step[] = [];
  #recentBytes = 0;
  /** The encoded table, until the next step. A bootstrap needs it for the disk and for every member. */
  #whole: Uint8Array | null = null;
  /** The bytes on disk after the last whole copy. Infinity if the next write must be one. */
  #appendedBytes = Infinity;
  #written = 0;
  #synced = 0;
  /** The sizes of the writes after `#synced`. */
  readonly #unsynced: number[] = [];
  #held: { readonly number: number; readonly action: () => void }[] = [];

  /** Throws `Malformed` if the stored state cannot be read. */
  constructor(options: MachineOptions) {
    this.#options = options;
    this.#slackBytes = (options.limits?.tableBytes ?? TABLE_BYTES_MAX) / 4;
    this.table = new Table(options.limits);
    this.name = this.#newName();
    const stored = options.stored.flatMap((bytes) => decode(records, bytes));
    for (const [index, each] of stored.entries()) {
      refuseUnless((each.type === 'start') === (index === 0), 'the voting state');
      if (each.type === 'start') this.name = { ...this.name, id: each.id };
      else if (each.type === 'promise') this.promised = each.ballot;
      else this.#apply(each.head, each.steps, decodeSteps(each.head, each.steps));
    }
    if (stored.length > 0) this.#appendedBytes = options.stored.slice(1).reduce((sum, { length }) => sum + length, 0);
  }

  get stamp(): Stamp {
    return this.head?.stamp ?? NO_STAMP;
  }

  /** The number of writes, and of actions that wait for them, that the disk is behind by. */
  get backlog(): number {
    return Math.max(this.#written - this.#synced, this.#held.length);
  }

  get unsyncedBytes(): number {
    return this.#unsynced.reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Returns false if it has promised a higher ballot. */
  promise(ballot: Ballot): boolean {
    const order = compareBallots(ballot, this.promised);
    if (order <= 0) return order === 0;
    this.promised = ballot;
    this.#append({ type: 'promise', ballot });
    return true;
  }

  /** Throws `Malformed`, and then has changed nothing. */
  accept({ head, base, steps }: messages.MessageOf<'accept'>): 'accepted' | 'behind' | 'refused' {
    // ⚑ agreed-promise
    if (compareBallots(head.stamp, this.promised) < 0) return 'refused';
    // ⚑ agreed-order
    if (compareStamps(head.stamp, this.stamp) <= 0) return 'accepted';
    // ⚑ agreed-base
    if (base !== null && compareStamps(base, this.stamp) !== 0) return 'behind';
    const decoded = decodeSteps(head, steps);
    const table = base === null ? new Table(this.#options.limits) : this.table;
    refuseUnless(table.canHold(decoded), 'a step beyond the limits of the agreement table');
    if (base === null) this.#replaceTable(table);
    this.#apply(head, steps, decoded);
    if (base === null) this.#writeWhole(steps);
    else this.#append({ type: 'steps', head, steps });
    return 'accepted';
  }

  /** Accepts this member's own step, which it has already executed on `table`. */
  acceptOwn(head: Head, changes: TableChanges): void {
    const bytes = encode(tableChanges, changes);
    const base = this.stamp;
    this.#remember({ base, from: base.revision, bytes, rows: changes.rows });
    this.head = head;
    this.#whole = null;
    this.#append({ type: 'steps', head, steps: [bytes] });
  }

  /** Accepts the first table of this member's own bootstrap. */
  acceptFounded(head: Head, table: Table): void {
    this.#replaceTable(table);
    this.head = head;
    this.#writeWhole();
  }

  /** Forgets everything, and continues as a new voter. The run changes too, because a table may name the old one. */
  discard(): void {
    this.name = this.#newName();
    this.promised = NO_BALLOT;
    this.#held = [];
    this.#replaceTable(new Table(this.#options.limits));
    this.#writeWhole();
  }

  /** Calls `action` once the current state is durable. */
  afterSync(action: () => void): void {
    // ⚑ agreed-sync
    if (this.#synced === this.#written) action();
    else this.#held.push({ number: this.#written, action });
  }

  persisted(number: number): void {
    this.#unsynced.splice(0, number - this.#synced);
    this.#synced = Math.max(this.#synced, number);
    while ((this.#held[0]?.number ?? Infinity) <= this.#synced) this.#held.shift()!.action();
  }

  /** The stamp before the last step, if that step is in memory. */
  get previous(): Stamp | null {
    return this.#recent.at(-1)?.base ?? null;
  }

  /** Returns what takes a voter from `base` to this table: the steps since then, or else the whole table. */
  stepsSince(base: Stamp | null): Pick<messages.MessageOf<'accept'>, 'base' | 'steps'> {
    const first =
      base === null ? -1 : this.#recent.findLastIndex((step) => step.base && !compareStamps(step.base, base));
    if (first < 0) return { base: null, steps: [(this.#whole ??= encode(tableChanges, this.table.whole()))] };
    return { base, steps: this.#recent.slice(first).map(({ bytes }) => bytes) };
  }

  /** Returns the row changes after a decided revision of this bootstrap, or null if they are not in memory. */
  rowsSince(revision: number): RowChange[] | null {
    const first = this.#recent.findLastIndex(({ from }) => from === revision);
    return first < 0 ? null : this.#recent.slice(first).flatMap(({ rows }) => rows);
  }

  #newName(): VoterName {
    const { node, randomBytes } = this.#options;
    // ⚑ agreed-wipe
    return { node, id: hex(randomBytes(12)), run: hex(randomBytes(12)) };
  }

  #replaceTable(table: Table): void {
    this.table = table;
    this.head = null;
    this.#whole = null;
    this.#recent = [];
    this.#recentBytes = 0;
  }

  #apply(head: Head, steps: readonly Uint8Array[], decoded: readonly TableChanges[]): void {
    for (const [index, changes] of decoded.entries()) {
      const step = { from: this.table.revision, bytes: steps[index]!, rows: changes.rows };
      if (this.head !== null) this.#remember({ ...step, base: index === 0 ? this.stamp : null });
      this.table.apply(changes);
    }
    this.head = head;
    this.#whole = null;
    this.promised = ballotOf(head.stamp);
  }

  #remember(step: Step): void {
    this.#recent.push(step);
    this.#recentBytes += step.bytes.length;
    const isOver = (): boolean => this.#recentBytes > this.#slackBytes || this.#recent.length > messages.STEPS_MAX;
    while (this.#recent.length > 1 && isOver()) this.#recentBytes -= this.#recent.shift()!.bytes.length;
    assert(this.#recentBytes >= 0, 'the size of the recent steps is not negative');
  }

  #append(added: VoterRecord): void {
    if (this.#appendedBytes > 2 * this.table.rows.bytes + this.#slackBytes) return this.#writeWhole();
    const bytes = encode(record, added);
    this.#appendedBytes += bytes.length;
    this.#write(bytes, false);
  }

  /** `steps` lead from an empty table to this one. */
  #writeWhole(steps = this.stepsSince(null).steps): void {
    const whole: VoterRecord[] = [{ type: 'start', id: this.name.id }];
    if (this.head !== null) whole.push({ type: 'steps', head: this.head, steps });
    whole.push({ type: 'promise', ballot: this.promised });
    this.#appendedBytes = 0;
    this.#write(encode(records, whole), true);
  }

  #write(bytes: Uint8Array, isWhole: boolean): void {
    this.#unsynced.push(bytes.length);
    this.writes.push({
      type: 'persist',
      number: ++this.#written,
      bytes,
      isWhole,
      ...(this.table.hasHeldSpaces && { hasSpaces: true }),
    });
  }
}

function decodeSteps({ stamp }: Head, steps: readonly Uint8Array[]): TableChanges[] {
  let left = CHANGES_MAX;
  const decoded = steps.map((bytes) => {
    const changes = decode({ ...tableChanges, read: (reader) => readTableChanges(reader, left) }, bytes);
    left -= changes.rows.length + changes.outcomes.length;
    return changes;
  });
  refuseUnless(decoded.at(-1)!.revision === stamp.revision, 'the revision of a step');
  return decoded;
}
