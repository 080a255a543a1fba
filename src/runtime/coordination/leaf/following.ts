/**
 * Keeps one range of a leaf's view current, through one member after another, until it is stopped.
 *
 * A *range* selects rows of the agreement table (`RowRange`), and views.ts stores the rows that arrive. A member *lags*
 * if its rows are older than those that the leaf already has.
 */
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { Rows } from '../../../core/agreement/table-rows.ts';
import { TABLE_BYTES_MAX } from '../../../core/protocol/agreement.ts';
import type { RowRange, ViewedRows } from '../../../core/protocol/agreement.ts';
import { backoffMs } from '../../../core/cluster/backoff.ts';
import { Changes } from '../../../platform/system/changes.ts';
import type { AgreementConnection } from './connection.ts';
import { isTokenError } from './members.ts';
import type { Members } from './members.ts';

const RETRY_MS = 1_000;
/** The pause before a member that lags is asked again doubles up to this. */
const LAG_MS_MAX = 16_000;

export class Following {
  /** Notified when rows have arrived, and when `error` is set. */
  readonly changes: Changes;
  /** The calls that use the range. */
  userCount = 0;
  usedMs = 0;
  /** Whether a member has sent the rows at least once. */
  hasArrived = false;
  /** Why it has ended by itself. */
  error: unknown;
  readonly #stopped = new AbortController();
  readonly #range: RowRange;
  /** Returns false if the leaf keeps newer rows instead. */
  readonly #changed: (viewed: ViewedRows) => boolean;
  #lagCount = 0;

  constructor(range: RowRange, members: Members, changed: (viewed: ViewedRows) => boolean) {
    this.changes = new Changes(members.timers);
    this.#range = range;
    this.#changed = changed;
    this.#run(members).catch((error: unknown) => {
      this.error = error;
      this.changes.notify();
    });
  }

  stop(): void {
    this.#stopped.abort();
  }

  async #run(members: Members): Promise<void> {
    const { signal } = this.#stopped;
    for (;;) {
      let connection: AgreementConnection | null = null;
      try {
        connection = await members.connection(signal, Infinity);
        await this.#follow(connection!, members);
      } catch (error) {
        // A watch outlasts a sign-in, and a member that has no view yet.
        if (!isTokenError(error) && !hasCode(error, ['TokenRequired', 'NoMajority'])) throw error;
        if (connection !== null) members.answered(connection, false);
        await members.changes.next(signal, RETRY_MS);
      }
    }
  }

  /** Resolves when the connection ends, the following stops, or the watch has to start again. */
  #follow(connection: AgreementConnection, members: Members): Promise<void> {
    const { signal } = this.#stopped;
    const rows = new Rows();
    let lagTimer: unknown;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const end = (error?: HearsayError): void => {
        members.timers.clearTimeout(lagTimer);
        cancel();
        if (error === undefined) resolve();
        else reject(error);
      };
      // A member that lags sends nothing when it catches up, if the leaf's newer rows were deleted meanwhile.
      const askAgain = (): void => {
        this.#lagCount++;
        end();
        members.answered(connection, false);
      };
      const cancel = connection.start({ type: 'watch', range: this.#range }, (reply) => {
        if (reply.type === 'failed') return end(new HearsayError(reply.code, reply.message));
        if (reply.type !== 'rows') return end();
        members.timers.clearTimeout(lagTimer);
        rows.apply(reply.changes);
        // New rows can arrive before the deletes that made room for them.
        if (rows.bytes > 2 * TABLE_BYTES_MAX)
          return end(new HearsayError('Malformed', 'The member sent too many rows.'));
        if (!reply.isLast) return;
        this.hasArrived = true;
        if (this.#changed({ revision: reply.revision, rows: rows.all() })) this.#lagCount = 0;
        else lagTimer = members.timers.setTimeout(askAgain, backoffMs(this.#lagCount, RETRY_MS, LAG_MS_MAX));
        this.changes.notify();
      });
      signal.onabort = () => end();
    });
  }
}
