/**
 * What deadlines (crdts/deadlines/deadline.ts) add to one step of a move (move.ts).
 *
 * A key is *contested* if both spaces have it and either has a deadline, because that would end the data of both. Its records are
 * conflicts. A large key takes several steps, and any step can be interrupted. So a *note* in the target says that its data under
 * a key is the start of this move. The note is written before the key's first record, and removed after its last.
 */
import { deadlineOf } from '../../../crdts/deadlines/deadline.ts';
import { DeadlineHost } from '../../../crdts/deadlines/deadline-host.ts';
import { Place } from '../../../crdts/handles/handles.ts';
import type { Host } from '../../../crdts/handles/host.ts';
import { keyPrefixOf, type Path } from '../../../crdts/encoding/path.ts';
import { hasLiveEntry } from '../../../crdts/records/record.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { RECEIPT_MS, receiptPathOf, type SourceRecord } from './move-plan.ts';

const hasDeadline = (host: Host<unknown>, key: Path): boolean =>
  (deadlineOf((path) => host.entries(path), key)?.atMs ?? 0) > host.nowMs();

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
      if (!hasDeadline(this.#source, key) && !hasDeadline(target, targetKey)) continue;
      const note = receiptPathOf(key, targetKey);
      if (new Place(target, targetKey).has() && !hasLiveEntry(target.entries(note), target.nowMs())) {
        this.#contested.add(key);
        continue;
      }
      this.#notes.set(key, note);
      this.#write([setRegister(note, true, target.nowMs() + RECEIPT_MS)]);
    }
  }

  /** `path` is a record of the source. */
  isContested(path: Path): boolean {
    return this.#contested.has(keyPrefixOf(path));
  }

  /** Call once the step has deleted its records from the source. */
  end(): void {
    for (const [key, note] of this.#notes) {
      const isMoved = !new Place(this.#source, key).has() && !hasDeadline(this.#source, key);
      if (isMoved) this.#write([removeRecord(note)]);
    }
  }
}
