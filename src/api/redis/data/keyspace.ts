/** A space as one client's commands use it. It begins their transactions, and checks the client's rights to each key. */
import { deadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { keyPrefix } from '../../../../crdts/encoding/path.ts';
import type { ClientSpace } from '../contract.ts';
import type { Permits } from '../permits.ts';
import type { Bytes } from '../replies.ts';
import { Key } from './key.ts';
import type { LiveRecords } from './live-records.ts';
import { Transaction } from './transaction.ts';
import { nameOf } from './values.ts';

/** Asking the rules about a record costs about as much as reading so many. */
const VALIDATION_WORK = 7;

export class Keyspace {
  readonly space: ClientSpace;
  readonly permits: Permits;
  readonly #live: LiveRecords;

  constructor(space: ClientSpace, live: LiveRecords, permits: Permits) {
    this.space = space;
    this.permits = permits;
    this.#live = live;
  }

  begin(): Transaction {
    return new Transaction(this.space, this.#live);
  }

  /** Throws `NotPermitted`, `PathTooLong`. */
  key(transaction: Transaction, bytes: Bytes, isWrite: boolean): Key {
    const name = nameOf(bytes);
    this.checkRight(name, isWrite);
    const prefix = keyPrefix(name);
    if (!this.space.hasRules) return new Key(transaction, prefix);
    return new Key(transaction, prefix, ({ cell }) => {
      const removals = cell.removals();
      transaction.spend(VALIDATION_WORK * removals.length);
      this.space.checkEdits(removals, (path) => transaction.entries(path), transaction.nowMs());
      transaction.retimed.set(
        deadlinePath(prefix),
        removals.map(({ path }) => path),
      );
    });
  }

  /** Throws `NotPermitted`. */
  checkRight(name: string, isWrite: boolean): void {
    this.space.checkRight(name, isWrite);
    if (isWrite) this.#refuseRow(name);
  }

  /** Redis has only strings, and the app would hide a row whose fields have the wrong types. */
  #refuseRow(name: string): void {
    const collection = name.includes('/') ? this.space.catalog().collectionAt(name) : undefined;
    if (collection === undefined) return;
    const text = `The key is a row of the collection ${collection.name}. Write it over HTTP, which follows the schema.`;
    throw new HearsayError('NotPermitted', text);
  }
}
