/**
 * One client's socket. It runs the commands in order, without waiting for earlier writes, so that a pipeline shares its fsyncs.
 *
 *     open ──AUTH, HELLO, WAIT, a permit, a slice of a delete──▶ blocked ──its result──▶ open
 *       └──QUIT, the end of the input, a fatal error──▶ ending ──the last reply is sent──▶ closed
 *
 * Invariants: a command that has run gets its reply before the connection ends, unless the client does not read or is evicted.
 * All memory that the client holds counts in its user's share.
 */
import type { Socket } from 'node:net';
import type { Claim, FairShare } from '../../core/cluster/fair-share.ts';
import type { Logger } from '../types/api-store.ts';
import type { Access, Login } from './access.ts';
import type { Cursors } from './commands/cursors.ts';
import type { ServerFacts } from './info.ts';
import { Job, type Result } from './job.ts';
import type { KeyCounts } from './key-counts.ts';
import {
  ANONYMOUS_COMMAND,
  ANONYMOUS_UNREAD_BYTES_MAX,
  COMMAND,
  UNREAD_BYTES_MAX,
  WAITING_BYTES_MAX,
} from './limits.ts';
import { Parser, WORD_BYTES } from './parser.ts';
import { type Bytes, encode, RedisError, type Reply, replyOfError } from './replies.ts';
import { ReplyQueue } from './reply-queue.ts';
import { bytesIn, Session } from './session.ts';
import type { Turns } from './turns.ts';

/** How long a client may take to read its last replies. */
const LINGER_MS = 10_000;

const CLOSING = new RedisError('FAILED the connection is closing');

/** The user of all clients without a login. */
const ANONYMOUS = '';

/** What the connections of a port share. */
export interface Shared {
  readonly access: Access;
  readonly cursors: Cursors;
  readonly keyCounts: KeyCounts;
  readonly turns: Turns;
  /** The limit on connections with a login. Each takes one *place* in its user's share. */
  readonly places: FairShare;
  readonly memory: FairShare;
  readonly logger: Logger;
  readonly totals: { connections: number; commands: number };
  readonly facts: () => ServerFacts;
}

export class Connection {
  readonly #socket: Socket;
  readonly #shared: Shared;
  readonly #onLogin: () => void;
  readonly #session: Session;
  readonly #replies = new ReplyQueue();
  readonly #lifetime = new AbortController();
  #parser = new Parser();
  #state: 'open' | 'blocked' | 'ending' | 'closed' = 'open';
  #login: Login | undefined;
  /** This connection's parts of the shared limits. */
  #place: Claim | undefined;
  #memory: Claim;
  #claimedBytes = 0;
  /** The command in progress, and its size. */
  #job: Job | undefined;
  #jobBytes = 0;
  /** The parser may have a complete command. */
  #hasInput = false;
  #hasInputEnded = false;
  #isSendDue = false;

  constructor(socket: Socket, id: number, shared: Shared, onLogin: () => void) {
    this.#socket = socket;
    this.#shared = shared;
    this.#onLogin = onLogin;
    this.#memory = shared.memory.claim(ANONYMOUS, this.#evict);
    this.#session = new Session({
      id,
      cursors: shared.cursors,
      keyCounts: shared.keyCounts,
      facts: shared.facts,
      login: () => this.#login,
      logIn: async (userName, password) =>
        this.#admit(await shared.access.logIn(userName, password, (reason) => this.end(reason))),
      signal: this.#lifetime.signal,
    });
    socket.on('data', (chunk: Buffer) => this.#received(chunk));
    socket.on('end', () => this.#inputEnded());
    socket.on('drain', () => this.#account());
    socket.on('close', () => this.#closed());
    const login = shared.access.withoutToken();
    if (login !== undefined) this.#admit(login);
  }

  get #user(): string {
    return this.#login?.user ?? ANONYMOUS;
  }

  get #isOver(): boolean {
    return this.#state === 'ending' || this.#state === 'closed';
  }

  // ---------------------------------------------------------------- logins

  #admit(login: Login): void {
    if (this.#isOver) return login.release();
    this.#releaseAll();
    this.#login = login;
    this.#memory = this.#shared.memory.claim(login.user, this.#evict);
    this.#place = this.#shared.places.claim(login.user, this.#evict);
    if (this.#place.take()) this.#onLogin();
    else this.end(new RedisError('ERR max number of clients reached'));
  }

  /** Ends the connection if its login has ended. */
  checkLogin(): void {
    try {
      this.#login?.check();
    } catch (error) {
      this.end(error);
    }
  }

  // ---------------------------------------------------------------- commands

  #received(chunk: Buffer): void {
    if (this.#isOver) return;
    this.#parser.push(chunk);
    this.#hasInput = true;
    this.#shared.turns.run(this.#user, this.#work);
    if (!this.#wantsInput) this.#socket.pause();
  }

  /** A paused socket does not tell that its client has gone, and `WAIT` may last for days. */
  get #wantsInput(): boolean {
    const isWaiting = this.#state === 'blocked' && this.#login !== undefined;
    return this.#isOver || !this.#hasInput || (isWaiting && this.#parser.heldBytes < WAITING_BYTES_MAX);
  }

  /** The client may still read, as `nc` does. But it may be gone as well, so a wait for other members gets only a little more time. */
  #inputEnded(): void {
    this.#hasInputEnded = true;
    const timer = setTimeout(() => this.#lifetime.abort(CLOSING), LINGER_MS).unref();
    this.#socket.once('close', () => clearTimeout(timer));
    this.#send();
  }

  get #canWork(): boolean {
    return this.#state === 'open' && (this.#hasInput || this.#job !== undefined) && !this.#replies.isFull;
  }

  readonly #work = (untilMs: number): void => {
    if (this.#canWork) this.checkLogin();
    while (this.#canWork) {
      if (this.#job === undefined) this.#beginCommand();
      if (this.#job !== undefined) this.#step(this.#job);
      if (performance.now() >= untilMs) break;
    }
    this.#send();
  };

  #beginCommand(): void {
    const words = this.#nextCommand();
    if (words === undefined) return;
    this.#shared.totals.commands++;
    this.#jobBytes = this.#session.heldBytes + bytesIn(words) + WORD_BYTES * words.length;
    try {
      const result = this.#session.run(words);
      if (result instanceof Job) this.#job = result;
      else if (result instanceof Promise) void this.#blockOn(result);
      else this.#replies.add(this.#encode(result));
    } catch (error) {
      this.#replies.add(this.#encodeError(error));
    }
    if (this.#session.hasQuit) this.end();
  }

  #nextCommand(): Bytes[] | undefined {
    try {
      const words = this.#parser.next(this.#login === undefined ? ANONYMOUS_COMMAND : COMMAND);
      this.#hasInput = words !== undefined;
      return words;
    } catch (error) {
      this.end(error);
      return undefined;
    }
  }

  #step(job: Job): void {
    try {
      const result = job.step();
      if (result === undefined) return;
      if (result.reply === undefined) return void this.#pauseFor(job, result.written);
      if (result.written === undefined) this.#replies.add(this.#encode(result.reply));
      else this.#replyAfter(result.written, result.reply);
    } catch (error) {
      this.#replies.add(this.#encodeError(job.explain(error)));
    }
    this.#endJob();
  }

  #endJob(): void {
    this.#job?.release();
    this.#job = undefined;
  }

  /** Waits for permits, or lets the disk and the quorum set the pace of a job that has several batches. */
  async #pauseFor(job: Job, written: Result['written']): Promise<void> {
    this.#state = 'blocked';
    try {
      await written;
    } catch (error) {
      if (!this.#isOver) this.#replies.add(this.#encodeError(job.explain(error)));
      this.#endJob();
    }
    if (this.#isOver) return;
    this.#state = 'open';
    this.#send();
  }

  #replyAfter(written: PromiseLike<unknown>, reply: Reply): void {
    const letGo = this.#replies.hold(this.#encode(reply), this.#jobBytes);
    const settle = (error?: Bytes): void => {
      letGo(error);
      // The other writes of this commit settle first, so that their replies leave together.
      if (!this.#isSendDue) process.nextTick(() => this.#send());
      this.#isSendDue = true;
    };
    written.then(
      () => settle(),
      (error: unknown) => settle(this.#encodeError(error)),
    );
  }

  async #blockOn(result: Promise<Reply>): Promise<void> {
    this.#state = 'blocked';
    const reply = await result.then(
      (value) => this.#encode(value),
      (error: unknown) => this.#encodeError(error),
    );
    if (this.#isOver) return;
    this.#replies.add(reply);
    this.#state = 'open';
    this.#send();
  }

  // ---------------------------------------------------------------- replies

  #encode(reply: Reply): Bytes {
    return encode(reply, this.#session.protocol);
  }

  #encodeError(error: unknown): Bytes {
    const reply = replyOfError(error);
    if (reply === undefined) this.#shared.logger.error({ error }, 'a Redis command failed');
    return this.#encode(reply ?? new RedisError('FAILED internal error. The log of the node has the cause'));
  }

  /** Sends the replies that are ready, and decides what happens next. */
  #send(): void {
    this.#isSendDue = false;
    if (this.#state === 'closed') return;
    const socket = this.#socket;
    const ready = this.#replies.takeReady();
    if (ready !== '') socket.write(ready, 'latin1');
    this.#account();
    const unreadMax = this.#login === undefined ? ANONYMOUS_UNREAD_BYTES_MAX : UNREAD_BYTES_MAX;
    const isIdle = this.#state === 'open' && !this.#hasInput && this.#job === undefined;
    if (this.#state === 'ending') this.#closeIfSent();
    else if (socket.writableLength > unreadMax)
      this.end(
        new RedisError(
          `FAILED more than ${unreadMax} bytes of replies are unread. This command and later ones did not run`,
        ),
      );
    else if (this.#canWork) this.#shared.turns.later(this.#user, this.#work);
    else if (isIdle && this.#hasInputEnded) this.end();
    else if (this.#wantsInput && socket.isPaused()) socket.resume();
  }

  #account(): void {
    if (this.#socket.destroyed) return;
    const jobBytes = this.#job === undefined ? 0 : this.#jobBytes + this.#job.heldBytes;
    const bytes =
      this.#parser.heldBytes +
      this.#session.heldBytes +
      jobBytes +
      this.#replies.heldBytes +
      this.#socket.writableLength;
    const growth = bytes - this.#claimedBytes;
    this.#claimedBytes = bytes;
    if (growth < 0) this.#memory.release(-growth);
    else if (!this.#memory.take(growth)) this.#evict();
  }

  // ---------------------------------------------------------------- ending

  /** Runs no more commands, and closes after the outstanding replies. `reason` is the reply to the next command. Idempotent. */
  end(reason?: unknown): void {
    if (this.#isOver) return;
    this.#state = 'ending';
    this.#endJob();
    this.#parser = new Parser();
    this.#lifetime.abort(CLOSING);
    if (reason !== undefined) this.#replies.add(this.#encodeError(reason));
    // Closing with unread input would reset the connection, and the client could lose its replies.
    this.#socket.resume();
    this.#send();
  }

  #closeIfSent(): void {
    if (!this.#replies.isEmpty) return;
    this.#state = 'closed';
    this.#login?.release();
    const timer = setTimeout(() => this.#socket.destroy(), LINGER_MS).unref();
    this.#socket.once('close', () => clearTimeout(timer)).end();
  }

  /** Frees the room at once. The error is left out if it could pass for the reply to a write that has run. */
  readonly #evict = (): void => {
    if (this.#replies.isEmpty && this.#socket.writable)
      this.#socket.write(
        this.#encode(new RedisError("FAILED this user holds too many of the node's connections or buffers")),
      );
    this.#state = 'closed';
    this.#socket.destroy();
  };

  #closed(): void {
    this.#state = 'closed';
    this.#endJob();
    this.#lifetime.abort(CLOSING);
    this.#releaseAll();
  }

  #releaseAll(): void {
    this.#login?.release();
    this.#place?.release();
    this.#memory.release();
    this.#claimedBytes = 0;
  }
}
