/**
 * Records which user made a write. The member that verified the token writes a *note*, a system record that all holders
 * have and no leaf does. A note names exact dots, so one that is missing, old or corrupt yields no user, never a wrong one.
 *
 *     u <actor>          the *spans* of a leaf's actor: "dots 1 to ∞ arrived from node 7f…, signed in as ann"
 *     vu <key's hash>    "this member wrote dots 41 to 45 for a request of ann". The next request for the key replaces it
 *
 * An actor normally has one open span, and so costs one note however much it writes. But a leaf may also forward the
 * writes of others, or forge them (grants.ts). Those dots get a closed span with the sender's name.
 *
 * ⚑ author-sole: a dot has a user only if all its spans name that user, and the node that owns the actor. A span is
 * never shortened, because another member may be accepting dots under it.
 *
 * A span is *open* if it ends at ∞ (`NUMBERS_END`). Notes are stored and replicated, so their paths and the layout of
 * `Span` must not change.
 */
import { fromByteString } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { crc32 } from '../../../crdts/encoding/crc32.ts';
import { type Actor, type Dot, formatActor, NUMBERS_END } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { endOfPrefix, keyPrefixOf, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { type Entry, ofKind, type SentRecord } from '../../../crdts/records/record.ts';
import { decodeValue, setRegister } from '../../../crdts/types/register.ts';
import type { Identity } from './identity.ts';
import { pathOfNode, recordOf } from './node-record.ts';

const ACTOR_NOTES: Path = `${SYSTEM}u`;
/** Inside `MOVE_NOTES` (replica/data/expiry.ts), where members remove the expired ones. */
const REQUEST_NOTES: Path = `${SYSTEM}vu`;

export const isAuthorNote = (path: Path): boolean => path.startsWith(ACTOR_NOTES) || path.startsWith(REQUEST_NOTES);

const DAY_MS = 86_400_000;
/** A request's note may outlive its key, so it expires. It does so at midnight, which loads an idle space only once a day. */
const REQUEST_NOTE_DAYS = 30;
/** Beyond this many spans, the oldest merge into one without a user. */
const SPANS_MAX = 8;

/** A note stores a list of these. */
type Span = [from: number, to: number, user: string | null, node: string | null];

const pathOfActor = (actor: Actor): Path => ACTOR_NOTES + formatActor(actor);

/** Two keys with one hash replace each other's notes. */
const pathOfRequest = (path: Path): Path => REQUEST_NOTES + crc32(fromByteString(keyPrefixOf(path))).toString(16);

/**
 * Returns a function that gives the user who wrote `dot` at `path`, or null if that is not known. `owner` is the node of
 * its actor. It caches what it reads, so use it only until the engine changes.
 */
export function authorsIn(engine: Engine): (path: Path, dot: Dot, owner: string | null) => string | null {
  const hasRequests = engine.hasRecords(REQUEST_NOTES, endOfPrefix(REQUEST_NOTES));
  const notes = new Map<Actor, readonly Entry[]>();
  return (path, { actor, n }, owner) => {
    const note = notes.get(actor) ?? entriesAt(engine, pathOfActor(actor));
    notes.set(actor, note);
    const requests = hasRequests ? entriesAt(engine, pathOfRequest(path)) : [];
    const spans = spansIn([...note, ...requests.filter((entry) => entry.actor === actor)]);
    const covering = spans.filter(([from, to]) => from <= n && n <= to);
    const user = covering[0]?.[2] ?? null;
    // ⚑ author-sole
    return covering.every(([, , other, node]) => other === user && node === owner) ? user : null;
  };
}

/** Returns the user who was last signed in on the node that owns this actor, or null if that is not known. */
export const userOfActor = (engine: Engine, actor: Actor, owner: string): string | null =>
  spansIn(entriesAt(engine, pathOfActor(actor))).findLast(([, , , node]) => node === owner)?.[2] ?? null;

/** The peer that sent records. */
export interface Sender {
  readonly node: string;
  /** Null if its token has none. */
  readonly user: string | null;
}

export class Authors {
  readonly #engine: Engine;
  readonly #identity: Identity;
  readonly #write: (edit: Edit) => void;
  /** Whether any request has a note, or undefined if not known. A range read would be a tenth of a push's time. */
  #hasRequests: boolean | undefined;

  /** `write` makes an event of this member. */
  constructor(engine: Engine, identity: Identity, write: (edit: Edit) => void) {
    this.#engine = engine;
    this.#identity = identity;
    this.#write = write;
  }

  /** Call after every change to a record. */
  changed(path: Path): void {
    if (path.startsWith(REQUEST_NOTES)) this.#hasRequests = undefined;
  }

  /** Call before the records of a leaf with a token are joined. */
  arriving(records: readonly SentRecord[], { node, user }: Sender): void {
    const { clock } = this.#engine;
    const dots = new Clock();
    for (const { path, entries } of records)
      for (const { kind, actor, n } of path[0] === SYSTEM ? [] : entries)
        if (kind !== 'omitted' && !clock.has(actor, n)) dots.add(actor, n);
    let listed: ReadonlySet<Actor> | undefined;
    for (const actor of dots.actors()) {
      const [from, to] = [dots.firstRun(actor, 0)?.from ?? 1, dots.max(actor)];
      const spans = spansIn(ofKind(this.#engine.read(pathOfActor(actor)).entries, 'live'));
      const isSettling = (span: Span): boolean => span[2] === null || (span[2] === user && span[3] === node);
      if (spans.some((span) => span[0] <= from && to <= span[1] && isSettling(span))) continue;
      const owner = this.#identity.nodeOf(actor);
      // A new actor arrives together with the node record that lists it.
      const isOwn = owner === null ? (listed ??= actorsListedIn(records, node)).has(actor) : owner === node;
      if (isOwn && user === null && !spans.some((span) => span[3] === node)) continue;
      // Later dots that are already here may have come with another token.
      const isOpen = isOwn && clock.max(actor) <= to;
      const added: Span = [from, isOpen ? NUMBERS_END : to, user, node];
      this.#write(setRegister(pathOfActor(actor), merged([...spans, added]), 0));
    }
  }

  /** Whether a member has written for a user's request, as far as the notes go back. */
  hasRequests(): boolean {
    return (this.#hasRequests ??= this.#engine.hasRecords(REQUEST_NOTES, endOfPrefix(REQUEST_NOTES)));
  }

  /** Returns the paths of the notes and node records that name the users of these records' new dots. */
  sourcesOf(records: readonly SentRecord[]): Path[] {
    const engine = this.#engine;
    const hasRequests = this.hasRequests();
    const notes = new Set<Path>();
    const actors = new Set<Actor>();
    for (const { path, entries } of records) {
      if (path[0] === SYSTEM) continue;
      if (hasRequests) notes.add(pathOfRequest(path));
      for (const { kind, actor } of entries) if (kind !== 'omitted') actors.add(actor);
    }
    for (const actor of actors) notes.add(pathOfActor(actor));
    const stored = [...notes].filter((path) => engine.storedRecord(path));
    if (stored.length === 0) return stored;
    const owners = new Set([...actors].flatMap((actor) => this.#identity.nodeOf(actor) ?? []));
    return [...stored, ...[...owners].map(pathOfNode)];
  }

  /** Call after this member has written one batch for a user's request. */
  requested(dots: readonly Dot[], user: string, wallMs: number): void {
    const [first, last] = [dots[0], dots.at(-1)];
    if (first === undefined || last === undefined) return;
    const paths = dots.flatMap(({ actor, n }) => this.#engine.pathOf(actor, n) ?? []);
    const notes = new Set(paths.filter((path) => path[0] !== SYSTEM).map(pathOfRequest));
    const expires = (Math.ceil(wallMs / DAY_MS) + REQUEST_NOTE_DAYS) * DAY_MS;
    const span: Span = [first.n, last.n, user, this.#identity.node];
    // The batch is written, so a corrupt note must not throw.
    for (const note of notes)
      if (this.#engine.storedRecord(note) !== null) this.#write(setRegister(note, [span], expires));
  }
}

function actorsListedIn(records: readonly SentRecord[], node: string): Set<Actor> {
  const versions = records.filter(({ path }) => path === pathOfNode(node));
  return new Set(versions.flatMap((record) => recordOf(node, record)?.runs.map(({ actor }) => actor) ?? []));
}

const entriesAt = (engine: Engine, path: Path): readonly Entry[] =>
  ofKind(engine.storedRecord(path)?.entries ?? [], 'live');

function spansIn(entries: readonly Entry[]): Span[] {
  try {
    return entries.flatMap(({ body }) => decodeValue(body) as unknown[]).map((span) => (isSpan(span) ? span : UNKNOWN));
  } catch (error) {
    if (hasCode(error, ['Malformed'])) return [UNKNOWN];
    throw error;
  }
}

const UNKNOWN: Span = [1, NUMBERS_END, null, null];

const isSpan = (value: unknown): value is Span =>
  Array.isArray(value) &&
  value.length === 4 &&
  value.every((item, i) => (i < 2 ? typeof item === 'number' : item === null || typeof item === 'string'));

/** Joins the touching spans of one sender, and keeps at most `SPANS_MAX`. */
function merged(spans: readonly Span[]): Span[] {
  const joined: Span[] = [];
  for (const [from, to, user, node] of spans.toSorted((a, b) => a[0] - b[0])) {
    const earlier = joined.find((span) => span[2] === user && span[3] === node && from <= span[1] + 1);
    if (earlier === undefined) joined.push([from, to, user, node]);
    else earlier[1] = Math.max(earlier[1], to);
  }
  if (joined.length <= SPANS_MAX) return joined;
  const oldest = joined.sort((a, b) => a[1] - b[1]).splice(0, joined.length - SPANS_MAX + 1);
  const from = oldest.reduce((least, span) => Math.min(least, span[0]), NUMBERS_END);
  return [[from, (oldest.at(-1) as Span)[1], null, null], ...joined];
}
