/** Members and devices of wire.ts, whose members can be lost and restored. A device that is online redials by itself. */
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { Grant } from '../../../src/core/cluster/grants.ts';
import { setWindow } from '../../../src/core/cluster/recovery-window.ts';
import { turnedAwayIn } from '../../../src/core/cluster/turned-away.ts';
import type { ReplicaOptions } from '../../../src/core/replica/contract.ts';
import { refusalsIn } from '../../../src/core/replica/outcomes/stored-refusals.ts';
import { roleInNodeWith } from '../../../src/core/replica/roles.ts';
import type { Rule } from '../../../src/core/replica/rules/validation/rule.ts';
import { type WireNode, World } from './wire.ts';

export const FORBIDDEN = 'forbidden';

/**
 * Nobody may write the value `FORBIDDEN` or delete `locked`. A key that starts with `@name/` is that user's, and one that starts
 * with `?` may be changed but not created.
 */
const rule: Rule = ({ key, oldValue, newValue, token }) =>
  !(key.startsWith('?') && oldValue === undefined) &&
  newValue !== FORBIDDEN &&
  !(key === 'locked' && newValue === undefined) &&
  (!key.startsWith('@') || key.startsWith(`@${token?.user}/`));

export function copyOf({ store }: Pick<WireNode, 'store'>): MemoryStore {
  const copy = new MemoryStore();
  for (const [key, value] of store.range('', '\u0100')) copy.put(key, value);
  return copy;
}

export class Device {
  node!: WireNode;
  /** The index of the member that it dials, or null while it is offline. */
  member: number | null = 0;
  readonly grant: Grant;
  readonly #world: World;
  readonly #options: Partial<ReplicaOptions>;

  constructor(world: World, user: string, grant: Partial<Grant>, options: Partial<ReplicaOptions>) {
    this.grant = { id: '0123456789abcdef', mode: 'write', prefixes: [''], expiresMs: null, user, ...grant };
    this.#world = world;
    this.#options = { role: 'leaf', grant: this.grant, store: new MemoryStore(), ...options };
    this.restart();
  }

  get data(): WireNode['data'] {
    return this.node.data;
  }

  /** The keys of its refused writes. */
  get refused(): string[] {
    return Array.from(refusalsIn(this.node.store), ({ key }) => key);
  }

  /** Like a crash after the last commit. */
  restart(options: Partial<ReplicaOptions> = {}): void {
    this.#world.settle();
    this.node = this.#world.node(this.grant.user ?? '', { ...this.#options, ...options });
  }

  disconnect(): void {
    this.member = null;
    for (const link of [...this.node.links.keys()]) this.#world.cut(link);
  }
}

export class LostCluster {
  readonly world = new World();
  readonly devices: Device[] = [];
  members: WireNode[] = [];
  #backups: MemoryStore[] = [];
  #windowCount = 0;

  constructor(memberCount = 1) {
    this.#start(Array.from({ length: memberCount }, () => new MemoryStore()));
  }

  get member(): WireNode {
    return this.members[0] as WireNode;
  }

  #start(stores: readonly MemoryStore[]): void {
    this.members = stores.map((store, i) =>
      this.world.node(`member ${i}`, { store, makeRole: roleInNodeWith([rule]) }),
    );
    this.member.replica.admin.standAlone(this.world.now());
    for (const [i, member] of this.members.entries())
      for (const other of this.members.slice(0, i)) this.world.connect(member, other);
    this.world.run(1_000);
  }

  device(user: string, grant: Partial<Grant> = {}, options: Partial<ReplicaOptions> = {}): Device {
    const device = new Device(this.world, user, grant, options);
    this.devices.push(device);
    return device;
  }

  /** The default is long enough for the tombstones of deletes to be dropped. */
  run(ms = 4_000): void {
    for (let left = ms; left > 0; left -= 250) {
      for (const { node, member, grant } of this.devices)
        if (member !== null && node.links.size === 0) this.world.connect(node, this.members[member] as WireNode, grant);
      this.world.run(Math.min(left, 250));
    }
  }

  backUp(): MemoryStore[] {
    this.run();
    return (this.#backups = this.members.map(copyOf));
  }

  /** Replaces the members' disks by the backups. With `isRestart`, they keep their disks. All devices are offline afterwards. */
  restore(isRestart = false, backups = this.#backups): void {
    for (const device of this.devices) device.disconnect();
    const stores = (isRestart ? this.members : backups.map((store) => ({ store }))).map(copyOf);
    for (const member of this.members) {
      for (const link of [...member.links.keys()]) this.world.cut(link);
      this.world.nodes.splice(this.world.nodes.indexOf(member), 1);
    }
    this.#start(stores);
  }

  openWindow({ durationMs = 86_400_000, users = null as string[] | null, isClosed = false } = {}): void {
    const now = this.world.now();
    const id = String(isClosed ? this.#windowCount : ++this.#windowCount).padStart(16, '0');
    const window = { id, openedAtMs: now.wallMs, closesAtMs: now.wallMs + durationMs, isClosed, users };
    this.member.replica.admin.writeSystem(setWindow(window), now);
    this.world.run(500);
  }

  decline(): void {
    const now = this.world.now();
    const id = String(++this.#windowCount).padStart(16, '0');
    const window = { id, openedAtMs: now.wallMs, closesAtMs: now.wallMs, isClosed: true, users: null };
    this.member.replica.admin.writeSystem(setWindow({ ...window, outcome: 'declined' }), now);
    this.run(20_000);
  }

  /** The users whom the first member lists as keeping lost data. */
  get listed(): string[] {
    return turnedAwayIn(this.member.replica.engine, this.world.now().wallMs).map(({ user }) => user);
  }

  closeWindow(): void {
    this.openWindow({ isClosed: true });
  }

  /** Brings the devices back, one after the other. */
  bringBack(...devices: Device[]): void {
    for (const device of devices) {
      device.member = 0;
      this.run();
    }
  }
}

/** All values under a prefix, by key. A register has its conflicts too. */
export function contentsOf({ data }: Pick<WireNode, 'data'>, prefix = ''): Record<string, unknown> {
  const items = Array.from(data.scan(prefix), ({ key, type, value }) => {
    const conflicts = type === 'register' ? data.register(key).conflicts() : [];
    return [key, conflicts.length > 1 ? conflicts : value()];
  });
  return Object.fromEntries(items);
}
