/**
 * The part of law 5 about `unsentRows`. It compares one tab's marks with the ledger, which knows what the members have stored:
 *
 * - A row is marked if the tab shows a write to it that no member has, or if one of its files waits in the outbox.
 * - A row is not marked unless the device has written to it since its status last counted no unsent write.
 *
 * A row is *marked* while `unsentRows` returns it. The *outbox* (src/app/files/outbox.ts) has the files that no member
 * has yet. laws.ts lists the laws, and ledger.ts explains the ledger with its `Batch` and `Write`.
 */
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { isTransferPath } from '../../../crdts/stocks/stock-path.ts';
import { unsentRows } from '../../app/collections/reading/unsent-rows.ts';
import type { Definition } from '../../app/collections/schema/definition.ts';
import type { Upload } from '../../app/files/outbox.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { violation } from './laws.ts';
import { engineOf } from './ledger.ts';
import type { Version } from './options.ts';
import { nameOf } from './values.ts';
import type { Batch, Write } from './batch.ts';

/** A tab has read the outbox this long after its start, a new file, or a fault of the storage. */
const OUTBOX_LAG_MS = 2_000;

export interface Truth {
  /** Those of the device, from all its tabs and runs. */
  readonly batches: readonly Batch[];
  /** Whether the tab must know of a batch by now. */
  readonly isKnown: (batch: Batch) => boolean;
  /** The files that wait in the outbox. */
  readonly files: readonly Upload[];
  /** A delete in slices is in no batch. */
  readonly untrackedKeys: readonly string[];
  /** The time since the last fault of the storage has ended. Negative during one. */
  readonly calmMs: number;
  /** Nothing is in transit any more. */
  readonly isFinal: boolean;
}

export class MarkCheck {
  readonly #who: string;
  readonly #data: Store | Space;
  readonly #definitions: readonly Definition[];
  readonly #startedMs = Date.now();
  /** The batches that the device had when this tab last counted no unsent write. */
  #confirmed: ReadonlySet<Batch> = new Set();

  constructor(who: string, data: Store | Space, { collections }: Version) {
    this.#who = who;
    this.#data = data;
    this.#definitions = Object.values(collections);
    // The first call begins to read the outbox.
    for (const definition of this.#definitions) unsentRows(data, definition);
  }

  /** Call in the tab's process. Returns the number of marked rows. */
  check(truth: Truth): number {
    const { context } = hostOf(this.#data);
    // A tab that has just changed its role may have only one of these two signs of a follower.
    const isFollower = hostOf(this.#data).unapplied !== undefined || context?.observed?.isMirror === true;
    const isSent = this.#data.status().leaf?.onlyHere === 0;
    // A new leader starts from the disk, which may lack the last acknowledgement.
    if (isSent && (!isFollower || truth.isFinal))
      this.#confirmed = new Set(truth.batches.filter((batch) => batch.isApplied));
    else if (isFollower) this.#confirmed = new Set();
    const writes = truth.batches.filter((batch) => !this.#confirmed.has(batch)).flatMap(({ intended }) => intended);
    const lacking = this.#lacking(truth);
    let count = 0;
    for (const definition of this.#definitionsOf(truth.batches)) {
      const marked = unsentRows(this.#data, definition).get();
      count += marked.size;
      for (const [key, what] of lacking) {
        const id = rowOf(definition, key);
        if (id !== undefined && !marked.has(id))
          throw violation(
            5,
            `${this.#who} does not mark ${definition.name}/${id} as unsent, but ${what} is on no member.`,
          );
      }
      // The truth has no record of a file on its way to the outbox, or of one that has just left it.
      const mayHaveFiles = definition.files.length > 0 && context?.features.files?.outbox !== undefined;
      if (mayHaveFiles && !truth.isFinal) continue;
      const keys = [...writes, ...truth.files]
        .map(({ key }) => key)
        .concat(truth.untrackedKeys, context?.unwritten.keys ?? []);
      const written = new Set(keys.map((key) => rowOf(definition, key)));
      const wrong = [...marked].find((id) => !written.has(id));
      if (wrong !== undefined)
        throw violation(5, `${this.#who} marks ${definition.name}/${wrong} as unsent, but has nothing of it to send.`);
    }
    return count;
  }

  /** Returns the keys that must be marked, each with a description of what the members lack. */
  #lacking({ batches, isKnown, files, calmMs }: Truth): [key: string, what: string][] {
    const isShown = ({ batch, path, entry }: Write): boolean =>
      batch.isApplied
        ? engineOf(this.#data)
            .read(path)
            .entries.some(({ actor, n }) => actor === entry.actor && n === entry.n)
        : hostOf(this.#data).unapplied?.some((edit) => edit.path === path) === true;
    const writes = batches
      .filter((batch) => isKnown(batch) && !batch.isStored && !batch.isRefused)
      .flatMap((batch) => batch.writes.filter((write) => !isTransferPath(write.path) && isShown(write)));
    const isRead = ({ description }: Upload): boolean =>
      Math.min(calmMs, Date.now() - Math.max(this.#startedMs, description.storedMs)) > OUTBOX_LAG_MS;
    return [
      ...writes.map(({ key, path, batch }): [string, string] => [key, `${nameOf(path)} of ${batch.name}`]),
      ...files.filter(isRead).map(({ key }): [string, string] => [key, `the file ${key}`]),
    ];
  }

  /** The app's collections, and those under a prefix that the device has written to. */
  #definitionsOf(batches: readonly Batch[]): Definition[] {
    const names = new Set(
      batches.flatMap(({ intended }) => intended.map(({ key }) => key.slice(0, key.lastIndexOf('/')))),
    );
    return this.#definitions.flatMap((definition) => [
      definition,
      ...[...names]
        .filter((name) => name.endsWith(`/${definition.name}`))
        .map((name) => definition.under(name.slice(0, -definition.name.length))),
    ]);
  }
}

/** Returns the id of the row that has this key, as its own or as that of a document or file. */
function rowOf({ name, documents, files }: Definition, key: string): string | undefined {
  const id = key.slice(name.length + 1).split('/')[0] as string;
  const row = `${name}/${id}`;
  const isOwn =
    key === row ||
    documents.some((document) => key === `${row}/${document}`) ||
    files.some((folder) => key.startsWith(`${row}/${folder}/`));
  return isOwn ? id : undefined;
}
