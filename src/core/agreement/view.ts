/**
 * A member's copy of the rows as of a decided step, and the recent changes with which it brings others up to date.
 *
 * A *move* is one advance of the view, by one step or several. terms.ts defines heads and bootstraps, and
 * docs/internals/AGREEMENT.md describes steps.
 */
import { assert } from '../../../crdts/errors/assert.ts';
import { changeOf } from '../protocol/agreement-codec.ts';
import type { RowChange } from '../protocol/agreement.ts';
import type { AgreementEffect, SavedView } from './contract.ts';
import type { Bootstraps } from './bootstraps.ts';
import * as messages from './messages.ts';
import { changeBytesOf, changesBetween, latestOf, Rows } from './table-rows.ts';
import type { Bootstrap, Head } from './terms.ts';
import { decode, encode, struct } from './wire.ts';

/**
 * The saved head includes the known bootstraps, so that a conflict outlasts a restart. It is a stored format, in which
 * the order of the fields counts (wire.ts).
 */
const savedHead = struct<{ readonly head: Head; readonly bootstraps: readonly Bootstrap[] }>({
  head: messages.head,
  bootstraps: messages.bootstraps,
});

/** A member that is further behind than this gets the whole view. */
const RECENT_BYTES_MAX = 2 ** 21;
/** What a move costs besides its rows, so that empty ones are bounded too. */
const MOVE_BYTES = 512;

interface Move {
  readonly from: number;
  /** Every row that was written, even if it ended up as before. So a move applies to any revision that it spans. */
  readonly changes: readonly RowChange[];
  readonly bytes: number;
}

export class View {
  head: Head | null = null;
  rows: Rows;
  readonly #bootstraps: Bootstraps;
  #recent: Move[] = [];
  #recentBytes = 0;
  /** The last result of `changesSince`. Most followers need the same one. */
  #encoded: { readonly first: number; readonly bytes: Uint8Array } | null = null;
  /** What the platform has not been told. */
  #unreported: RowChange[] = [];
  #reportedHead: Head | null = null;
  #reportedBootstraps: readonly Bootstrap[];

  /** Throws `Malformed` if the saved head cannot be read. */
  constructor(saved: SavedView | null, bootstraps: Bootstraps) {
    this.#bootstraps = bootstraps;
    this.rows = new Rows(saved?.rows);
    if (saved !== null) {
      const decoded = decode(savedHead, saved.head);
      this.head = this.#reportedHead = decoded.head;
      for (const bootstrap of decoded.bootstraps) bootstraps.learn(bootstrap);
    }
    this.#reportedBootstraps = bootstraps.known;
  }

  get revision(): number {
    return this.head?.stamp.revision ?? 0;
  }

  get position(): messages.ViewPosition | null {
    return this.head && { bootstrap: this.head.bootstrap.id, revision: this.revision };
  }

  /** Moves to a later step of the same bootstrap. `changes` may start before the current revision. */
  advance(head: Head, changes: readonly RowChange[]): void {
    if (!this.#isBefore(head)) return;
    const bytes = changes.reduce((sum, change) => sum + changeBytesOf(change), MOVE_BYTES);
    this.#recent.push({ from: this.revision, changes, bytes });
    this.#recentBytes += bytes;
    while (this.#recent.length > 1 && this.#recentBytes > RECENT_BYTES_MAX) {
      this.#recentBytes -= this.#recent.shift()!.bytes;
    }
    assert(this.#recentBytes >= 0, 'the size of the recent moves is not negative');
    this.#moveTo(head);
    for (const change of changes) {
      const before = this.rows.set(change, change.row);
      if (before?.version !== change.row?.version) this.#unreported.push(change);
    }
  }

  /** Takes ownership of `rows`. */
  replace(head: Head, rows: Rows): void {
    if (!this.#isBefore(head)) return;
    this.#recent = [];
    this.#recentBytes = 0;
    this.#moveTo(head);
    this.#unreported = this.#unreported.concat(changesBetween(this.rows.all(), rows.all()));
    this.rows = rows;
  }

  /** Returns what takes another view from `position` to this one. */
  changesSince(position: messages.ViewPosition | null): Pick<messages.MessageOf<'view'>, 'isWhole' | 'changes'> {
    const isRelated = position !== null && position.bootstrap === this.head?.bootstrap.id;
    const first = isRelated ? this.#recent.findLastIndex(({ from }) => from <= position.revision) : -1;
    const isWhole = first < 0;
    if (this.#encoded?.first !== first) {
      const changes = isWhole
        ? this.rows.all().map((row) => changeOf(row, row))
        : this.#recent.slice(first).flatMap((move) => move.changes);
      this.#encoded = { first, bytes: encode(messages.rowChanges, changes) };
    }
    return { isWhole, changes: this.#encoded.bytes };
  }

  takeEffect(): AgreementEffect | null {
    const { head } = this;
    const bootstraps = this.#bootstraps.known;
    if (head === null || (head === this.#reportedHead && bootstraps === this.#reportedBootstraps)) return null;
    const changes = latestOf(this.#unreported);
    this.#unreported = [];
    this.#reportedHead = head;
    this.#reportedBootstraps = bootstraps;
    return { type: 'view', revision: this.revision, head: encode(savedHead, { head, bootstraps }), changes };
  }

  #isBefore(head: Head): boolean {
    // ⚑ agreed-back
    return this.revision < head.stamp.revision;
  }

  #moveTo(head: Head): void {
    this.head = head;
    this.#encoded = null;
  }
}
