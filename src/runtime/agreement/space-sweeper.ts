/**
 * Deletes the agreed keys, leases and jobs of deleted spaces.
 *
 * It keeps no state of its own. A space's holders record its deletion forever (src/core/spaces/directory.ts), and each
 * of them compares the deleted spaces with its view of the agreement table, again and again. So a space's rows leave
 * the table also if the deleting member crashes, if the voters are down at the time, or if a member that has not heard
 * of the deletion adds more.
 */
import { setMaxListeners } from 'node:events';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { plainName } from '../../core/protocol/agreement-names.ts';
import type { AgreedRow, Operation } from '../../core/protocol/agreement.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import { systemEnvironment } from '../coordination/system.ts';
import type { Driver } from './driver.ts';
import type { MemberGateway } from './gateway.ts';

const INTERVAL_MS = 1_000;
/** The spaces that one turn looks up: about 2 ms. A full table has them all looked up within three minutes. */
const SPACES_MAX = 500;
/** The deletes that are sent at once. */
const DELETES_MAX = 256;

export class SpaceSweeper {
  readonly #gateway: MemberGateway;
  readonly #driver: Driver;
  readonly #isDeleted: (space: string) => boolean;
  readonly #closed = new AbortController();
  /** The spaces that the current pass has not reached. */
  #left: string[] = [];
  #timer: Timer | undefined;

  constructor(gateway: MemberGateway, driver: Driver, isDeleted: (space: string) => boolean) {
    this.#gateway = gateway;
    this.#driver = driver;
    this.#isDeleted = isDeleted;
    setMaxListeners(0, this.#closed.signal);
    driver.onView(() => this.#schedule());
    // The store is still being built.
    this.#timer = idle(setTimeout(() => void this.#turn(), INTERVAL_MS));
  }

  #schedule(): void {
    if (this.#timer !== undefined || this.#closed.signal.aborted || this.#driver.state.spaceRows.spaces.size === 0)
      return;
    this.#timer = idle(setTimeout(() => void this.#turn(), INTERVAL_MS));
  }

  async #turn(): Promise<void> {
    if (this.#left.length === 0) this.#left = [...this.#driver.state.spaceRows.spaces.keys()];
    try {
      for (const space of this.#left.splice(-SPACES_MAX)) if (this.#isDeleted(space)) await this.#sweep(space);
    } catch (error) {
      // The store has closed or failed, and reports that itself.
      if (!(error instanceof HearsayError)) throw error;
    }
    this.#timer = undefined;
    this.#schedule();
  }

  /** Stops when a delete is not decided. The next pass continues. */
  async #sweep(space: string): Promise<void> {
    const deletes = this.#driver.state.spaceRows.inSpace(space).flatMap((row) => deleteOf(row) ?? []);
    while (deletes.length > 0) {
      const since = this.#gateway.revision;
      const sent = deletes
        .splice(0, DELETES_MAX)
        .map((operation) =>
          this.#gateway.submit({ id: systemEnvironment.id(), since, operation }, this.#closed.signal, undefined, space),
        );
      if ((await Promise.all(sent)).some(({ type }) => type !== 'outcome')) return;
    }
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#closed.abort(storeClosed());
  }
}

/** Returns undefined for a lease from before a recovery, which can only expire. */
function deleteOf(row: AgreedRow): Operation | undefined {
  const name = plainName(row.name);
  if (row.kind === 'key') return { type: 'put', name, version: null, value: null };
  if (row.kind === 'job') return { type: 'discard', name, job: row.job };
  return row.token > 0 ? { type: 'release', name, token: row.token } : undefined;
}
