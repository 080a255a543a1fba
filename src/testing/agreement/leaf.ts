/**
 * A client that reaches the members through the real leaf protocol: the leaf's gateway, connection and saved view, and the
 * member's session. Only the connections, the sync link's status and the storage are simulated.
 */
import { LeafGateway } from '../../runtime/coordination/leaf/gateway.ts';
import type { LeafConnectivity } from '../../runtime/coordination/leaf/members.ts';
import { decodeMemberMessage } from '../../core/protocol/agreement-leaf.ts';
import type { AgreementRequest, Answer, RowKind, RowRange, ViewedRows } from '../../core/protocol/agreement.ts';
import { type Connection, type DialOnce, MESSAGE_BYTES_MAX } from '../../platform/transport/contract.ts';
import { failure, SimulationFailure } from '../kit/failure.ts';
import type { Random } from '../kit/random.ts';
import { Client, type ClientWorld } from './client.ts';
import { serveLeaf } from './leaf-server.ts';
import type { Member } from './member.ts';

/** How often the leaf looks for a member to keep its sync link with. */
const RELINK_MS = 300;

export class Leaf extends Client {
  /** The only member that it can reach, or null for all. */
  only: Member | null = null;
  readonly #world: ClientWorld;
  readonly #random: Random;
  readonly #saved = new Map<string, Uint8Array>();
  /** Each breaks one open connection. */
  readonly #breakers = new Set<() => void>();
  #listeners = new Map<string, (status: LeafConnectivity) => void>();
  #token: { readonly id: number; readonly prefixes: readonly string[] };
  #linked: Member | null = null;
  #gateway: LeafGateway;

  constructor(name: string, world: ClientWorld, random: Random, prefixes: readonly string[] = ['']) {
    super(name, world, random);
    this.#world = world;
    this.#random = random;
    this.#token = { id: 1, prefixes };
    this.#gateway = this.#open();
    this.#relink();
  }

  /** Whether its token covers the name. */
  permits(name: string): boolean {
    return this.#token.prefixes.some((prefix) => name.startsWith(prefix));
  }

  /** Signs in again as the same user. */
  renewToken(prefixes = this.#token.prefixes): void {
    this.#token = { id: this.#token.id + 1, prefixes };
    this.#emit('status');
  }

  /** Breaks its connections, and loses what is on its way. */
  disconnect(): void {
    for (const breaker of this.#breakers) breaker();
  }

  /** Ends the process without a last save, and starts it from the saved view. Open calls end with `StorageClosed`. */
  restart(): void {
    const closing = this.#listeners.get('closing');
    this.#gateway = this.#open();
    this.#world.timeline.woke();
    closing?.(this.#status());
  }

  override since(signal: AbortSignal): Promise<number> {
    return this.#gateway.since(signal);
  }

  override async submit(request: AgreementRequest, signal: AbortSignal): Promise<Answer> {
    const answer = await this.#gateway.submit(request, signal);
    if (answer.type === 'outcome') this.outcome = answer;
    return answer;
  }

  override wait(kind: RowKind, name: string, after: number, signal: AbortSignal): Promise<void> {
    return this.#gateway.wait(kind, name, after, signal);
  }

  override view(range: RowRange, signal: AbortSignal): Promise<ViewedRows> {
    return this.#gateway.view(range, signal);
  }

  override watch(range: RowRange, signal: AbortSignal): AsyncIterable<ViewedRows> {
    return this.#gateway.watch(range, signal);
  }

  #open(): LeafGateway {
    const listeners = (this.#listeners = new Map());
    const saved = this.#saved;
    return new LeafGateway({
      store: { status: () => this.#status(), on: (name: string, listener: unknown) => listeners.set(name, listener) },
      dial: () => Promise.resolve(this.#dialer()),
      finish: () => undefined,
      storage: {
        load: () => Promise.resolve([...saved]),
        save: async (values) => {
          if (this.#listeners !== listeners) return;
          for (const [key, value] of values) void (value === null ? saved.delete(key) : saved.set(key, value));
        },
      },
      timers: {
        now: () => this.now().monoMs,
        setTimeout: (callback, ms) => this.after(ms, callback),
        clearTimeout: (cancel) => (cancel as (() => void) | undefined)?.(),
      },
    });
  }

  #status(): LeafConnectivity {
    const targets = [...new Set(this.#world.members.map(({ node }) => node))].map((node) => ({
      node,
      state: node === this.#linked?.node ? 'linked' : 'idle',
      addresses: [node],
    }));
    const signIn = { isNeeded: false, reason: null, tokenId: `${this.#token.id}`, read: this.#token.prefixes };
    return { state: 'open', node: '00', cluster: null, peers: { targets }, signIn };
  }

  #emit(name: string): void {
    this.continue(() => this.#listeners.get(name)?.(this.#status()));
  }

  #reachable(): Member[] {
    return this.#world.members.filter((member) => member.machine !== null && (this.only ?? member) === member);
  }

  #relink(): void {
    this.computer.run(RELINK_MS, () => this.#relink());
    const members = this.#reachable();
    if (members.includes(this.#linked as Member)) return;
    this.#linked = members.length === 0 ? null : this.#random.pick(members);
    this.#emit('status');
  }

  #dialer(): DialOnce {
    const { prefixes } = this.#token;
    return (url, opened, failed) => {
      const cancel = this.after(this.offlineMs() + 2 * this.#world.network.delay(), () => {
        const members = this.#reachable().filter(({ node }) => url.startsWith(node));
        if (members.length === 0) return failed(new Error('The connection was refused.'));
        const member = this.#random.pick(members);
        // A member that is paused accepts nothing, and the leaf gives up by itself.
        if (!member.computer.isStopped) opened(this.#connect(member, prefixes));
      });
      return { cancel };
    };
  }

  /** Returns the leaf's end. */
  #connect(member: Member, prefixes: readonly string[]): Connection {
    const { network, timeline } = this.#world;
    timeline.count('leaf connections');
    const endOf = (computer: Client['computer'], check: (bytes: Uint8Array) => void) => {
      /** A code closes the connection. */
      const inbox: (Uint8Array | string)[] = [];
      let isOpen = true;
      const deliver = (): void => {
        if (this.offlineMs() > 0) return computer.run(this.offlineMs() + 1e-3, deliver);
        const first = inbox.shift();
        if (first === undefined || !isOpen) return;
        if (typeof first === 'string') isOpen = false;
        else check(first);
        this.continue(() => (typeof first === 'string' ? connection.onClose(first, '') : connection.onMessage(first)));
      };
      const post = (item: Uint8Array | string): void => {
        inbox.push(item);
        computer.run(network.delay(), deliver);
      };
      const connection: Connection = {
        remote: 'simulated',
        bufferedBytes: 0,
        onMessage() {},
        onClose() {},
        send: (bytes) => {
          if (bytes.length > MESSAGE_BYTES_MAX)
            timeline.fail(new SimulationFailure('MessageTooLarge', `A leaf's message has ${bytes.length} bytes.`));
          if (isOpen) other().post(bytes);
          if (this.lossShare > 0 && this.#random.chance(this.lossShare / 3)) timeline.after(network.delay(), breaker);
        },
        close: (code, reason) => {
          if (code === 'Malformed') timeline.fail(new SimulationFailure(code, `${member.node}: ${reason}`));
          if (isOpen) other().post(code);
          isOpen = false;
          this.#breakers.delete(breaker);
        },
      };
      const other = (): { post: typeof post } => (connection === near.connection ? far : near);
      return { connection, inbox, post };
    };
    const near = endOf(this.computer, (bytes) => {
      const message = decodeMemberMessage(bytes);
      for (const { name } of message.type === 'rows' ? message.changes : [])
        if (!prefixes.some((prefix) => name.startsWith(prefix)))
          failure('RowLeaked', `${member.node} sent ${name} to ${this.name}, whose token does not cover it.`);
    });
    const far = endOf(member.computer, () => {});
    const breaker = (): void => {
      if (!this.#breakers.delete(breaker)) return;
      for (const end of [near, far]) {
        end.inbox.length = 0;
        end.post('Lost');
      }
    };
    this.#breakers.add(breaker);
    serveLeaf(member, far.connection, { id: '', user: this.name, mode: 'write', prefixes, expiresMs: null }, timeline);
    return near.connection;
  }
}
