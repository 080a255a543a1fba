/** A member as its Redis port sees it (src/api/redis/contract.ts). It is loaded only with that port. */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { isDeadlinePath } from '../../../crdts/deadlines/deadline-path.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { type Entry, NO_BYTES } from '../../../crdts/records/record.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { userOf } from '../../core/cluster/fair-share.ts';
import { writableOf } from '../../core/cluster/grants.ts';
import type { Level } from '../../core/quorum/levels.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { Catalog } from '../../core/schema/catalog.ts';
import { QUORUM_TIMEOUT_MS } from '../../runtime/node/limits.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { MemberSpaces } from '../../runtime/spaces/member-spaces.ts';
import type { Caller } from '../http/route.ts';
import { type Authority, callerAs, checkKey, checkMode, hasEnded, OWNER } from '../http/server/callers.ts';
import type { Changes, ClientSpace, RedisStore, SpaceCopy, Token } from '../redis/contract.ts';
import type { ApiSpace } from '../types/api-spaces.ts';
import type { ApiStore } from '../types/api-store.ts';
import type { RunningHost } from '../types/hosts.ts';

interface Member {
  readonly store: ApiStore;
  readonly node: Node;
  readonly spaces: MemberSpaces<ApiSpace>;
  /** Undefined if the node has no key. */
  readonly authority: Authority | undefined;
  readonly hasRules: boolean;
  /** The node's default. */
  readonly w: Level | undefined;
}

export function redisStoreOf(member: Member): RedisStore {
  const { store, node, spaces, authority } = member;
  const { holders } = replicaOf(store);
  return {
    node: node.id,
    isReady: () => store.status().isReady,
    isConnected: () => node.hasMember,
    isBehind: () => holders.isBehind(),
    withoutToken: () => (authority === undefined ? new CallerSpace(member, store, OWNER, '') : undefined),
    verify: (text) => tokenOf(member, authority!, text),
    otherHolders: (space) => (space === '' ? spaces.running.peers() : spaces.route(space).nodes),
    tunnel: (peer) => spaces.tunnel(peer, 'permits', NO_BYTES),
    onTunnel: (accept) => spaces.onTunnel('permits', accept),
    until: (holds, timeoutMs) => spaces.running.until(holds, { timeoutMs }),
  };
}

function tokenOf(member: Member, authority: Authority, text: string): Token {
  const { store, spaces } = member;
  const token = authority.keyring.verify(text, { isRevoked: authority.isRevoked, nowMs: Date.now() });
  const caller = callerAs(token);
  return {
    rights: token,
    hasEnded: () => hasEnded(caller, authority) || authority.keyring.hasEnded(token),
    inDefaultSpace: () => new CallerSpace(member, store, caller, ''),
    async inSpace(name, { signal, changed, revoke }) {
      const grant = await spaces.rights.grant(token, name, { signal, changed });
      checkHeld(member, name);
      const opened = await spaces.open(name, {}, { user: userOf(token), revoke });
      signal.addEventListener('abort', () => opened.release());
      return new CallerSpace(member, opened.store, callerAs(grant), name);
    },
  };
}

function checkHeld({ spaces }: Member, space: string): void {
  if (spaces.route(space).isHere) return;
  const text =
    'This member does not hold the space, or not yet. Connect to one that "hearsay spaces where" lists, or wait for "hearsay placement --wait".';
  throw new HearsayError('SpaceUnavailable', text, { space });
}

const replicaOf = (data: ApiStore): Replica => hostOf(data).context!.observed as Replica;

const copies = new WeakMap<Replica, SpaceCopy>();

class CallerSpace implements ClientSpace {
  readonly name: string;
  readonly user: string;
  readonly prefixes: readonly string[] | null;
  readonly records: RunningHost;
  readonly copy: SpaceCopy;
  readonly hasRules: boolean;
  readonly #member: Member;
  readonly #data: ApiStore;
  readonly #replica: Replica;
  readonly #caller: Caller;

  constructor(member: Member, data: ApiStore, caller: Caller, name: string) {
    this.#member = member;
    this.#data = data;
    this.#replica = replicaOf(data);
    this.#caller = caller;
    this.name = name;
    this.user = userOf(caller.token);
    this.prefixes = caller.prefixes;
    this.hasRules = member.hasRules;
    // A read-only store has no Redis port.
    this.records = hostOf(data) as RunningHost;
    this.copy = copies.get(this.#replica) ?? new ReplicaCopy(this.#replica);
    copies.set(this.#replica, this.copy);
  }

  /** The cluster may get rules while a client is connected. */
  get isValidated(): boolean {
    return this.#replica.rules?.evaluator.appliesTo(this.#caller.token) === true;
  }

  catalog(): Catalog {
    return this.records.context!.trash!.catalog;
  }

  async catchUp(): Promise<void> {
    if (this.#replica.holders.isBehind() && this.#member.spaces.route(this.name).nodes.length > 0)
      await this.#data.synced?.({ timeoutMs: QUORUM_TIMEOUT_MS });
  }

  checkOpen(): void {
    checkHeld(this.#member, this.name);
    // Any read throws once the copy has ended.
    this.records.entries(SYSTEM);
  }

  checkRight(key: string, isWrite: boolean): void {
    if (isWrite) checkMode(this.#caller, { needs: 'write' });
    checkKey(this.#caller, key, isWrite);
  }

  writablePrefixes(): readonly string[] {
    checkMode(this.#caller, { needs: 'write' });
    return this.#caller.token === null ? [''] : writableOf(this.#caller.token);
  }

  checkEdits(edits: readonly Edit[], read: (path: Path) => readonly Entry[], nowMs: number): void {
    this.#replica.rules?.clientEdits.check(edits, this.#caller.token, read, nowMs);
  }

  commit({ edits, largeRemoval, retimed }: Changes): PromiseLike<unknown> {
    this.#beforeWrite();
    const { isValidated } = this;
    const { token } = this.#caller;
    const deadlines = isValidated ? edits.filter(({ path }) => isDeadlinePath(path)) : [];
    for (const edit of deadlines) this.#replica.rules?.clientEdits.allowDeadline(edit, retimed.get(edit.path) ?? []);
    // Without options, the node's defaults apply, which is faster.
    const options = token === null && !isValidated ? undefined : { w: this.#member.w, scope: { token } };
    return largeRemoval === undefined
      ? this.records.write(edits, options)
      : this.records.removeUnder(largeRemoval, options);
  }

  removeExpired(key: Path): void {
    this.#beforeWrite();
    void this.records.removeUnder(key, {});
  }

  /** Throws if the client must not write now. */
  #beforeWrite(): void {
    const { node, spaces } = this.#member;
    node.checkGuards();
    if (this.name !== '' && !spaces.has(this.name)) spaces.countCreation(this.name, this.#caller.token!);
  }

  async waitForCopies(wanted: number, timeoutMs: number, signal: AbortSignal): Promise<number> {
    // The receipt of an empty write covers all that this node has written.
    const receipt = await this.records.write([], {});
    const count = Math.min(1 + wanted, this.#replica.holders.copies() ?? 2);
    const nodes = await receipt.replicated({ copies: count, timeoutMs, signal }).then(
      ({ acknowledged }) => acknowledged,
      (error: HearsayError) => {
        if (!hasCode(error, ['QuorumNotReached'])) throw error;
        return error.facts['acknowledged'] as readonly string[];
      },
    );
    return nodes.filter((node) => node !== this.#replica.node).length;
  }
}

class ReplicaCopy implements SpaceCopy {
  readonly #replica: Replica;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  storedRows(start: Path, end: Path): ReturnType<SpaceCopy['storedRows']> {
    return this.#replica.engine.storedRows(start, end);
  }

  onChange(listener: (path: Path) => void): void {
    this.#replica.changeListeners.add(listener);
  }

  countLists(count: number): void {
    this.#replica.engine.lists.capacity = count;
  }

  get actor(): Actor | null {
    return this.#replica.engine.actor;
  }

  isOfLeaf(actor: Actor): boolean {
    const { identity } = this.#replica;
    return identity.nodes().get(identity.nodeOf(actor) ?? '')?.entry.role === 'leaf';
  }

  lastEventOf(actor: Actor, path?: Path): number {
    const { engine } = this.#replica;
    if (path === undefined) return engine.clock.max(actor);
    const record = engine.read(path);
    const own = (record.liveOf?.(actor) ?? record.entries).filter((entry) => entry.actor === actor);
    return own.length > 0 ? Math.max(...own.map(({ n }) => n)) : engine.clock.max(actor);
  }

  hasEvents(events: Clock, path?: Path): boolean {
    const { engine } = this.#replica;
    if (engine.clock.contains(events)) return true;
    if (path === undefined) return false;
    const coverage = engine.coverage(engine.read(path), path);
    let isCovered = true;
    events.forEach((actor, n) => (isCovered &&= coverage.has(actor, n)));
    return isCovered;
  }
}
