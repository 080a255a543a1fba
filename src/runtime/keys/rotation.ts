/**
 * Runs the steps of a key rotation (core/cluster/key-rotation.ts). The member that the operator asks coordinates: it reads
 * every member's ring, sends the next step, and repeats. It keeps nothing between two calls, so any member can resume.
 *
 * Requests travel on an open link, or on a connection that is dialled for them. A new key is therefore only as secret as
 * the old one was. After a theft, the operator supplies it instead (`replace`).
 *
 * Invariant: a replacement ends the calls in progress. They act on answers that came under the old key, and would
 * otherwise spread a key of the thief's under the new one.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { firstStep, newestOf, nextStep, type Phase, phaseOf, type Ring } from '../../core/cluster/key-rotation.ts';
import { isCurrent, type MemberEntry } from '../../core/cluster/membership.ts';
import { isRevoked } from '../../core/cluster/revocations.ts';
import { keysOfToken } from '../../core/cluster/token-keys.ts';
import { hex } from '../../core/protocol/terms.ts';
import { refusalOf } from '../../platform/auth/issuer.ts';
import { generateKey, parseKey } from '../../platform/auth/key.ts';
import type { Token, TokenClaims } from '../../platform/auth/token.ts';
import type { Connection, DialOnce } from '../../platform/transport/contract.ts';
import type { SealedConnection } from '../../platform/transport/sealed.ts';
import { syncUrls } from '../../platform/transport/sync-url.ts';
import type { Node } from '../node/node.ts';
import { decodeMessage, encodeMessage, type KeyAnswer, type KeyRequest } from './key-messages.ts';
import type { Keyring } from './keyring.ts';
import { type LockedOut, lockedOutOf, PAGES_MAX, type TokenUse } from './token-uses.ts';

/** How long a member may take to accept a connection, and to answer. An answer waits for at most two fsyncs. */
const DIAL_MS = 2_000;
const ANSWER_MS = 5_000;
/** A rotation takes two steps, and up to two more if another starts at the same time. */
const STEPS_MAX = 4;

const SILENT = 'does not answer';

export interface MemberKeys {
  readonly node: string;
  readonly name: string;
  /** The id of the key that it uses. Null if it has not answered. */
  readonly current: string | null;
  /** The ids of the keys that it accepts, oldest first. */
  readonly accepted: readonly string[];
  /** False if it has no directory, and so forgets a new key when it stops. Null if it has not answered. */
  readonly isSaved: boolean | null;
  /** Why it has not answered, or has not carried out a step. */
  readonly problem: string | null;
}

export interface KeyStatus {
  /** Of the members that have answered. */
  readonly phase: Phase;
  /** The id of the newest key. */
  readonly key: string;
  readonly members: readonly MemberKeys[];
  /** Empty unless the phase is `switched`. */
  readonly lockedOut: readonly LockedOut[];
}

type Asked = Pick<MemberEntry, 'node' | 'name' | 'addresses'>;

interface Reply {
  readonly member: Asked;
  readonly answer?: KeyAnswer;
  readonly problem?: string | undefined;
}

const answersOf = (replies: readonly Reply[]): KeyAnswer[] => replies.flatMap(({ answer }) => answer ?? []);
const ringsOf = (replies: readonly Reply[]): Ring[] => answersOf(replies).map(({ ring }) => ring);
const isComplete = (replies: readonly Reply[]): boolean => replies.every(({ answer }) => answer !== undefined);

export class KeyRotation {
  readonly #keyring: Keyring;
  readonly #node: Node;
  readonly #name: string;
  readonly #dial: DialOnce;
  /** The open requests, by serial number. */
  readonly #asked = new Map<number, { connection: Connection; resolve: (answer?: KeyAnswer) => void }>();
  #serial = 0;
  #replacedCount = 0;
  #rotating: Promise<KeyStatus> | undefined;

  /** Answers other members from now on. `dial` opens a connection with this member's keys. */
  constructor(keyring: Keyring, node: Node, name: string, dial: DialOnce) {
    this.#keyring = keyring;
    this.#node = node;
    this.#name = name;
    this.#dial = dial;
    keyring.onChange((isReplaced) => void (this.#replacedCount += Number(isReplaced)));
    keyring.connections.onNotice = (connection, bytes) => this.#received(connection, bytes);
    keyring.connections.onEnd = (connection) => {
      for (const asked of this.#asked.values()) if (asked.connection === connection) asked.resolve();
    };
  }

  async status(): Promise<KeyStatus> {
    return this.#statusOf(await this.#askAll({}));
  }

  /** Starts a rotation unless one is under way, and takes it as far as the switch. Throws `KeyChangeRefused`. */
  rotate(): Promise<KeyStatus> {
    // Concurrent calls would each add a key.
    return (this.#rotating ??= this.#rotate().finally(() => (this.#rotating = undefined)));
  }

  async #rotate(): Promise<KeyStatus> {
    this.#checkSaved();
    let replies = await this.#askAll({});
    if (phaseOf(ringsOf(replies)) === 'single') {
      const key = generateKey();
      const request = { step: firstStep(ringsOf(replies), key.id, Date.now()), secret: key.text() };
      replies = await this.#askAll(request, replies);
    }
    return this.#statusOf(await this.#advance(replies));
  }

  /** Drops the old keys on all members. Throws `KeyChangeRefused` unless all use the new one, or if it would lock anyone out. */
  async retire(isForced: boolean): Promise<KeyStatus> {
    let replies = await this.#askAll({});
    // A member that has joined with the new key must first learn its rank.
    if (phaseOf(ringsOf(replies)) === 'switched') replies = await this.#advance(replies);
    const status = await this.#statusOf(replies);
    const behind = status.members.filter(({ current }) => current !== status.key).map(({ name }) => name);
    if (behind.length > 0)
      throw refused(`Not known to use the newest key: ${behind.join(', ')}. See "hearsay key status".`);
    if (status.phase === 'single') return status;
    if (!isForced && (status.lockedOut.length > 0 || status.members.some(({ isSaved }) => !isSaved)))
      throw refused('The old key is still needed. "hearsay key status" shows by whom.');
    const step = nextStep(ringsOf(replies), true);
    if (step?.type !== 'retire') return status;
    // A link stays open under the new key only if both of its ends report its handshake hash (key-connections.ts).
    const seen = new Set<string>();
    const all = answersOf(replies).flatMap(({ hashes }) => [...new Set(hashes)]);
    const twice = new Set(all.filter((hash) => seen.has(hash) || !seen.add(hash)));
    const retiring = replies.map(({ member, answer }) =>
      this.#ask(member, { step, hashes: answer?.hashes.filter((hash) => twice.has(hash)) }),
    );
    return this.#statusOf(await Promise.all(retiring));
  }

  /** See `Keyring.takeSupplied`. */
  replace(): { readonly key: string; readonly isChanged: boolean } {
    this.#checkSaved();
    const isChanged = this.#keyring.takeSupplied();
    return { key: this.#keyring.current.id, isChanged };
  }

  /** See `Keyring.exchange`. Resolves once the record of the token's keys is on disk. */
  async exchange(claims: TokenClaims): Promise<Token | undefined> {
    const token = this.#keyring.exchange(claims);
    await this.#node.flush();
    return token;
  }

  #checkSaved(): void {
    if (!this.#keyring.isSaved) throw refused('This member has no directory in which to keep a new key.');
  }

  /** Sends every possible step but `retire`. */
  async #advance(first: readonly Reply[]): Promise<readonly Reply[]> {
    let replies = first;
    for (let count = 0; count < STEPS_MAX; count++) {
      const step = nextStep(ringsOf(replies), isComplete(replies));
      if (step === undefined || step.type === 'retire') break;
      const secret = step.type === 'add' ? await this.#secretOf(step.key.id, replies) : undefined;
      replies = await this.#askAll({ step, secret }, replies);
    }
    return replies;
  }

  async #secretOf(id: string, replies: readonly Reply[]): Promise<string | undefined> {
    const own = this.#keyring.get(id);
    if (own !== undefined) return own.text();
    return answersOf(await this.#askAll({ wanted: id }, replies)).find(({ secret }) => secret !== undefined)?.secret;
  }

  async #statusOf(first: readonly Reply[]): Promise<KeyStatus> {
    const uses: TokenUse[] = [];
    const isSwitched = phaseOf(ringsOf(first)) === 'switched';
    const replies = isSwitched ? await Promise.all(first.map((reply) => this.#readUses(reply, uses))) : first;
    const answers = answersOf(replies);
    const phase = phaseOf(ringsOf(replies));
    const { engine } = this.#node.subject();
    const key = newestOf(ringsOf(replies)).id;
    const lockedOut =
      phase === 'switched'
        ? lockedOutOf(
            uses,
            this.#node.tokens(this.#keyring.ids),
            Math.max(...answers.map(({ sinceMs }) => sinceMs)),
            ({ id, isEnded }) => !isEnded && !keysOfToken(engine, id).seen.includes(key),
            (token) => !refusalOf(token, { isRevoked: () => isRevoked(engine, token), nowMs: Date.now() }),
          )
        : [];
    const members = replies.map(({ member: { node, name }, answer, problem }) => ({
      node,
      name,
      current: answer?.ring.current ?? null,
      accepted: answer?.ring.keys.map(({ id }) => id) ?? [],
      isSaved: answer?.isSaved ?? null,
      problem: problem ?? answer?.error ?? null,
    }));
    return { phase, key, members, lockedOut };
  }

  /** Adds the token uses that a member has seen (token-uses.ts). The member counts as silent if a page fails. */
  async #readUses(reply: Reply, uses: TokenUse[]): Promise<Reply> {
    let usesAfter: string | undefined = reply.answer && '';
    for (let count = 0; usesAfter !== undefined && count < PAGES_MAX; count++) {
      const page: Reply = await this.#ask(reply.member, { usesAfter });
      if (page.answer?.uses === undefined) return { member: reply.member, problem: page.problem ?? SILENT };
      uses.push(...page.answer.uses.items);
      usesAfter = page.answer.uses.next;
    }
    return reply;
  }

  // ---------------------------------------------------------------- asking

  /** This member comes first. One that has not answered `earlier` in this call is not waited for again. */
  async #askAll(request: KeyRequest, earlier: readonly Reply[] = []): Promise<readonly Reply[]> {
    // Its list of members is not the cluster's.
    if (this.#node.isRemoved) throw refused('This node was removed from its cluster. Use a member.');
    const own = { node: this.#node.id, name: this.#name, addresses: [] };
    const silent = new Map(earlier.flatMap((reply) => (reply.answer ? [] : [[reply.member.node, reply]])));
    const others = this.#node.members().filter((member) => isCurrent(member) && member.node !== this.#node.id);
    return Promise.all([own, ...others].map(async (member) => silent.get(member.node) ?? this.#ask(member, request)));
  }

  async #ask(member: Asked, request: KeyRequest): Promise<Reply> {
    if (member.node === this.#node.id) return { member, answer: this.#answer(request) };
    const open = this.#keyring.connections.to(member.node);
    const reply = await this.#askOn(open, member, request);
    // The connection may have been a duplicate, or one that another coordinator had dialled.
    const other = this.#keyring.connections.to(member.node);
    return reply.problem === SILENT && other !== open ? this.#askOn(other, member, request) : reply;
  }

  async #askOn(open: SealedConnection | undefined, member: Asked, ask: KeyRequest): Promise<Reply> {
    const replacedCount = this.#replacedCount;
    const checkNotReplaced = (): void => {
      if (this.#replacedCount === replacedCount) return;
      throw new HearsayError('KeyChangeRefused', 'The key was replaced during the request. See "hearsay key status".');
    };
    const connection = open ?? (await this.#connect(member));
    const serial = ++this.#serial;
    let timer: NodeJS.Timeout | undefined;
    try {
      checkNotReplaced();
      if (typeof connection === 'string') return { member, problem: connection };
      const answer = await new Promise<KeyAnswer | undefined>((resolve) => {
        timer = setTimeout(() => resolve(undefined), ANSWER_MS).unref();
        this.#asked.set(serial, { connection, resolve });
        connection.sendNotice(encodeMessage({ serial, ask }));
      });
      checkNotReplaced();
      return answer === undefined ? { member, problem: SILENT } : { member, answer };
    } finally {
      clearTimeout(timer);
      this.#asked.delete(serial);
      if (open === undefined && typeof connection !== 'string') connection.close('Closing', 'the request is answered');
    }
  }

  /** A member may have no link to this one. Returns a connection that says no hello, or the problem. */
  async #connect({ node, addresses }: Asked): Promise<SealedConnection | string> {
    const attempts = addresses.map((address) => this.#dialOnce(address, node));
    const results = await Promise.all(attempts);
    const [first, ...spare] = results.filter((result) => typeof result !== 'string');
    for (const connection of spare) connection.close('Closing', 'another address has answered');
    const hasOtherKey = results.includes('WrongKey');
    return first ?? (hasOtherKey ? 'has another key; run "hearsay key replace" on it' : 'is unreachable');
  }

  /** Resolves to the connection, or to an error code. */
  #dialOnce(address: string, node: string): Promise<SealedConnection | string> {
    return new Promise<SealedConnection | string>((resolve) => {
      const opened = (connection: Connection): void => {
        const sealed = connection as SealedConnection;
        clearTimeout(timer);
        if (hex(sealed.proven.node) === node) return resolve(sealed);
        sealed.close('Closing', 'another member was expected');
        resolve('Lost');
      };
      const dial = this.#dial(syncUrls(address)[0] as string, opened, (error) =>
        resolve((error as HearsayError).code ?? 'Lost'),
      );
      const timer = setTimeout(() => {
        dial.cancel();
        resolve('Timeout');
      }, DIAL_MS).unref();
    }).catch(() => 'InvalidUrl');
  }

  // ---------------------------------------------------------------- answering

  #received(connection: SealedConnection, bytes: Uint8Array): void {
    const message = decodeMessage(bytes);
    if (message === undefined) return;
    const { serial } = message;
    if ('ask' in message) return connection.sendNotice(encodeMessage({ serial, answer: this.#answer(message.ask) }));
    const asked = this.#asked.get(serial);
    if (asked?.connection === connection) asked.resolve(message.answer);
  }

  #answer(request: KeyRequest): KeyAnswer {
    const keyring = this.#keyring;
    const error = this.#carryOut(request);
    const { ring, sinceMs, isSaved, connections, uses } = keyring;
    const { wanted = '', usesAfter } = request;
    const more =
      usesAfter === undefined ? { hashes: connections.hashes() } : { hashes: [], uses: uses.page(usesAfter) };
    return { ring, sinceMs, isSaved, ...more, secret: keyring.get(wanted)?.text(), error };
  }

  /** Returns the reason for a failure. */
  #carryOut({ step, secret = '', hashes = [] }: KeyRequest): string | undefined {
    if (step === undefined) return undefined;
    const { id, rank } = step.key;
    try {
      const key = step.type === 'add' ? parseKey(secret) : undefined;
      if (key !== undefined && key.id !== id) return 'got a key that does not match its id';
      if (step.type === 'retire') this.#keyring.connections.vouchFor(hashes);
      this.#keyring.apply({ type: step.type, key: { id, rank } }, key);
      return undefined;
    } catch (error) {
      if (error instanceof HearsayError) return error.message;
      throw error;
    }
  }
}

const refused = (why: string): HearsayError => new HearsayError('KeyChangeRefused', `No key was changed. ${why}`);
