/**
 * What a connection remembers between commands, and the commands that change it. It knows nothing of sockets.
 *
 *     anonymous ──AUTH──▶ ready ──MULTI──▶ queueing ──a command is refused──▶ doomed
 *                           ▲                 │                                 │
 *                           └─────────────────┴─────────EXEC or DISCARD─────────┘
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';
import type { Login } from './access.ts';
import { type Arguments, keysIn, numberOf, type Request, syntaxError } from './commands/command.ts';
import type { Cursors } from './commands/cursors.ts';
import { commandOf, noSuchDatabase, type SessionCommand, unknownSubcommand } from './commands/table.ts';
import { nameOf } from './data/values.ts';
import { helloOf, infoOf, type ServerFacts } from './info.ts';
import { Job } from './job.ts';
import type { KeyCounts } from './key-counts.ts';
import { COMMAND } from './limits.ts';
import { loadingError } from './loading.ts';
import { WORD_BYTES } from './parser.ts';
import { type Bytes, OK, type Protocol, RedisError, type Reply, status } from './replies.ts';

export interface SessionParts {
  readonly id: number;
  readonly cursors: Cursors;
  readonly keyCounts: KeyCounts;
  readonly facts: () => ServerFacts;
  /** Undefined while the client is anonymous. */
  readonly login: () => Login | undefined;
  readonly logIn: (userName: string | undefined, password: string) => Promise<void>;
  /** Aborted when the client has gone, or the node closes. */
  readonly signal: AbortSignal;
}

interface Queue {
  readonly requests: Request[];
  wordCount: number;
  bytes: number;
}

/** The longest time that a timer takes, about 25 days. It stands for the timeout 0 of `WAIT`, which has no limit. */
const WAIT_MS_MAX = 2 ** 31 - 1;

const QUEUED = status('QUEUED');
const BEFORE_AUTH: ReadonlySet<string> = new Set(['auth', 'hello', 'quit']);
const WITHIN_MULTI: ReadonlySet<string> = new Set(['exec', 'discard', 'quit']);
const WITHOUT_DATABASE: ReadonlySet<string> = new Set(['ping', 'echo', 'time', 'command', 'unwatch']);

export const bytesIn = (words: readonly Bytes[]): number => words.reduce((sum, { length }) => sum + length, 0);

export class Session {
  protocol: Protocol = 2;
  /** The client has sent `QUIT`. */
  hasQuit = false;
  readonly #parts: SessionParts;
  /** Undefined outside `MULTI`. */
  #queue: Queue | 'doomed' | undefined;
  /** The missing right that has doomed the transaction. `EXEC` repeats it, because some clients report only that reply. */
  #refusal: unknown;
  /** False after a refused `SELECT`. Some clients carry on, and a pipeline always does, with commands for another database. */
  #hasDatabase = true;
  /** What the client has said about itself. */
  readonly #labels = { name: '', 'lib-name': '', 'lib-ver': '' };

  constructor(parts: SessionParts) {
    this.#parts = parts;
  }

  get heldBytes(): number {
    return typeof this.#queue === 'object' ? this.#queue.bytes + WORD_BYTES * this.#queue.wordCount : 0;
  }

  /** The caller must finish a job, or await a promise, before it passes the next command. Throws the error to reply with. */
  run(words: readonly Bytes[]): Reply | Job | Promise<Reply> {
    const name = words[0]!.toLowerCase();
    const login = this.#parts.login();
    if (name === 'select') this.#noteSelect(words);
    // A load balancer's check has no token.
    if (name === 'ping' && login === undefined) this.#checkLoaded(name);
    if (login === undefined && !BEFORE_AUTH.has(name)) throw noAuth();
    if (this.#queue !== undefined && !WITHIN_MULTI.has(name)) return this.#enqueue(this.#queue, name, words);
    const command = commandOf(name, words);
    const args = words.slice(1) as unknown as Arguments;
    if (!('run' in command)) return this.#runOwn(name as SessionCommand, args);
    this.#checkDatabase(name);
    this.#checkLoaded(name);
    return new Job(login!.keyspace, this.#parts.cursors, { name, command, args });
  }

  /** A `SELECT 0` inside `MULTI` may never run, so it does not count. */
  #noteSelect(words: readonly Bytes[]): void {
    if (words.length !== 2 || words[1] !== '0') this.#hasDatabase = false;
    else if (this.#queue === undefined) this.#hasDatabase = true;
  }

  #checkDatabase(name: string): void {
    const isLoneSelect = name === 'select' && this.#queue === undefined;
    if (!this.#hasDatabase && !isLoneSelect && !WITHOUT_DATABASE.has(name)) throw noSuchDatabase();
  }

  /** Clients send `SELECT` and `COMMAND` as they connect. */
  #checkLoaded(name: string): void {
    if (this.#parts.facts().isLoading && name !== 'select' && name !== 'command') throw loadingError();
  }

  #runOwn(name: SessionCommand, args: readonly Bytes[]): Reply | Job | Promise<Reply> {
    switch (name) {
      case 'auth':
        if (args.length > 2) throw syntaxError();
        return this.#parts.logIn(args.length === 2 ? nameOf(args[0]!) : undefined, args.at(-1)!).then(() => OK);
      case 'hello':
        return this.#hello(args);
      case 'client':
        return this.#client(args);
      case 'info':
        return infoOf(args, this.#parts.facts(), this.#parts.login()!, this.#parts.keyCounts);
      case 'multi':
        this.#queue = { requests: [], wordCount: 0, bytes: 0 };
        return OK;
      case 'exec':
      case 'discard':
        return this.#endQueue(name);
      case 'wait':
        return this.#wait(numberOf(args[0]!), numberOf(args[1]!));
      case 'quit':
        this.hasQuit = true;
        return OK;
      default:
        return unreachable(name);
    }
  }

  #enqueue(queue: Queue | 'doomed', name: string, words: readonly Bytes[]): Reply {
    if (name === 'multi') throw new RedisError('ERR MULTI calls can not be nested');
    // It stays so if a check throws.
    this.#queue = 'doomed';
    const command = commandOf(name, words);
    if (!('run' in command)) throw new RedisError('UNSUPPORTED Command not allowed inside a transaction');
    this.#checkDatabase(name);
    this.#checkLoaded(name);
    const request = { name, command, args: words.slice(1) as unknown as Arguments };
    this.#checkRights(request);
    if (queue === 'doomed') return QUEUED;
    queue.wordCount += words.length;
    queue.bytes += bytesIn(words);
    if (queue.wordCount > COMMAND.wordsMax || queue.bytes > COMMAND.bytesMax)
      throw new RedisError(
        `FAILED a transaction has at most ${COMMAND.wordsMax} arguments and ${COMMAND.bytesMax} bytes`,
      );
    queue.requests.push(request);
    this.#queue = queue;
    return QUEUED;
  }

  /** As in Redis, a missing right is refused before `EXEC`. After an error from `EXEC`, phpredis waits for more replies. */
  #checkRights(request: Request): void {
    const { keyspace } = this.#parts.login()!;
    try {
      for (const key of keysIn(request)) keyspace.checkRight(nameOf(key), request.command.isWrite);
    } catch (error) {
      // The command meets any other error again when it runs.
      if (!hasCode(error, ['NotPermitted'])) return;
      this.#refusal ??= error;
      throw error;
    }
  }

  #endQueue(name: 'exec' | 'discard'): Reply | Job {
    const [queue, refusal] = [this.#queue, this.#refusal];
    this.#queue = this.#refusal = undefined;
    if (queue === undefined) throw new RedisError(`ERR ${name.toUpperCase()} without MULTI`);
    if (name === 'discard') return OK;
    if (refusal !== undefined) throw refusal;
    if (queue === 'doomed') throw new RedisError('EXECABORT Transaction discarded because of previous errors.');
    return new Job(this.#parts.login()!.keyspace, this.#parts.cursors, queue.requests);
  }

  #wait(wanted: number, timeoutMs: number): Promise<Reply> {
    if (timeoutMs < 0) throw new RedisError('ERR timeout is negative');
    const { space } = this.#parts.login()!.keyspace;
    return space.waitForCopies(
      Math.max(0, wanted),
      Math.min(timeoutMs || WAIT_MS_MAX, WAIT_MS_MAX),
      this.#parts.signal,
    );
  }

  async #hello([version = String(this.protocol), ...options]: readonly Bytes[]): Promise<Reply> {
    if (version !== '2' && version !== '3') throw new RedisError('NOPROTO unsupported protocol version');
    let credentials: Bytes[] | undefined;
    let { name } = this.#labels;
    for (let at = 0; at < options.length; ) {
      const option = options[at]!.toLowerCase();
      const end = at + (option === 'auth' ? 3 : 2);
      if (end > options.length || (option !== 'auth' && option !== 'setname')) throw syntaxError();
      if (option === 'auth') credentials = options.slice(at + 1, end);
      else name = checkedLabel(options[at + 1]!);
      at = end;
    }
    if (credentials !== undefined) await this.#parts.logIn(nameOf(credentials[0]!), credentials[1]!);
    if (this.#parts.login() === undefined) throw noAuth();
    this.#labels.name = name;
    this.protocol = version === '3' ? 3 : 2;
    return helloOf(this.protocol, this.#parts.id);
  }

  #client([subcommand = '', ...args]: readonly Bytes[]): Reply {
    const is = (name: string, count: number): boolean => subcommand.toLowerCase() === name && args.length === count;
    if (is('id', 0)) return this.#parts.id;
    if (is('getname', 0)) return this.#labels.name || null;
    if (is('info', 0)) {
      const fields = Object.entries({ id: this.#parts.id, db: 0, resp: this.protocol, ...this.#labels });
      return { type: 'text', text: `${fields.map((field) => field.join('=')).join(' ')}\n` };
    }
    const label = args[0]?.toLowerCase();
    if (is('setname', 1)) this.#labels.name = checkedLabel(args[0]!);
    else if (is('setinfo', 2) && (label === 'lib-name' || label === 'lib-ver'))
      this.#labels[label] = checkedLabel(args[1]!);
    else throw unknownSubcommand(subcommand, 'CLIENT ID, INFO, GETNAME, SETNAME and SETINFO');
    return OK;
  }
}

const noAuth = (): RedisError =>
  new RedisError('NOAUTH Authentication required. The password is a token from "hearsay token create"');

function checkedLabel(label: Bytes): Bytes {
  if (/^[!-~]{0,256}$/.test(label)) return label;
  throw new RedisError(
    'ERR Client names cannot contain spaces, newlines or special characters, or more than 256 bytes.',
  );
}
