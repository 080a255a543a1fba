/**
 * The members that a session reads from: its own, and a tunnel to each connected one.
 *
 * src/runtime/feed/session.ts describes a *session*, and src/runtime/feed/tunnel.ts the messages of these tunnels.
 */
import { encodeUtf8 } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { backoffMs } from '../../core/cluster/backoff.ts';
import { type Holder, LocalHolder, type ReadRequest, type ReadResult } from './holder.ts';
import type { FeedMember } from './member.ts';
import { RemoteHolder } from './tunnel.ts';

export class Holders {
  readonly #member: FeedMember;
  readonly #prefix: string;
  readonly #changed: (space: string) => void;
  readonly #local: Holder;
  readonly #remote = new Map<string, RemoteHolder>();
  /** The members whose tunnels have closed. */
  readonly #closed = new Map<string, { readonly count: number; readonly retryMs: number }>();
  /** When a read last failed at each member. */
  readonly #failedMs = new Map<string, number>();
  readonly #unwatch: () => void;
  #hasMissed = true;

  /** `changed` is called from within the state machine of the spaces. */
  constructor(member: FeedMember, prefix: string, changed: (space: string) => void) {
    this.#member = member;
    this.#prefix = prefix;
    this.#changed = (space) => void (space.startsWith(prefix) && changed(space));
    this.#local = new LocalHolder(member);
    this.#unwatch = member.spaces.watch(this.#changed);
  }

  /** Opens the missing tunnels. Returns true if changes may have gone unreported since the last call. */
  connect(): boolean {
    const { spaces, environment, limits } = this.#member;
    const openedMs = environment.now().monoMs;
    for (const node of spaces.peers()) {
      if (this.#remote.has(node) || openedMs < (this.#closed.get(node)?.retryMs ?? 0)) continue;
      const channel = spaces.tunnel(node, encodeUtf8(this.#prefix));
      if (channel === undefined) continue;
      const closed = (): void => {
        const { monoMs } = environment.now();
        const count = monoMs - openedMs > limits.quorumMs ? 0 : (this.#closed.get(node)?.count ?? -1) + 1;
        this.#closed.set(node, { count, retryMs: monoMs + backoffMs(count, limits.tickMs, limits.sweepMs) });
        this.#remote.delete(node);
        this.#hasMissed = true;
      };
      this.#remote.set(node, new RemoteHolder(this.#member, channel, { changed: this.#changed, closed }));
      this.#hasMissed = true;
    }
    const hasMissed = this.#hasMissed;
    this.#hasMissed = false;
    return hasMissed;
  }

  all(): (readonly [node: string, holder: Holder])[] {
    return [[this.#member.node(), this.#local], ...this.#remote];
  }

  /** Reads at a serving holder of the space. Rejects with `SpaceUnavailable`, or like `Holder.read`. */
  async read(request: ReadRequest): Promise<ReadResult> {
    const node = this.#holderOf(request.space);
    try {
      return await (this.#remote.get(node) ?? this.#local).read(request);
    } catch (error) {
      this.#failedMs.set(node, this.#member.environment.now().monoMs);
      throw error;
    }
  }

  /** Prefers this member. One that has failed lately comes last: it may be cut off from the others, or have a corrupt record. */
  #holderOf(space: string): string {
    const { spaces, environment, limits } = this.#member;
    const serving = spaces.look((machine) => machine.quorumsOf(space)?.serving);
    const nodes = [this.#member.node(), ...spaces.peers().filter((peer) => this.#remote.has(peer))];
    const forgivenMs = environment.now().monoMs - limits.sweepMs;
    const rankOf = (node: string): number => Math.max(forgivenMs, this.#failedMs.get(node) ?? forgivenMs);
    const [node] = nodes.filter((each) => serving?.has(each)).sort((a, b) => rankOf(a) - rankOf(b));
    if (node !== undefined) return node;
    const text = `No holder of the space ${JSON.stringify(space)} is connected.`;
    throw new HearsayError('SpaceUnavailable', text, { space });
  }

  close(): void {
    this.#unwatch();
    for (const holder of [...this.#remote.values()]) holder.close();
  }
}
