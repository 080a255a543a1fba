/**
 * What deadlines (crdts/deadlines/deadline.ts) add to one step of a move (move.ts).
 *
 * A key is *contested* if both spaces have it and either has a deadline, because that would end the data of both. Its records are
 * conflicts. A large key takes several steps, and any step can be interrupted. So a *note* in the target says that its data under
 * a key is the start of this move. The note is written before the key's first record, and removed after its last.
 *
 * A move copies keys from the *source* space to the *target* space. The note is stored at the path of a receipt
 * (plan.ts). A later release may resume the move, so that path must not change.
 */
import { deadlineOf } from '../../../crdts/deadlines/deadline.ts';
import { DeadlineHost } from '../../../crdts/deadlines/deadline-host.ts';
import { Place } from '../../../crdts/handles/handles.ts';
import type { Host } from '../../../crdts/handles/host.ts';
import { keyPrefixOf, type Path } from '../../../crdts/encoding/path.ts';
import { hasLiveEntry } from '../../../crdts/records/record.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { RECEIPT_MS } from './delete-notes.ts';
import { receiptPathOf, type SourceRecord } from './plan.ts';

/** Returns 0 if the key has no deadline. */
const deadlineMsOf = (host: Host<unknown>, key: Path): number =>
  deadlineOf((path) => host.entries(path), key)?.atMs ?? 0;

export class DeadlineMoves {
  readonly #source: Host<unknown>;
  readonly #target: Host<unknown>;
  readonly #write: (edits: readonly Edit[]) => unknown;
  /** Both go by the prefix of the key in the source. */
  readonly #contested = new Set<Path>();
  readonly #notes = new Map<Path, Path>();

  /** `write` writes to the target in the node's own name. */
  constructor(
    hosts: { readonly source: Host<unknown>; readonly target: Host<unknown> },
    write: (edits: readonly Edit[]) => unknown,
  ) {
    this.#source = hosts.source;
    this.#target = hosts.target;
    this.#write = write;
  }

  /** Call before anything of the step is copied. */
  begin(records: readonly SourceRecord[]): void {
    const target = this.#target;
    const keys = new Map(records.map(({ path, targetPath }) => [keyPrefixOf(path), keyPrefixOf(targetPath)]));
    for (const [key, targetKey] of keys) {
      // The values of an expired key must not pass for copies, and a copied deadline must not bring them back.
      new DeadlineHost(target, targetKey).removeExpired();
      const deadlineMs = Math.max(deadlineMsOf(this.#source, key), deadlineMsOf(target, targetKey));
      if (deadlineMs <= target.nowMs()) continue;
      const note = receiptPathOf(key, targetKey);
      if (new Place(target, targetKey).has() && !hasLiveEntry(target.entries(note), target.nowMs())) {
        this.#contested.add(key);
        continue;
      }
      this.#notes.set(key, note);
      // If the move is never resumed, the note must not apply to a later key of that name.
      this.#write([setRegister(note, true, Math.min(deadlineMs, target.nowMs() + RECEIPT_MS))]);
    }
  }

  /** `path` is a record of the source. */
  isContested(path: Path): boolean {
    return this.#contested.has(keyPrefixOf(path));
  }

  /** Call once the step has deleted its records from the source. */
  end(): void {
    for (const [key, note] of this.#notes) {
      const isMoved = !new Place(this.#source, key).has() && deadlineMsOf(this.#source, key) <= this.#source.nowMs();
      if (isMoved) this.#write([removeRecord(note)]);
    }
  }
}
