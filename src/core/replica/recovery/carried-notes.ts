/**
 * On a leaf: keeps the sealed notes of changed rights that members hand out, and returns them to a member that lacks their
 * events. rights-notes.ts explains why. The leaf cannot read them.
 *
 *     s n <time> <dot> → note      by the wall clock time of its arrival
 */
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import { Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { keyOfDot, keyOfNumber } from '../../../../crdts/records/records.ts';
import { REVOCATION_MS } from '../../cluster/revocations.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';

const NOTES: Key = 'h\0\0sn';
/** The notes that a leaf keeps, and so the most in a message. Beyond it, the oldest go. */
const NOTES_MAX = 500;

/** The dot is that of the event which the note is about. */
export interface Note extends Dot {
  readonly sealed: Uint8Array;
}

export function encodeNotes(notes: readonly Note[]): Uint8Array {
  const writer = new Writer();
  for (const { actor, n, sealed } of notes) {
    writer.byteString(actor);
    writer.varint(n);
    writer.blob(sealed);
  }
  return writer.finish();
}

/** Throws `Malformed`. */
export function decodeNotes(bytes: Uint8Array): Note[] {
  const notes: Note[] = [];
  for (const reader = new Reader(bytes); !reader.done; )
    refuseUnless(notes.push(readNote(reader)) <= NOTES_MAX, 'too many notes');
  return notes;
}

const readNote = (reader: Reader): Note => ({
  actor: reader.byteString(8) as Actor,
  n: reader.varint(),
  sealed: reader.blob(),
});

export class CarriedNotes {
  readonly #core: Core;
  readonly #wallMs: () => number;

  constructor(core: Core, wallMs: () => number) {
    this.#core = core;
    this.#wallMs = wallMs;
  }

  /** Handles the message `rights-notes`. */
  received(link: Link, bytes: Uint8Array): void {
    if (link.info?.role !== 'member') return;
    const { store } = this.#core.engine;
    const prefix = NOTES + keyOfNumber(Math.floor(this.#wallMs()));
    const keys = Array.from(store.range(NOTES, endOfKeys(NOTES)), ([key]) => key);
    for (const note of decodeNotes(bytes)) {
      const dot = keyOfDot(note.actor, note.n);
      if (keys.some((key) => key.endsWith(dot))) continue;
      keys.push(prefix + dot);
      store.put(prefix + dot, withChecksum(encodeNotes([note])));
    }
    for (const key of keys.slice(0, -NOTES_MAX)) store.delete(key);
  }

  /** Call when a member's clock is known. */
  ready(link: Link): void {
    const { store } = this.#core.engine;
    const start = NOTES + keyOfNumber(Math.floor(this.#wallMs()) - REVOCATION_MS);
    for (const [key] of [...store.range(NOTES, start)]) store.delete(key);
    const notes = Array.from(store.range(start, endOfKeys(NOTES)), ([, value]) => Uint8Array.from(value))
      .flatMap((value) => readChecksummed(value, readNote) ?? [])
      .filter(({ actor, n }) => !link.peer.has(actor, n));
    if (notes.length > 0) link.send({ type: 'rights-notes', notes: encodeNotes(notes) }, this.#core.batch());
  }
}
