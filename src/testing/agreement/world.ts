/** One simulated cluster, and what a test or an operator can do with it. */
import type { AgreementStatus, MachineOptions } from '../../core/agreement/contract.ts';
import type { AgreementRequest, Answer, Operation } from '../../core/protocol/agreement.ts';
import { failure } from '../kit/failure.ts';
import { SeededWorld } from '../kit/seeded-world.ts';
import { Client } from './client.ts';
import { Leaf } from './leaf.ts';
import { Ledger } from './ledger.ts';
import { type Disk, EMPTY_DISK, Member, type Platform } from './member.ts';
import { Network } from './network.ts';

/** How often `until` checks its condition. */
const POLL_MS = 20;

export const nodesOf = (members: readonly Member[]): string[] => [...new Set(members.map(({ node }) => node))];

export class World extends SeededWorld implements Platform {
  readonly ledger = new Ledger(this.timeline);
  readonly network: Network;
  /** Read at each start of a member. */
  limits: NonNullable<MachineOptions['limits']> = {};
  isWan = false;
  /** Whether new clients use the real leaf protocol. */
  hasLeaves = false;
  /** A clone is in here beside its original, with the same node id. */
  readonly members: Member[] = [];
  readonly clients: Client[] = [];
  /** Whether a recovery without an intact majority may have happened. Then each epoch is a history of its own. */
  mayHaveLostSteps = false;
  #requests = 0;

  constructor(seed: number) {
    super(seed, POLL_MS);
    this.network = new Network(this.timeline, this.newRandom(), this.members);
  }

  /** The factor for every duration that follows the members' timeouts. */
  get pace(): number {
    return this.isWan ? 4 : 1;
  }

  /** Starts a member. Node ids are 16 hexadecimal digits: aaaa…, bbbb… and so on. */
  addMember(node = 'abcdef12'.charAt(this.members.length).repeat(16), disk: Disk = EMPTY_DISK): Member {
    const member = new Member(node, disk, this.newRandom(), this);
    this.members.push(member);
    member.start();
    return member;
  }

  removeMember(member: Member): void {
    member.stop(false);
    this.members.splice(this.members.indexOf(member), 1);
  }

  addClient(name = `client ${this.clients.length + 1}`): Client {
    const client = new (this.hasLeaves ? Leaf : Client)(name, this, this.newRandom());
    this.clients.push(client);
    return client;
  }

  /** Adds a leaf whose token covers `prefixes`. */
  addLeaf(prefixes: readonly string[]): Leaf {
    const leaf = new Leaf(`leaf ${this.clients.length + 1}`, this, this.newRandom(), prefixes);
    this.clients.push(leaf);
    return leaf;
  }

  /** Restarts a member immediately, from `disk` if it is given. */
  restart(member: Member, disk?: Disk): void {
    member.stop(false);
    member.disk = disk ?? member.disk;
    member.start();
  }

  status(member: Member): AgreementStatus | undefined {
    return member.machine?.status();
  }

  /** A member of `group` that takes itself for the leader. */
  leader(group: readonly Member[] = this.members): Member | undefined {
    return group.find((member) => this.status(member)?.leader === member.node);
  }

  request(member: Member, operation: Operation): AgreementRequest {
    return { id: (++this.#requests).toString(16).padStart(32, '0'), since: member.machine?.revision ?? 0, operation };
  }

  /** Makes one try at a member, without a client. Resolves with `lost` if it has no answer after `limitMs`. */
  try(member: Member, what: Operation | AgreementRequest, limitMs = 1_000 * this.pace): Promise<Answer> {
    const request = 'id' in what ? what : this.request(member, what);
    return new Promise((resolve) => {
      const settle = (answer: Answer): void => {
        this.timeline.woke();
        resolve(answer);
      };
      member.computer.run(0, () => member.submit(request, settle));
      this.timeline.after(limitMs, () => settle({ type: 'lost' }));
    });
  }

  /** Whether every member of `group` answers a read within `limitMs` times the pace. */
  async serves(limitMs: number, group: readonly Member[] = this.members): Promise<boolean> {
    const endMs = this.timeline.nowMs + limitMs * this.pace;
    for (const member of group)
      while ((await this.try(member, { type: 'read', kind: 'key', name: 'probe' })).type !== 'outcome') {
        if (this.timeline.nowMs > endMs) return false;
        await this.sleep(100);
      }
    return true;
  }

  async mustServe(limitMs: number, when: string, group?: readonly Member[]): Promise<void> {
    if (await this.serves(limitMs, group)) return;
    for (const member of this.members) this.timeline.note(`${member.node}: ${JSON.stringify(this.status(member))}`);
    failure('NoService', `Requests still fail ${(limitMs * this.pace) / 1_000} s ${when}.`);
  }

  /** Runs `agreement init` on the first of `group`, and waits until all of them serve. */
  async found(voters: readonly Member[], trustDisks = false, group: readonly Member[] = this.members): Promise<void> {
    await this.sleep(300);
    const command = { type: 'init', members: nodesOf(group), voters: nodesOf(voters), trustDisks } as const;
    const error = await group[0]?.command(command);
    if (error) failure('NoService', `\`init\` failed without a fault: ${error.message}`);
    await this.mustServe(5_000, 'after `init`', group);
  }

  /** Ends every fault of the network, the disks and the processes. */
  stopFaults(): void {
    this.timeline.note('all faults end');
    this.network.heal();
    this.network.lateShare = 0;
    for (const client of this.clients) client.lossShare = 0;
    for (const member of this.members) {
      member.syncMs = 2;
      member.computer.run(0, () => this.members.includes(member) && member.start());
    }
  }

  /** Runs `main`, and then the ledger's last checks. */
  async run(main: () => Promise<void>): Promise<void> {
    await this.timeline.run(main);
    for (const member of this.members) member.stop(false);
    this.ledger.finish();
  }
}
