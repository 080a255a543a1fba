/**
 * Restores a document that was deleted on one replica while it was edited on another.
 *
 * A document is stored as *chunks*, each holding one or more changes. A delete removes the chunks that the deleter has
 * seen. The chunk of a concurrent edit survives, but it builds on the removed chunks, so neither Yjs nor Automerge can
 * read it. When such a delete arrives from a peer, this replica still has both the old chunks and the edit. It
 * therefore writes the removed chunks again, as new events. This works without an open editor, and adds no cost to
 * edits when there is no delete.
 *
 *     A: [base] ── delete ─────────────────────────────▶ [base'] [edit]
 *     B: [base] ── edit ── [base] [edit] ── delete arrives: write base again
 *
 * Compacting a document also removes chunks. To tell the two apart, each document has a *root marker*, a record that
 * only a delete removes (crdts/documents/chunk-path.ts).
 *
 * The replica that wrote a surviving chunk restores the document. Because that replica may stay offline, any member
 * that is left with chunks but no root marker restores it too.
 *
 * The delete of a row only covers the chunks of its documents (crdts/deletes/mark.ts), so it needs no rescue. Covered chunks are
 * never written again, because that would undo their purge.
 *
 * A chunk may appear to survive although the peer has deleted it too. This happens if the peer has already dropped the
 * chunk's tombstone: the chunk is then removed here only when the anti-entropy round completes. So if the peer has seen
 * all the surviving chunks, this replica waits until it has all of the peer's events before it decides whether to
 * restore. Meanwhile the removed chunks exist only in memory. A crash in that interval leaves the edit unreadable,
 * unless another replica restores the document.
 */
import { documentOf, isMarker, markerPath } from '../../../../crdts/documents/chunk-path.ts';
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { isBelongingOf } from '../../../../crdts/deletes/cover.ts';
import { type Deletion, deletionsIn } from '../../../../crdts/deletes/mark.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import { type Entry, ofKind, type StoredRecord, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { COMPENSATION_TIME } from '../rules/compensation/values.ts';

/** Bytes of removed chunks that may wait for a decision. Beyond it, all are decided with what is known. */
const WAITING_BYTES_MAX = 64 * 2 ** 20;

export interface RescueParts {
  /** Whether a local delete of this path is in progress. */
  readonly isDeletedHere: (path: Path) => boolean;
  readonly write: (edits: readonly Edit[]) => void;
}

interface Held {
  readonly path: Path;
  readonly entry: Entry;
}

/** What peers have removed from one document since the last decision. */
interface Loss {
  readonly removed: Held[];
  /** Chunks that were live when the root marker was removed, and that justify a restore if they stay. */
  survivors: readonly Held[];
  /** The events that the peer had and this replica lacked. */
  awaited: Clock;
}

export class DocumentRescue {
  readonly #core: Core;
  readonly #parts: RescueParts;
  /** By document. */
  readonly #waiting = new Map<Path, Loss>();
  #waitingBytes = 0;
  /** While a message is applied: what it removes, by document, and the names of the chunks that it adds. */
  readonly #removed = new Map<Path, Held[]>();
  readonly #added = new Set<string>();
  /** The deletions whose marks the message removes. A purge's removals may arrive in any order. */
  #ended: Deletion[] = [];
  #isReceiving = false;

  constructor(core: Core, parts: RescueParts) {
    this.#core = core;
    this.#parts = parts;
  }

  /** Runs `apply`, which applies one message from `link`, and restores the documents that need it. */
  around(link: Link, apply: () => void): void {
    this.#isReceiving = true;
    try {
      apply();
      this.#isReceiving = false;
      let awaited: Clock | undefined;
      for (const [document, all] of this.#removed) {
        const removed = all.filter((held) => !this.#isCovered(held));
        if (removed.length > 0) this.#note(document, removed, link, (awaited ??= link.peer.ahead.clone()));
      }
    } finally {
      this.#isReceiving = false;
      if (this.#removed.size > 0) this.#removed.clear();
      if (this.#ended.length > 0) this.#ended = [];
      if (this.#added.size > 0) this.#added.clear();
    }
    if (this.#waitingBytes > WAITING_BYTES_MAX) this.sweep(true);
  }

  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    if (this.#isReceiving && isMarkPath(path))
      this.#ended.push(...deletionsIn(before.entries).filter(({ parent }) => isBelongingOf(path, parent)));
    const document = this.#isReceiving ? documentOf(path) : null;
    if (document === null || this.#parts.isDeletedHere(path)) return;
    const [had, has] = [before, after].map(({ entries }) => new Set(entries.map(nameOf))) as [Set<string>, Set<string>];
    for (const name of has) if (!had.has(name)) this.#added.add(name);
    // A member has refused what it removes here. Writing that again would get around the rule.
    if (
      ofKind(after.entries, TOMBSTONE).some(
        (tombstone) => tombstone.time === COMPENSATION_TIME && !had.has(nameOf(tombstone)),
      )
    )
      return;
    const gained = after.entries.filter((entry) => !had.has(nameOf(entry)));
    const isCompensatingValue = ({ kind, time }: Entry, replaced: Entry): boolean =>
      kind === 'live' && (time < replaced.time || before.entries.some((each) => each.time === time));
    for (const entry of ofKind(before.entries, 'live')) {
      // A refusal may also put an earlier value in its place. A restore of that could be refused in turn, without end.
      if (has.has(nameOf(entry)) || (gained.length > 0 && gained.every((each) => isCompensatingValue(each, entry))))
        continue;
      addToGroup(this.#removed, document, { path, entry });
    }
  }

  #isCovered({ path, entry }: Held): boolean {
    if (this.#core.engine.marks.coverAt(path)?.covers(entry) === true) return true;
    return this.#ended.some(({ seen }) => seen.has(entry.actor, entry.n));
  }

  #note(document: Path, removed: readonly Held[], { peer }: Link, awaited: Clock): void {
    const loss = this.#waiting.get(document) ?? { removed: [], survivors: [], awaited };
    this.#waiting.set(document, loss);
    loss.awaited = awaited;
    for (const held of removed) {
      loss.removed.push(held);
      this.#waitingBytes += held.entry.body.length;
    }
    const root = markerPath(document, 'root');
    if (removed.some(({ path }) => path === root)) loss.survivors = this.#survivorsIn(document);
    if (this.#core.engine.clock.contains(awaited)) return this.#decide(document, loss);
    if (loss.survivors.every(({ entry }) => peer.has(entry.actor, entry.n))) return;
    // The deleter cannot have seen that chunk. The chunks that the peer has seen may still be removed, so they are
    // written again too.
    for (const held of this.#liveIn(document)) {
      if (!peer.has(held.entry.actor, held.entry.n)) continue;
      loss.removed.push(held);
      this.#waitingBytes += held.entry.body.length;
    }
    this.#decide(document, loss);
  }

  #survivorsIn(document: Path): Held[] {
    const { identity, role } = this.#core;
    const live = this.#liveIn(document);
    const root = markerPath(document, 'root');
    // With a root marker, the chunks of others may belong to a document that was created after the delete.
    const isGuardian = role === 'member' && !live.some(({ path }) => path === root);
    return live.filter(
      ({ path, entry }) =>
        !isMarker(document, path) && !this.#added.has(nameOf(entry)) && (isGuardian || identity.isOwn(entry.actor)),
    );
  }

  #liveIn(document: Path): Held[] {
    return [...this.#core.engine.records(document, endOfPrefix(document))].flatMap(([path, { entries }]) =>
      ofKind(this.#core.engine.marks.coverAt(path)?.show(path, entries) ?? entries, 'live').map((entry) => ({
        path,
        entry,
      })),
    );
  }

  /** Decides for the documents whose awaited events have arrived, or for all documents if `isForced`. */
  sweep(isForced = false): void {
    for (const [document, loss] of this.#waiting)
      if (isForced || this.#core.engine.clock.contains(loss.awaited)) this.#decide(document, loss);
  }

  #decide(document: Path, { removed, survivors }: Loss): void {
    this.#waiting.delete(document);
    for (const { entry } of removed) this.#waitingBytes -= entry.body.length;
    const isKept = ({ path, entry }: Held): boolean =>
      this.#core.engine.pathOf(entry.actor, entry.n) !== null && !this.#parts.isDeletedHere(path);
    if (!survivors.some(isKept)) return;
    try {
      this.#parts.write(removed.map(({ path, entry }) => replaceChunks(path, new Set(), entry.body)));
      this.#core.count('document: restored');
    } catch (error) {
      // This replica may have lost permission to write there. That is not the peer's fault, so the link stays up.
      if (!(error instanceof HearsayError)) throw error;
      this.#core.count('document: not restored');
    }
  }
}

const nameOf = ({ actor, n }: Entry): string => actor + n;
