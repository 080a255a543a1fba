/**
 * Word of who is there: small messages that everybody hears who holds the key that they are about, and that nobody stores. Cursors in a shared text,
 * names beside a list.
 *
 *     share ─▶ every link ─▶ there: new? ─▶ effect `presence`, and on to every other link
 *
 * Who says something numbers it, so that a word which comes by two ways is told once, and an older one not after a newer. What is lost is lost:
 * whoever is there says so again and again, and is gone for others once they have not heard of it for a while (documents/presence.ts).
 *
 * ⚑ bounded: of each peer so much a second is taken, and a peer from whom nothing is heard is told nothing.
 */
import type { Effect, Now, PresenceWord } from '../protocol/terms.ts';
import { toByteString } from '../../crdts/bytes.ts';
import type { Path } from '../../crdts/path.ts';
import type { Core } from './core.ts';
import type { Link } from './link.ts';

/** Of one peer. A leaf speaks for its own users alone; a member hands on what it has heard of many. */
const BYTES_A_SECOND = { leaf: 64 * 1024, member: 1024 * 1024 } as const;
/** Of who said what last; beyond it, and after a while, it is forgotten, and a word may be told twice. */
const KNOWN_MAX = 10_000;
const KNOWN_MS = 60_000;
/** In heartbeats: so long after its last message a peer gets nothing that it would have to make up for. */
const SILENT_BEATS = 3;

interface Taken {
  /** Of the second that began then. */
  bytes: number;
  sinceMs: number;
}

export class Presence {
  readonly #core: Core;
  readonly #effect: (effect: Effect) => void;
  /** The newest word of each who speaks of a key; the oldest first. */
  readonly #known = new Map<string, { readonly number: number; readonly atMs: number }>();
  readonly #taken = new WeakMap<Link, Taken>();

  constructor(core: Core, effect: (effect: Effect) => void) {
    this.#core = core;
    this.#effect = effect;
  }

  /** Tells all who hold its key. */
  share(word: PresenceWord, now: Now): void {
    this.#isNew(word, now);
    this.#tell(word, null, now);
  }

  heard(link: Link, word: PresenceWord, now: Now): void {
    const path = toByteString(word.path);
    const isMeant = this.#core.isHeldHere(path) && (link.rights?.maySpeakOf(path) ?? true);
    if (!isMeant || !this.#hasRoom(link, word, now)) return this.#core.count('presence: passed over');
    if (!this.#isNew(word, now)) return;
    this.#effect({ type: 'presence', word });
    // Whoever has only this one member hears of it from here.
    if (this.#core.role === 'member') this.#tell(word, link, now);
  }

  #tell(word: PresenceWord, source: Link | null, { monoMs }: Now): void {
    const path: Path = toByteString(word.path);
    const author = toByteString(word.author) + path;
    const silentMs = SILENT_BEATS * 1_000 * this.#core.detector.heartbeatS;
    for (const link of this.#core.links.values())
      if (link !== source && link.isReady && link.hasRoom && monoMs - link.heardMs < silentMs && link.wants(path))
        link.sayPresence(author, word, monoMs);
  }

  #isNew({ path, author, number }: PresenceWord, { monoMs }: Now): boolean {
    const name = toByteString(author) + toByteString(path);
    const last = this.#known.get(name);
    if (last !== undefined && last.number >= number && monoMs - last.atMs < KNOWN_MS) return false;
    this.#known.delete(name);
    this.#known.set(name, { number, atMs: monoMs });
    for (const [oldest, { atMs }] of this.#known) {
      if (this.#known.size <= KNOWN_MAX && monoMs - atMs < KNOWN_MS) break;
      this.#known.delete(oldest);
    }
    return true;
  }

  #hasRoom(link: Link, { path, body }: PresenceWord, { monoMs }: Now): boolean {
    const taken = this.#taken.get(link) ?? { bytes: 0, sinceMs: monoMs };
    this.#taken.set(link, taken);
    if (monoMs - taken.sinceMs >= 1_000) {
      taken.sinceMs = monoMs;
      taken.bytes = 0;
    }
    taken.bytes += path.length + body.length;
    return taken.bytes <= BYTES_A_SECOND[link.rights === null ? 'member' : 'leaf'];
  }
}
