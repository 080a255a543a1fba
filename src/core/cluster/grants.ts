/**
 * Authorisation for leaves: what a member sends to a leaf, what it accepts from one, and which of a leaf's claims it
 * believes. A *grant* is what the leaf's token allows: the key prefixes that it may read, and those that it may write.
 *
 * A leaf has a token but not the cluster key, and is not trusted. Unchecked, its input could do wide harm:
 *
 * - A `complete` message that covers another node's actor makes the member believe it has events that it never
 *   received.
 * - A GC watermark says how far an actor's tombstones may have been dropped. One that is too high forces full
 *   anti-entropy rounds, the slow kind that lists every value that still exists.
 * - A *node record* is a node's entry in the membership table. A forged one with a member's id makes others refuse that
 *   member's links.
 *
 * A member therefore accepts only the following from a leaf:
 *
 * - Records under the prefixes that the token may write.
 * - The leaf's own node record, which must declare it a leaf and list no other node's actor.
 * - The records of the leaf's own operation ids (which make retries idempotent), if it may write. A leaf never receives
 *   the operation records of other nodes. Their absence on the leaf is therefore not taken as a delete, and a leaf's
 *   operation ids apply only on that leaf.
 * - `complete` messages and GC watermarks for the leaf's own actors, as listed in its node record.
 * - `alive` messages, which list the values that still exist, for the leaf's node record and the keys that it may
 *   write. What they imply about other paths is ignored: a leaf's clock is accurate only for its prefixes, so even an
 *   honest leaf cannot know what to omit.
 *
 * Any other input closes the link with `NotPermitted`.
 *
 * A leaf receives the records under its prefixes, the node records of members, the records of members' removals, its
 * own node record, and the notices of its refused writes (src/core/cluster/notices.ts). It receives nothing about other
 * leaves, because there can be very many: every visit to a web page can create one.
 *
 * In a cluster without a key, a leaf has no token and gets the widest grant.
 *
 * Limitation: a leaf is allowed to forward other nodes' writes under its prefixes, because it may hold the last copy. A
 * malicious leaf can therefore send forged contents under a dot that a member has not received yet. The member adds
 * that dot to its clock, and so never gets the real event.
 */
import type { Role } from '../protocol/terms.ts';
import { Clock, type DotSet } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { keysPrefix, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import type { Entry, SentRecord } from '../../../crdts/records/record.ts';
import { bothOf, holdsAll, type Prefixes, prefixesFrom } from './prefixes.ts';
import { type Identity } from './identity.ts';
import { NODES, pathOfNode, readRecord, REMOVALS } from './node-record.ts';
import { NOTICES, noticesOf } from './notices.ts';
import { isRevoked } from './revocations.ts';

/** The claims of a token. */
export interface Grant {
  /** 16 hexadecimal digits, or 24 for a user token. Used to revoke the token. */
  readonly id: string;
  /** For sync, `admin` is the same as `write`. Its extra rights apply only to the HTTP API. */
  readonly mode: 'read' | 'write' | 'admin';
  /** The rights to read (prefixes.ts). The empty one covers all keys. Compare keys with `prefixesOf`, not with these. */
  readonly prefixes: readonly string[];
  /** The expiry as wall-clock time, or null if the token never expires. */
  readonly expiresMs: number | null;
  /** The prefixes that may be written, a subset of `prefixes`. If absent, `mode` applies to all of `prefixes`. */
  readonly writable?: readonly string[];
  /** The application's id of the user who holds the token. */
  readonly user?: string;
  /** When the token was issued, as wall-clock time. Every user token has it. */
  readonly issuedMs?: number;
  /** The size quota of the token's holder. */
  readonly quotaBytes?: number;
  /** The named spaces that the token covers. Absent if there are none. */
  readonly spaces?: readonly SpaceRight[];
  /** How many spaces each member creates for the user. Always present with `spaces`. */
  readonly spacesMax?: number;
  /** The application's own claims. Absent if there are none. */
  readonly claims?: AppClaims;
  /** Makes each right a plain prefix. No token has it. It is for simulations, whose keys have no separators. */
  readonly isPlain?: true;
}

/** What an application says about a user in their token, such as `{ role: 'admin' }`. The values are JSON. */
export type AppClaims = { readonly [name: string]: unknown };

/** A right to one space, or to the spaces whose names `prefix` covers, as it would cover keys. `write` includes reading. */
export type SpaceRight = {
  readonly mode: 'read' | 'write';
  /** The key prefixes that it covers. Default: all keys. */
  readonly keys?: readonly string[] | undefined;
} & ({ readonly name: string; readonly prefix?: undefined } | { readonly prefix: string; readonly name?: undefined });

/** A peer's identity, authenticated before its hello. */
export interface Proven {
  /** 32 hexadecimal digits. */
  readonly node: string;
  readonly role: Role;
  /** The leaf's grant, if it has a token. */
  readonly grant?: Grant | undefined;
}

/** The prefix of operation id records, which make retries idempotent. A leaf holds only its own. */
export const OPERATIONS: Path = `${SYSTEM}o`;

const isWhoIsWho = (path: Path): boolean => path.startsWith(NODES) || path.startsWith(REMOVALS);

/** True for the system records that a leaf may hold. */
export const isForLeaves = (path: Path): boolean => isWhoIsWho(path) || path.startsWith(OPERATIONS);

/** True if the grant allows writing at a user path. */
export function permits(grant: Grant, path: Path): boolean {
  return isUnder(writableOf(grant).map(keysPrefix), path);
}

/** Returns the rights to write, as the app wrote them. */
export const writeRightsOf = ({ mode, prefixes, writable = prefixes }: Grant): readonly string[] =>
  mode === 'read' ? [] : writable;

/** Returns the key prefixes that the grant allows writing. */
export const writableOf = (grant: Grant): readonly string[] => prefixesFor(grant, writeRightsOf(grant));

/** Returns the key prefixes that the grant covers, or null for all keys. */
export const prefixesOf = (grant: Grant | undefined): Prefixes =>
  grant === undefined || grant.prefixes.includes('') ? null : prefixesFor(grant, grant.prefixes);

const prefixesFor = ({ isPlain, user }: Grant, rights: readonly string[]): readonly string[] =>
  isPlain ? rights : prefixesFrom(rights, user);

/** Whether the prefix may be requested. One that equals a right may, and then selects what that right covers. */
export const mayRequest = (grant: Grant | undefined, prefix: string): boolean =>
  holdsAll(prefixesOf(grant), [prefix]) || grant?.prefixes.includes(prefix) === true;

/**
 * Checks that a leaf's grant covers `prefixes`, because members would otherwise refuse the leaf. Throws `NotPermitted`.
 */
export function checkHeld(grant: Grant | undefined, prefixes: readonly string[]): void {
  const others = prefixes.filter((prefix) => !mayRequest(grant, prefix));
  if (others.length === 0) return;
  const text = `This leaf's token does not cover the prefix ${JSON.stringify(others[0])}. Ask for one that does.`;
  throw new HearsayError('NotPermitted', text, { prefixes: others, granted: grant?.prefixes });
}

const isUnder = (prefixes: readonly Path[], path: Path): boolean => prefixes.some((prefix) => path.startsWith(prefix));

export class LeafRights {
  readonly grant: Grant | null;
  #node: string;
  readonly #identity: Identity;
  /** The granted prefixes as paths, or null for all keys. */
  readonly #prefixes: readonly Path[] | null;
  /** The writable prefixes as paths. */
  readonly #writable: readonly Path[];

  constructor(node: string, grant: Grant | null, identity: Identity) {
    this.grant = grant;
    this.#node = node;
    this.#identity = identity;
    this.#prefixes = prefixesOf(grant ?? undefined)?.map(keysPrefix) ?? null;
    this.#writable = grant === null ? [''] : writableOf(grant).map(keysPrefix);
  }

  isRevoked(engine: Engine): boolean {
    return this.grant !== null && isRevoked(engine, this.grant);
  }

  /** Switches to the node id of a reusable writer id that the leaf was given. */
  becomes(node: string): void {
    this.#node = node;
  }

  /**
   * Returns the covered part of the path prefixes that the leaf requests, or undefined if it must be refused. Null
   * requests everything. A leaf of 0.6.0 requests its rights as plain prefixes, and gets what they cover.
   */
  grantedOf(interests: readonly Path[] | null): readonly Path[] | null | undefined {
    if (this.grant === null || this.#prefixes === null) return interests;
    const granted = [...this.#prefixes, SYSTEM];
    const plain = this.grant.prefixes.map(keysPrefix);
    if (!interests?.every((interest) => interest === SYSTEM || isUnder(plain, interest))) return undefined;
    return holdsAll(granted, interests) ? interests : bothOf(interests, granted);
  }

  mayRead(path: Path): boolean {
    if (path.startsWith(NOTICES)) return path.startsWith(noticesOf(this.#node));
    if (path.startsWith(SYSTEM)) return isWhoIsWho(path) && !this.#isOfAnotherLeaf(path.slice(NODES.length));
    return this.#prefixes === null || isUnder(this.#prefixes, path);
  }

  #isOfAnotherLeaf(node: string): boolean {
    return node !== this.#node && this.#identity.nodes().get(node)?.entry.role === 'leaf';
  }

  /** Whether the leaf's claims about which dots are alive at `path` are trusted. */
  isTrustedFor(path: Path): boolean {
    if (path.startsWith(SYSTEM)) return path === pathOfNode(this.#node);
    return isUnder(this.#writable, path);
  }

  /** Narrows path prefixes to the keys that the leaf may write. */
  writableUnder(prefixes: readonly Path[]): readonly Path[] {
    return bothOf(prefixes, bothOf(this.#writable, [keysPrefix('')])) ?? [];
  }

  /** False for operation records from a read-only leaf, which has no operations and could otherwise fill every disk. */
  mayKeep(path: Path): boolean {
    return this.#writable.length > 0 || !path.startsWith(OPERATIONS);
  }

  /** Throws `NotPermitted`. */
  check(record: SentRecord): void {
    const { path, entries } = record;
    const isAllowed = path.startsWith(OPERATIONS)
      ? entries.every((entry) => entry.kind === 'omitted' || this.#mayBeOwn(entry.actor))
      : this.isTrustedFor(path) &&
        (path !== pathOfNode(this.#node) || entries.every((entry) => this.#isOwnNodeRecord(entry)));
    if (!isAllowed) throw notPermitted('a record outside its grant');
    // ⚑ leaf-grant: check before applying. A forged event with the highest possible number would stop this member from
    // writing.
    if (entries.some((entry) => this.#identity.isForged(entry))) throw notPermitted("a forgery of this node's events");
  }

  /**
   * True for a valid version of the leaf's node record. It must not expire, must declare the role leaf, must list the
   * actor that wrote it, and must list no other node's actor.
   */
  #isOwnNodeRecord(entry: Entry): boolean {
    if (entry.kind === 'omitted') return true;
    const record = entry.kind === 'live' ? readRecord(this.#node, entry.body) : null;
    return (
      record !== null &&
      record.entry.role === 'leaf' &&
      entry.expires === 0 &&
      record.runs.some(({ actor }) => actor === entry.actor) &&
      record.runs.every(({ actor }) => this.#mayBeOwn(actor))
    );
  }

  #mayBeOwn(actor: Actor): boolean {
    const node = this.#identity.nodeOf(actor);
    return node === null || node === this.#node;
  }

  /** Checks that all actors in `clock` are the leaf's own, so that it may complete them. Throws `NotPermitted`. */
  checkOwn(clock: Clock): void {
    for (const actor of clock.actors()) if (!this.#isOwn(actor)) throw notPermitted('a round for another node');
  }

  /** Returns the part of an advertised clock that belongs to the leaf's own actors. */
  ownOf(clock: Clock): Clock {
    const own = new Clock();
    clock.forEach((actor, from, to) => {
      if (this.#isOwn(actor)) own.add(actor, from, to);
    });
    return own;
  }

  /** Like `ownOf`, for a set that only supports lookups. */
  ownIn(clock: DotSet): DotSet {
    return { has: (actor, n) => this.#isOwn(actor) && clock.has(actor, n) };
  }

  #isOwn(actor: Actor): boolean {
    return this.#identity.nodeOf(actor) === this.#node;
  }
}

/** Also used for messages that no leaf may send. */
export const notPermitted = (what: string): HearsayError =>
  new HearsayError('NotPermitted', `Not permitted: a leaf sent ${what}.`);
