/** A space as one client may use it. It checks the client's rights to each key, and writes a transaction's edits as one batch. */
import { deadlinePath, isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { keyPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { writableOf } from '../../../core/cluster/grants.ts';
import type { Level } from '../../../core/quorum/levels.ts';
import type { Catalog } from '../../../core/schema/catalog.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { Caller } from '../../http/route.ts';
import { checkKey, checkMode } from '../../http/server/callers.ts';
import type { ResolvedWriteOptions } from '../../types/hosts.ts';
import type { Permits, Scope } from '../permits.ts';
import type { Bytes } from '../replies.ts';
import { Key } from './key.ts';
import { Transaction, type TransactionParts } from './transaction.ts';
import { nameOf } from './values.ts';

/** Asking the rules about a record costs about as much as reading so many. */
const VALIDATION_WORK = 7;

export interface KeyspaceParts extends TransactionParts, Scope {
  readonly permits: Permits;
  readonly caller: Caller;
  /** The node's default. */
  readonly w: Level | undefined;
  readonly hasRules: boolean;
  readonly catalog: () => Catalog;
  /** Throws if the client must not write now. */
  readonly beforeWrite: () => void;
}

export class Keyspace {
  readonly parts: KeyspaceParts;

  constructor(parts: KeyspaceParts) {
    this.parts = parts;
  }

  /** Undefined if the node's defaults apply, which is faster. The cluster may get rules while a client is connected. */
  get #writeOptions(): ResolvedWriteOptions | undefined {
    const { caller, w } = this.parts;
    return caller.token === null && !this.isValidated ? undefined : { w, scope: { token: caller.token } };
  }

  /**
   * Whether write rules or a quota apply to this client. They validate whole batches, so the store must not remove a
   * large key in the background (`Transaction.largeRemoval`). src/api/redis/commands/removal.ts deletes it in several
   * batches instead.
   */
  get isValidated(): boolean {
    return this.parts.replica.rules?.evaluator.appliesTo(this.parts.caller.token) === true;
  }

  begin(): Transaction {
    return new Transaction(this.parts);
  }

  /** Throws `NotPermitted`, `PathTooLong`. */
  key(transaction: Transaction, bytes: Bytes, isWrite: boolean): Key {
    const { caller, hasRules, replica } = this.parts;
    const name = nameOf(bytes);
    this.checkRight(name, isWrite);
    const prefix = keyPrefix(name);
    if (!hasRules) return new Key(transaction, prefix);
    return new Key(transaction, prefix, ({ cell }) => {
      const removals = cell.removals();
      transaction.spend(VALIDATION_WORK * removals.length);
      replica.rules?.clientEdits.check(
        removals,
        caller.token,
        (path) => transaction.entries(path),
        transaction.nowMs(),
      );
      transaction.retimed.set(
        deadlinePath(prefix),
        removals.map(({ path }) => path),
      );
    });
  }

  /** Throws `NotPermitted`. */
  checkRight(name: string, isWrite: boolean): void {
    const { caller } = this.parts;
    if (isWrite) checkMode(caller, { needs: 'write' });
    checkKey(caller, name, isWrite);
    if (isWrite) this.#refuseRow(name);
  }

  /** Throws `NotPermitted` if the client may only read. */
  writablePrefixes(): readonly string[] {
    const { caller } = this.parts;
    checkMode(caller, { needs: 'write' });
    return caller.token === null ? [''] : writableOf(caller.token);
  }

  /** Redis has only strings, and the app would hide a row whose fields have the wrong types. */
  #refuseRow(name: string): void {
    const collection = name.includes('/') ? this.parts.catalog().collectionAt(name) : undefined;
    if (collection === undefined) return;
    const text = `The key is a row of the collection ${collection.name}. Write it over HTTP, which follows the schema.`;
    throw new HearsayError('NotPermitted', text);
  }

  /** Returns what the reply must wait for. A write without edits waits for the earlier writes that it has seen. Throws like any write. */
  commit(transaction: Transaction): PromiseLike<unknown> {
    const { host, replica, beforeWrite } = this.parts;
    const { edits, largeRemoval, retimed } = transaction;
    beforeWrite();
    const deadlines = this.isValidated ? edits.filter(({ path }) => isDeadlinePath(path)) : [];
    for (const edit of deadlines) replica.rules?.clientEdits.allowDeadline(edit, retimed.get(edit.path) ?? []);
    return largeRemoval === undefined
      ? host.write(edits, this.#writeOptions)
      : host.removeUnder(largeRemoval, this.#writeOptions);
  }

  /** The node deletes an expired key in its own name. That stands even if the write that asked for it is then refused. */
  removeExpired(key: Path): void {
    this.parts.beforeWrite();
    void this.parts.host.removeUnder(key, {});
  }

  /** Returns a write whose receipt covers all that this node has written. */
  everything(): Write {
    return this.parts.host.write([], {});
  }
}
