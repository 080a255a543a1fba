/**
 * Keeps a restore from giving back a right that was taken away after the backup.
 *
 * A device cannot be believed when it says that Bob was removed: a modified client could then lock anybody out. So a member
 * gives devices a *note* of each revocation and each change of a user's rights (src/core/cluster/rights-changes.ts). It is
 * that system record, sealed with the cluster key, so a device can neither read nor forge it. A device returns the notes
 * whose events a member lacks (carried-notes.ts). This needs no recovery window, because a note can only take rights away.
 *
 *     a returned revocation          ─▶ is written again at once
 *     a returned change of a right   ─▶ every other member lacks it too ─▶ is written as a doubt, which suspends that right
 *
 * ⚑ lost-everywhere: a member that is only behind suspends nobody, because the change may have been a grant.
 */
import { clockOf } from '../../../../crdts/causality/clock.ts';
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { type Entry, ofKind, readStoredRecord, writeStoredRecord } from '../../../../crdts/records/record.ts';
import { addValue } from '../../../../crdts/types/register.ts';
import { isRevocationPath, REVOKED } from '../../cluster/revocations.ts';
import { ANSWERED, doubtFrom, isChangeOfRight } from '../../cluster/rights-changes.ts';
import type { Link } from '../../sync/link.ts';
import { decodeNotes, encodeNotes, type Note } from './carried-notes.ts';
import type { KeptReportsParts } from './kept-reports.ts';

/** A leaf that connects gets those of the latest so many notes that are new to it, at about 120 bytes each. */
const RECENT_MAX = 256;
/** A new note goes to one connected leaf each of so many users, the longest connected first. Any one of them is enough. */
const CARRIERS_MAX = 64;

/** Encrypts and authenticates. `open` returns undefined for anything that `seal` has not made. */
export interface NoteCipher {
  seal(plain: Uint8Array): Uint8Array;
  open(sealed: Uint8Array): Uint8Array | undefined;
}

interface Change {
  readonly path: Path;
  readonly entry: Entry;
}

const isNoted = (path: Path): boolean => isRevocationPath(path) || isChangeOfRight(path);

export class RightsNotes {
  readonly #parts: KeptReportsParts;
  /** Undefined without a cluster key, and in a named space. */
  #cipher: NoteCipher | undefined;
  /** Oldest first. Null until a leaf needs them. */
  #recent: Note[] | null = null;
  readonly #changed = new Set<Path>();
  /** A link may return notes once. */
  readonly #hasReturned = new WeakSet<Link>();
  /** The returned changes that another member may still have. */
  readonly #awaited = new Map<Link, { readonly changes: readonly Change[]; readonly inquiry: number }>();

  constructor(parts: KeptReportsParts) {
    this.#parts = parts;
  }

  sealWith(cipher: NoteCipher): void {
    this.#cipher = cipher;
  }

  // ---------------------------------------------------------------- handing out

  /** Call for every change to a system record. */
  changed(path: Path): void {
    if (this.#recent !== null && isNoted(path)) this.#changed.add(path);
  }

  /** Call after each event. */
  advance(): void {
    if (this.#changed.size === 0 || this.#recent === null) return;
    const notes = this.#latestNotesAt([...this.#changed]);
    this.#changed.clear();
    this.#recent = [...this.#recent, ...notes].slice(-RECENT_MAX);
    const users = new Set<string>();
    for (const link of this.#parts.core.links.values()) {
      const user = link.rights?.grant?.user ?? link.info?.node ?? '';
      if (!link.isReady || link.info?.keepsLost !== true || users.has(user)) continue;
      this.#send(link, notes);
      if (users.add(user).size === CARRIERS_MAX) return;
    }
  }

  /** Call when a leaf's clock is known. */
  ready(link: Link): void {
    if (this.#cipher === undefined || link.info?.keepsLost !== true) return;
    const { engine } = this.#parts.core;
    const pathsUnder = (prefix: Path): Path[] =>
      Array.from(engine.storedRows(prefix, endOfPrefix(prefix)), ([path]) => path);
    this.#recent ??= this.#latestNotesAt([REVOKED, ANSWERED].flatMap(pathsUnder).filter(isNoted));
    this.#send(
      link,
      this.#recent.filter(({ actor, n }) => !link.peer.has(actor, n)),
    );
  }

  #latestNotesAt(paths: readonly Path[]): Note[] {
    const { engine } = this.#parts.core;
    return paths
      .flatMap((path) => ofKind(engine.storedRecord(path)?.entries ?? [], 'live').map((entry) => ({ path, entry })))
      .sort((a, b) => a.entry.time - b.entry.time)
      .slice(-RECENT_MAX)
      .map(({ path, entry }) => {
        const writer = new Writer();
        writer.byteStringBlob(path);
        writeStoredRecord(writer, { entries: [entry], causalContext: null });
        return { actor: entry.actor, n: entry.n, sealed: (this.#cipher as NoteCipher).seal(writer.finish()) };
      });
  }

  #send(link: Link, notes: readonly Note[]): void {
    const { core } = this.#parts;
    if (notes.length > 0) link.send({ type: 'rights-notes', notes: encodeNotes(notes) }, core.batch());
  }

  // ---------------------------------------------------------------- taking back

  /** Handles the message `rights-notes`. Ignores what it cannot open, such as the notes of an ended key. Throws `Malformed`. */
  returned(link: Link, bytes: Uint8Array): void {
    if (this.#hasReturned.has(link)) return;
    this.#hasReturned.add(link);
    const { core, inquiries, now } = this.#parts;
    const lost = decodeNotes(bytes)
      .flatMap(({ sealed }) => this.#open(sealed) ?? [])
      .filter(
        ({ entry: { actor, n, expires } }) => !core.engine.clock.has(actor, n) && (expires || Infinity) > now().wallMs,
      );
    for (const change of lost) if (isRevocationPath(change.path)) this.#write(this.#revocationFrom(change));
    const changes = lost.filter(({ path, entry }) => isChangeOfRight(path) && doubtFrom(core.engine, path, entry));
    if (changes.length > 0) this.#awaited.set(link, { changes, inquiry: inquiries.begin() });
    this.sweep();
  }

  #open(sealed: Uint8Array): Change | undefined {
    const plain = this.#cipher?.open(sealed);
    if (plain === undefined) return undefined;
    const reader = new Reader(plain);
    return { path: reader.byteStringBlob(), entry: readStoredRecord(reader).entries[0] as Entry };
  }

  /** Of a user's cutoffs the latest counts, so the lost one is added beside any other. */
  #revocationFrom({ path, entry: { body, expires } }: Change): Edit | null {
    const known = ofKind(this.#parts.core.engine.read(path).entries, 'live');
    return known.some((each) => each.body.join() === body.join()) ? null : addValue(path, body, expires);
  }

  sweep(): void {
    const { core, inquiries } = this.#parts;
    for (const [link, { changes, inquiry }] of this.#awaited) {
      const lost = changes.filter(({ entry: { actor, n } }) => !core.engine.clock.has(actor, n));
      const dots = clockOf(lost.map(({ entry }) => entry));
      const isLost = inquiries.areLost(dots, inquiry);
      if (isLost) for (const { path, entry } of lost) this.#write(doubtFrom(core.engine, path, entry));
      if (isLost || link.state === 'closed') this.#awaited.delete(link);
    }
  }

  #write(edit: Edit | null): void {
    if (edit === null) return;
    this.#parts.writing.applyWhole([edit]);
    this.#parts.core.count('recovery: lost change of a right returned');
  }
}
