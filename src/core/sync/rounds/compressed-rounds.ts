/**
 * Decides whether a member compresses a message of a round, and which of its records may be compressed together.
 *
 * A message holds records of one space that its one receiver may read. But several users may have written them, and the
 * message's size must not tell one user what another wrote (src/core/protocol/compression.ts). So a section holds
 * neighbouring records of one actor, each with a single dot. A member's actor also writes for the users of its HTTP API.
 * Each such request ends with a note that takes a dot (src/core/cluster/authors.ts). In a space that has these notes, a
 * section therefore also ends where the dots are not consecutive.
 *
 * Limitation: what an application's server writes under its own name counts as the data of one user.
 */
import { SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { Entry, SentRecord } from '../../../../crdts/records/record.ts';
import { COMPRESSED_BYTES_MIN, COMPRESSED_SHARE_MAX, compress, type Section } from '../../protocol/compression.ts';
import { FRAME_BYTES_MAX } from '../../protocol/messages.ts';
import type { Link } from '../link.ts';

/** After this many failures in a row, only one message in `ATTEMPT_INTERVAL` is tried. Trying all would slow the sender by a third. */
const ATTEMPTS_IN_A_ROW = 4;
const ATTEMPT_INTERVAL = 16;

/** Records, and what `writeRecords` made of them. */
export interface WrittenRecords {
  readonly records: readonly SentRecord[];
  readonly bytes: Uint8Array;
  /** The offset of each record in `bytes`. */
  readonly starts: readonly number[];
}

export class RoundCompressor {
  readonly #hasRequestNotes: () => boolean;
  readonly #count: (name: string) => void;
  /** For each link, the number of messages since compression last paid. */
  readonly #plainCounts = new WeakMap<Link, number>();

  constructor(hasRequestNotes: () => boolean, count: (name: string) => void) {
    this.#count = count;
    this.#hasRequestNotes = hasRequestNotes;
  }

  /** Returns undefined if the records should be sent as they are. */
  compress(written: WrittenRecords, link: Link): Uint8Array | undefined {
    const { bytes } = written;
    if (bytes.length < COMPRESSED_BYTES_MIN || bytes.length > FRAME_BYTES_MAX) return undefined;
    const plainCount = this.#plainCounts.get(link) ?? 0;
    this.#plainCounts.set(link, plainCount + 1);
    if (plainCount >= ATTEMPTS_IN_A_ROW && plainCount % ATTEMPT_INTERVAL !== 0) return undefined;
    const compressed = compress(bytes, sectionsOf(written, this.#hasRequestNotes()));
    if (compressed.length > COMPRESSED_SHARE_MAX * bytes.length) return undefined;
    this.#plainCounts.delete(link);
    this.#count('round: compressed');
    return compressed;
  }
}

function sectionsOf({ records, bytes, starts }: WrittenRecords, endsAtGaps: boolean): Section[] {
  const sections: [start: number, end: number][] = [];
  let last: Entry | undefined;
  for (const [i, { path, entries }] of records.entries()) {
    const entry = entries.length === 1 && path[0] !== SYSTEM ? entries[0] : undefined;
    if (entry !== undefined) {
      const end = starts[i + 1] ?? bytes.length;
      const isSameUser = entry.actor === last?.actor && (!endsAtGaps || entry.n === last.n + 1);
      if (isSameUser) (sections.at(-1) as number[])[1] = end;
      else sections.push([starts[i] as number, end]);
    }
    last = entry;
  }
  return sections;
}
