/** A simulated leaf of one space. It attaches to one serving holder at a time, and gets the holder list from it. */
import { CopyStore } from '../../core/spaces/copy-store.ts';
import type { Quorums } from '../../core/spaces/holder-list.ts';
import { CLUSTER, SimulatedCopy } from './copy.ts';
import { History } from './ledger.ts';
import type { Machine } from './machine.ts';
import type { Member, Platform } from './member.ts';
import type { End } from './network.ts';

export class Leaf {
  readonly space: string;
  readonly machine: Machine;
  copy: SimulatedCopy;
  /** Whether it looks for a member by itself. */
  isOnline = true;
  readonly #platform: Platform;
  #end: End | null = null;
  #quorums: Quorums | null = null;

  constructor(space: string, machine: Machine, platform: Platform) {
    this.space = space;
    this.machine = machine;
    this.#platform = platform;
    this.copy = this.#start();
  }

  get isAttached(): boolean {
    return this.#end?.isClosed === false;
  }

  #start(): SimulatedCopy {
    const { machine, space } = this;
    const store = new CopyStore(machine.disk, '');
    const parts = {
      name: space,
      store,
      slot: { quorums: () => this.#quorums, isVerified: () => false },
      holders: () => [],
      actor: null,
      commit: () => void store.flush(),
      demand: () => {},
      fail: () => {},
    };
    return new SimulatedCopy(parts, {
      role: 'leaf',
      machine,
      timeline: this.#platform.timeline,
      host: {
        node: () => null,
        cluster: () => CLUSTER,
        memberOf: (node) => ({ node, name: node, role: 'member', incarnation: 1, status: 'up', addresses: [] }),
        isRevoked: () => false,
        isTrusted: () => true,
      },
      ledger: this.#platform.ledgerOf(space),
      history: new History(),
      entering: () => {},
      afterStored: (action) => machine.commit(true, [action]),
    });
  }

  restart(): void {
    const { machine } = this;
    this.#platform.network.ended(machine, false);
    machine.halt();
    machine.disk = machine.disk.after('crash', machine.random);
    this.#quorums = null;
    this.copy = this.#start();
  }

  /** Does nothing unless the member is a serving holder with room for the space. */
  attach(member: Member): void {
    const opened = member.spaces?.isServing(this.space) === true ? member.open(this.space) : null;
    if (opened === null) return;
    this.detach();
    const quorums = opened.copy.parts.slot.quorums();
    if (quorums !== this.#quorums) {
      this.#quorums = quorums;
      this.copy.holdersChanged();
    }
    const [mine, theirs] = this.#platform.network.connect(
      this.machine,
      this.copy.replica.node,
      member.machine,
      member.node,
    );
    this.#end = mine;
    this.#platform.timeline.note(`${this.machine.name} attaches to ${member.name}`);
    this.#platform.timeline.count('leaves attached');
    this.copy.attach(mine, { isDialer: true, isMuted: false });
    opened.copy.attach(theirs, { isDialer: false, isMuted: false }, 'leaf');
    const { onClose } = theirs;
    theirs.onClose = (code, reason) => {
      onClose(code, reason);
      opened.release();
    };
  }

  detach(): void {
    this.#end?.close();
  }
}
