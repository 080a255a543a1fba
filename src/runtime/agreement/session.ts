/**
 * One leaf's agreement connection on a member. The token is checked for each call and before each reply, so a
 * connection cannot outlive its rights. A call counts against the limits until its last reply has been sent.
 */
import { createHash } from 'node:crypto';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { bytesOf, changesBetween } from '../../core/agreement/table-rows.ts';
import { splitChanges } from '../../core/agreement/table.ts';
import { type Claim, FairShare, userOf } from '../../core/cluster/fair-share.ts';
import { type Grant, prefixesOf, writableOf } from '../../core/cluster/grants.ts';
import { isSpaceName } from '../../core/cluster/space-name.ts';
import type { Gateway } from '../coordination/gateway.ts';
import { checkRange, permissionOf } from '../../core/protocol/agreement-check.ts';
import {
  classOf,
  decodeLeafMessage,
  encodeMemberMessage,
  LEAF_WINDOW_BYTES,
  type LeafCall,
  type LeafMessage,
  OPEN_MAX,
  type Reply,
} from '../../core/protocol/agreement-leaf.ts';
import {
  type AgreedRow,
  type AgreementRequest,
  type Answer,
  type RowRange,
  TABLE_BYTES_MAX,
} from '../../core/protocol/agreement.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import type { Logger } from '../node/logger.ts';
import { coversKey } from '../../core/cluster/prefixes.ts';

/** The calls of each class, the size of the values in requests, and that of the rows that watches hold. */
type Usage = Record<keyof typeof OPEN_MAX | 'requestBytes' | 'watchedBytes', number>;

const noUsage = (): Usage => ({ request: 0, wait: 0, watch: 0, requestBytes: 0, watchedBytes: 0 });

const CONNECTION_MAX: Usage = { ...OPEN_MAX, requestBytes: 512 * 1024, watchedBytes: 2 * TABLE_BYTES_MAX };

export type MemberLimits = Readonly<Record<keyof Usage, FairShare>>;

/** Below the limits of the member's gateway and state machine, so that leaves cannot use up what its own calls need. */
export const memberLimits = (): MemberLimits => ({
  request: new FairShare(3_072),
  wait: new FairShare(8_192),
  watch: new FairShare(8_192),
  requestBytes: new FairShare(12 * 2 ** 20),
  watchedBytes: new FairShare(256 * 2 ** 20),
});

/** A watch also holds a reference to each row that the token hides. */
const HIDDEN_ROW_BYTES = 8;

/** Small messages let a leaf on a slow network tell progress from silence. */
const PART_BYTES = 16 * 1024;
/** A leaf pings every 10 s, but a hidden tab's timers can run as rarely as once a minute. */
const SILENCE_MS = 150_000;
/** The longest wait for the leaf to confirm what it was sent. */
const STALL_MS = 60_000;

/** How a session reaches named spaces. */
export interface SessionSpaces {
  /** It applies the app's rules to a user. Undefined is the default space. */
  readonly gatewayIn: (space: string | undefined, grant: Grant | undefined) => Gateway;
  /** Resolves with the token's rights inside the space. Rejects with `NotPermitted`, or for now with `AuthorizeFailed`. */
  grantIn(token: Grant, space: string, follow?: { signal: AbortSignal; changed(): void }): Promise<Grant>;
}

export interface SessionParts {
  readonly node: { readonly id: string };
  readonly gateway: Gateway;
  readonly spaces?: SessionSpaces;
  readonly logger: Logger;
  /** Monotonic time. */
  readonly nowMs: () => number;
  /** Shared by all connections. */
  readonly limits: MemberLimits;
  readonly refusalOf: (grant: Grant) => HearsayError | undefined;
}

interface Call {
  readonly id: number;
  readonly class: keyof typeof OPEN_MAX;
  readonly ended: AbortController;
  /** The rights in the connection's space. Undefined if the leaf needed no token. */
  grant: Grant | undefined;
  requestBytes: number;
  watchedBytes: number;
}

export class AgreementSession {
  readonly #connection: Connection;
  readonly #grant: Grant | undefined;
  readonly #parts: SessionParts;
  readonly #closed: () => void;
  /**
   * The namespace of this leaf's request ids: its user, or else its token. A user keeps it when the token is renewed.
   * It is sent in `hello` and hashed into stored ids (`#submit`). Every release must compute both in the same way, or a
   * retry at another member would not be recognized.
   */
  readonly #scope: string;
  readonly #calls = new Map<number, Call>();
  readonly #usage = noUsage();
  readonly #claims: Partial<Record<keyof Usage, Claim>> = {};
  /** The reply that each call waits to send, oldest first. */
  readonly #unsent = new Map<Call, { readonly reply: Reply; readonly sent: () => void }>();
  #gateway: Gateway;
  /** Undefined for the default space. */
  #space: string | undefined;
  #unconfirmedBytes = 0;
  #lastReceivedMs: number;
  #sentMs = 0;
  #isClosed = false;

  constructor(connection: Connection, grant: Grant | undefined, parts: SessionParts, closed: () => void) {
    this.#connection = connection;
    this.#grant = grant;
    this.#parts = parts;
    this.#closed = closed;
    this.#gateway = parts.gateway;
    this.#lastReceivedMs = parts.nowMs();
    this.#scope = grant?.user === undefined ? `token ${grant?.id ?? ''}` : `user ${grant.user}`;
    connection.onClose = (code, reason) => this.close(code, reason);
    connection.onMessage = (bytes) => {
      let message: LeafMessage;
      try {
        message = decodeLeafMessage(bytes);
      } catch {
        return this.close('Malformed', 'Not an agreement message.');
      }
      this.#lastReceivedMs = this.#parts.nowMs();
      this.#receive(message);
    };
    this.#greet();
  }

  #greet(): void {
    this.#connection.send(encodeMemberMessage({ type: 'hello', node: this.#parts.node.id, scope: this.#scope }));
  }

  #enter(space: string): void {
    const { spaces } = this.#parts;
    if (spaces === undefined || this.#space !== undefined || this.#calls.size > 0 || !isSpaceName(space))
      return this.close('Malformed', 'The connection cannot enter this space.');
    this.#space = space;
    this.#gateway = spaces.gatewayIn(space, this.#grant);
    this.#greet();
  }

  /** Closes the connection if its token has ended, or the leaf is silent or does not read. */
  check(): void {
    const nowMs = this.#parts.nowMs();
    if (nowMs - this.#lastReceivedMs > SILENCE_MS) this.close('Silence', 'No agreement message arrived.');
    else if (this.#unsent.size > 0 && nowMs - this.#sentMs > STALL_MS) this.close('TooSlow', 'The leaf does not read.');
    else this.#closeIfEnded();
  }

  /** Idempotent. */
  close(code: string, reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#connection.close(code, reason);
    for (const call of this.#calls.values()) this.#end(call);
    this.#closed();
  }

  /** `id` is a call that has not begun. It is told first, so that the leaf knows that it was not executed. */
  #closeIfEnded(id?: number): boolean {
    const refusal = this.#grant && this.#parts.refusalOf(this.#grant);
    if (refusal === undefined) return false;
    if (id !== undefined) this.#send(id, failureOf(refusal));
    this.close(refusal.code, refusal.message);
    return true;
  }

  #receive(message: LeafMessage): void {
    if (message.type === 'ping') return this.#connection.send(encodeMemberMessage({ type: 'pong' }));
    if (message.type === 'enter') return this.#enter(message.space);
    if (message.type === 'received') {
      this.#unconfirmedBytes = Math.max(0, this.#unconfirmedBytes - message.bytes);
      return this.#flush();
    }
    const { id } = message;
    const known = this.#calls.get(id);
    if (message.type === 'cancel') return known && this.#end(known);
    if (known !== undefined) return this.close('Malformed', 'A call id is in use.');
    if (this.#closeIfEnded(id)) return;
    const call = {
      id,
      class: classOf(message),
      ended: new AbortController(),
      grant: this.#grant,
      requestBytes: 0,
      watchedBytes: 0,
    };
    // This reply is not queued, because no limit would count it. The transport closes if the leaf does not read.
    if (!this.#reserve(call.class, 1)) return this.#send(id, failureOf(overloaded(`open ${call.class} calls`)));
    this.#calls.set(id, call);
    void this.#run(call, message);
  }

  #reserve(what: keyof Usage, amount: number): boolean {
    // Closing is safe for every kind of call: the leaf connects again, and repeats its requests with their ids.
    const claim = (this.#claims[what] ??= this.#parts.limits[what].claim(userOf(this.#grant), () =>
      this.close('Refused', 'The member needs the room for the calls of other users.'),
    ));
    if (amount <= 0) claim.release(-amount);
    else if (this.#usage[what] + amount > CONNECTION_MAX[what] || !claim.take(amount)) return false;
    this.#usage[what] += amount;
    return true;
  }

  #end(call: Call, isAborting = true): void {
    if (this.#calls.get(call.id) !== call) return;
    this.#calls.delete(call.id);
    this.#reserve(call.class, -1);
    this.#reserve('requestBytes', -call.requestBytes);
    this.#reserve('watchedBytes', -call.watchedBytes);
    this.#unsent.get(call)?.sent();
    this.#unsent.delete(call);
    if (isAborting) call.ended.abort();
  }

  /** Never rejects. */
  async #run(call: Call, message: LeafCall): Promise<void> {
    try {
      if (message.type === 'watch') await this.#watch(call, message.range);
      else await this.#reply(call, await this.#answer(call, message));
    } catch (error) {
      if (call.ended.signal.aborted) return;
      if (!(error instanceof HearsayError)) {
        this.#parts.logger.error({ reason: (error as Error).stack }, 'cannot answer an agreement call');
        return this.close('Internal', 'The call could not be handled.');
      }
      // The leaf should go to another member, and cannot know whether its requests were executed.
      if (error.code.startsWith('Storage') || hasCode(error, TEMPORARY)) return this.close(error.code, error.message);
      await this.#reply(call, failureOf(error));
    }
    // Aborting costs time. A finished call needs it only to stop following the rights in its space (`#authorize`).
    this.#end(call, this.#space !== undefined && call.class !== 'request');
  }

  /** Gives a call in a named space its rights there. If they change during a wait or watch, the leaf connects again. */
  async #authorize(call: Call, space: string): Promise<void> {
    if (this.#grant === undefined) return;
    const { signal } = call.ended;
    const changed = (): void => this.close('PrefixesChanged', 'The rights in the space have changed.');
    const follow = call.class === 'request' ? undefined : { signal, changed };
    call.grant = await this.#parts.spaces!.grantIn(this.#grant, space, follow);
    signal.throwIfAborted();
  }

  async #answer(call: Call, message: Exclude<LeafCall, { type: 'watch' }>): Promise<Reply> {
    const { signal } = call.ended;
    const gateway = this.#gateway;
    if (message.type === 'since') return { type: 'revision', revision: await gateway.since(signal) };
    if (message.type === 'submit') return { type: 'answer', answer: await this.#submit(call, message.request) };
    const { kind, name, after } = message;
    checkRange({ kind, name });
    if (this.#space !== undefined) await this.#authorize(call, this.#space);
    checkPermitted(call, 'read', name);
    await gateway.wait(kind, name, after, signal);
    return { type: 'woken' };
  }

  async #submit(call: Call, request: AgreementRequest): Promise<Answer> {
    const { operation } = request;
    const bytes = 'value' in operation ? (operation.value?.length ?? 0) : 0;
    if (!this.#reserve('requestBytes', bytes)) throw overloaded('bytes in open requests');
    call.requestBytes = bytes;
    try {
      if (this.#space !== undefined) await this.#authorize(call, this.#space);
    } catch (error) {
      if (hasCode(error, TEMPORARY)) return { type: 'unavailable', reason: error.message };
      throw error;
    }
    checkPermitted(call, permissionOf(operation), operation.name);
    // Whatever id a leaf chooses, it cannot match one of another token, and so neither learn nor block its outcome.
    const id = createHash('sha256').update(`${request.id}${this.#scope}`).digest('hex').slice(0, 32);
    return this.#gateway.submit({ ...request, id }, call.ended.signal, userOf(this.#grant));
  }

  /** While a reply waits for the leaf, the gateway skips the states in between. */
  async #watch(call: Call, range: RowRange): Promise<void> {
    const { signal } = call.ended;
    checkRange(range);
    if (this.#space !== undefined) await this.#authorize(call, this.#space);
    if (range.isPrefix !== true) checkPermitted(call, 'read', range.name);
    let sent: readonly AgreedRow[] | null = null;
    for await (const { revision, rows: all } of this.#gateway.watch(range, signal)) {
      signal.throwIfAborted();
      const rows = all.filter(({ name }) => permits(call, 'read', name));
      const bytes = rows.reduce((sum, row) => sum + bytesOf(row), (all.length - rows.length) * HIDDEN_ROW_BYTES);
      if (!this.#reserve('watchedBytes', bytes - call.watchedBytes)) throw overloaded('watched rows');
      call.watchedBytes = bytes;
      const changes = changesBetween(sent ?? [], rows);
      if (sent !== null && changes.length === 0) continue;
      sent = rows;
      const parts = splitChanges({ revision, floor: 0, rows: changes, outcomes: [] }, PART_BYTES);
      for (const part of parts) {
        await this.#reply(call, { type: 'rows', revision, changes: part.rows, isLast: part === parts.at(-1) });
      }
    }
  }

  /** Resolves when the reply has been sent, or the call has ended. */
  #reply(call: Call, reply: Reply): Promise<void> {
    return new Promise((sent) => {
      if (call.ended.signal.aborted) return sent();
      this.#unsent.set(call, { reply, sent });
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#unsent.size === 0 || this.#closeIfEnded()) return;
    for (const [call, { reply, sent }] of this.#unsent) {
      if (this.#unconfirmedBytes >= LEAF_WINDOW_BYTES) return;
      this.#unsent.delete(call);
      this.#send(call.id, reply);
      sent();
    }
  }

  #send(id: number, reply: Reply): void {
    const bytes = encodeMemberMessage({ ...reply, id });
    this.#unconfirmedBytes += bytes.length;
    this.#sentMs = this.#parts.nowMs();
    this.#connection.send(bytes);
  }
}

/** The member cannot tell the leaf's rights in a space now. */
const TEMPORARY = ['NotReady', 'AuthorizeFailed'] as const;

function permits({ grant }: Call, permission: 'read' | 'write', name: string): boolean {
  if (grant === undefined) return true;
  return coversKey(permission === 'read' ? prefixesOf(grant) : writableOf(grant), name);
}

function checkPermitted(call: Call, permission: 'read' | 'write', name: string): void {
  if (permits(call, permission, name)) return;
  throw new HearsayError('NotPermitted', `This leaf's token may not ${permission} ${JSON.stringify(name)}.`);
}

const failureOf = ({ code, message }: HearsayError): Reply => ({ type: 'failed', code, message });

const overloaded = (what: string): HearsayError =>
  new HearsayError('Overloaded', `The member has too many ${what}. Try again later.`);
