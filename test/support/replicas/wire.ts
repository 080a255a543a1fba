/**
 * A few replicas with links that deliver at once and in order, and a manual clock. It serves replica tests that need no
 * faults. The simulator (src/testing) covers faults.
 */
import type { Effect, LinkId, Now, Outcome, Role } from '../../../src/core/protocol/terms.ts';
import { createHash } from 'node:crypto';
import { Handles } from '../../../crdts/handles/handles.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { decodeMessage } from '../../../src/core/protocol/codec.ts';
import type { Message } from '../../../src/core/protocol/messages.ts';
import type { Grant, Proven } from '../../../src/core/cluster/grants.ts';
import type { ReplicaOptions } from '../../../src/core/replica/contract.ts';
import { roleInNode } from '../../../src/core/replica/roles.ts';
import { Replica } from '../../../src/core/replica/replica.ts';
import { Random } from '../../../src/testing/kit/random.ts';
import { nextSeed } from '../seeds.ts';

export interface Sent {
  readonly from: string;
  readonly to: string;
  readonly link: LinkId;
  readonly bytes: Uint8Array;
  readonly message: Message | null;
}

export class WireNode {
  /** The outcomes of requests. */
  readonly outcomes: Outcome[] = [];
  readonly name: string;
  readonly role: Role;
  readonly store: OrderedStore;
  readonly replica: Replica;
  readonly data: Handles<unknown>;
  readonly links = new Map<LinkId, WireNode>();
  /** Links to scripted peers, each with the callback that receives its messages. */
  readonly strangers = new Map<LinkId, (bytes: Uint8Array) => void>();
  readonly closed: string[] = [];
  readonly warnings: string[] = [];
  readonly identified: Extract<Effect, { type: 'identified' }>[] = [];
  readonly traced: Extract<Effect, { type: 'traced' }>[] = [];
  /** Every change of a peer's liveness state, as `node state`. */
  readonly livenessChanges: string[] = [];

  constructor(world: World, name: string, options: Partial<ReplicaOptions> = {}) {
    this.name = name;
    this.role = options.role ?? 'member';
    this.store = options.store ?? new MemoryStore();
    const replica = new Replica({
      hash: (bytes) => createHash('sha256').update(bytes).digest(),
      makeRole: roleInNode,
      random: () => 0.5,
      randomBytes: (count) => Uint8Array.from({ length: count }, () => world.random.int(256)),
      now: world.now(),
      name,
      role: 'member',
      cluster: '00'.repeat(16),
      ...options,
      store: this.store,
    });
    this.replica = replica;
    this.data = new Handles({
      entries: (path) => replica.engine.read(path).entries,
      *scan(start, end, reverse) {
        for (const [path, { entries }] of replica.engine.records(start, end, reverse)) yield [path, entries] as const;
      },
      write: (edits) => replica.write(edits, world.now()),
      nowMs: () => world.now().wallMs,
      stocks: {
        get holder() {
          return replica.node;
        },
        receiver: () => replica.stocks.receiver(),
        isFenced: (map) => replica.stocks.isFenced(map),
      },
    });
  }

  count(name: string): number {
    return this.replica.status({ monoMs: 0, wallMs: 0 }).counts[name] ?? 0;
  }
}

export class World {
  /** The source of the ids of nodes and actors. */
  readonly random = new Random(nextSeed());
  readonly nodes: WireNode[] = [];
  readonly sent: Sent[] = [];
  /** Called for every message. Its result is delivered instead, and null drops the message. */
  tap: (sent: Sent) => Uint8Array | null = ({ bytes }) => bytes;
  /** While true, closed batches do not become durable. */
  isDiskStalled = false;
  monoMs = 0;
  /** The initial wall time. */
  beginMs = 1_800_000_000_000;
  #links = 0;
  readonly #sealed: { node: WireNode; batch: number }[] = [];

  now(): Now {
    return { monoMs: this.monoMs, wallMs: this.beginMs + this.monoMs };
  }

  /** Any earlier node on the same store must have ended. */
  node(name: string, options: Partial<ReplicaOptions> = {}): WireNode {
    for (const before of this.nodes.filter(({ store }) => store === options.store)) {
      for (const link of [...before.links.keys()]) this.cut(link);
      this.nodes.splice(this.nodes.indexOf(before), 1);
    }
    const node = new WireNode(this, name, options);
    this.nodes.push(node);
    return node;
  }

  /** `grant`: one of the two is a leaf, and has proven a token. */
  connect(a: WireNode, b: WireNode, grant?: Grant): LinkId {
    const link = this.newLink();
    a.links.set(link, b);
    b.links.set(link, a);
    const proven = ({ replica: { node }, role }: WireNode): Proven => ({ node, role, grant });
    a.replica.connect(link, this.now(), true, grant === undefined ? undefined : proven(b));
    b.replica.connect(link, this.now(), false, grant === undefined ? undefined : proven(a));
    return link;
  }

  newLink(): LinkId {
    return ++this.#links;
  }

  cut(link: LinkId): void {
    for (const node of this.nodes) {
      if (node.links.delete(link)) node.replica.disconnect(link, this.now());
    }
  }

  nameOf(id: string): string {
    return this.nodes.find(({ replica }) => replica.node === id)?.name ?? id;
  }

  /** Bytes sent so far by everyone. */
  get bytes(): number {
    return this.sent.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  /** Runs everything that is due now. Fails if that never ends. */
  settle(): void {
    for (let i = 0; i < 100_000; i++) if (!this.#settleOnce()) return;
    throw new Error('the replicas do not come to rest');
  }

  #settleOnce(): boolean {
    let isBusy = false;
    for (const node of this.nodes) {
      if (node.replica.isDirty) {
        isBusy = true;
        this.#sealed.push({ node, batch: node.replica.closeBatch(this.now()) });
      }
      for (const effect of node.replica.takeEffects()) {
        isBusy = true;
        this.#carryOut(node, effect);
      }
    }
    if (!this.isDiskStalled) {
      for (const { node, batch } of this.#sealed.splice(0)) {
        isBusy = true;
        node.replica.durable(batch, this.now());
      }
    }
    return isBusy;
  }

  #carryOut(node: WireNode, effect: Effect): void {
    if (effect.type === 'identified') node.identified.push(effect);
    if (effect.type === 'traced') node.traced.push(effect);
    if (effect.type === 'liveness') node.livenessChanges.push(`${this.nameOf(effect.node)} ${effect.state}`);
    if (effect.type === 'log' && effect.level === 'warn') node.warnings.push(effect.message);
    if (effect.type === 'outcome') node.outcomes.push(effect.outcome);
    if (effect.type !== 'send' && effect.type !== 'close') return;
    if (effect.type === 'send') node.strangers.get(effect.link)?.(effect.bytes);
    const to = node.links.get(effect.link);
    if (effect.type === 'close') {
      node.closed.push(effect.code);
      return this.cut(effect.link);
    }
    if (to === undefined) return;
    const { link } = effect;
    const sent = { from: node.name, to: to.name, link, bytes: effect.bytes, message: decodeMessage(effect.bytes) };
    this.sent.push(sent);
    const bytes = this.tap(sent);
    if (bytes !== null) to.replica.receive(effect.link, bytes, this.now());
  }

  /** Advances the time by `ms`, and runs everything that falls due. */
  run(ms: number): void {
    const end = this.monoMs + ms;
    this.settle();
    while (this.monoMs < end) {
      const next = Math.min(...this.nodes.map(({ replica }) => replica.nextTickMs()));
      this.monoMs = Math.min(end, Math.max(this.monoMs + 1, next));
      for (const { replica } of this.nodes) replica.tick(this.now());
      this.settle();
    }
  }
}
