/**
 * Simulated clients of stocks. They use the real handle, and wait for the real share manager as a store does
 * (src/api/store/space/local-stocks.ts, and features/hand-over.ts). These checks apply during a run, and stock-checks.ts
 * has those for its end:
 *
 * - A *strict* stock, which allows no shortfall, is never oversold, unless a disk was rolled back or cloned (F137 in
 *   docs/reference/KNOWN-FAULTS.md).
 * - A take that has already happened succeeds at once, on every node that knows that the stock allows it.
 * - A member that reports its shares as handed over has kept no more than its largest reservation. Only the first to
 *   stop hands over.
 *
 * A take may be refused during a fault although enough is left. That is counted, and is no failure.
 */
import { type HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { Host } from '../../../crdts/handles/host.ts';
import { type Path, typed } from '../../../crdts/encoding/path.ts';
import { StockHandle } from '../../../crdts/stocks/stock.ts';
import type { Now } from '../../core/protocol/terms.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { ShareManager } from '../../core/replica/stock/share-manager.ts';
import type { Stopping } from '../../core/replica/stock/stopping.ts';
import { excuseOf } from '../kit/excuses.ts';
import { failure } from '../kit/failure.ts';
import type { Disasters } from './disasters.ts';
import { hasDurable } from './disk-clocks.ts';
import type { Oracle } from './oracle.ts';
import { isHeld, keyOfPlace, prefixOf } from './operations.ts';
import type { Processes } from './processes.ts';
import type { StockCall } from './schedule.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { StockTotals } from './stock-totals.ts';
import type { Writes } from './writes.ts';

/** As in a store: the timeout of a take, and how long a closing member waits in all, and for the first answer. */
const TAKE_MS = 5_000;
const HAND_OVER_MS = 3_000;
const ANSWER_MS = 1_500;

export interface StocksParts {
  readonly disasters: Disasters;
  readonly oracle: Oracle;
  readonly processes: Processes;
  readonly writes: Writes;
  readonly tell: ((line: string) => void) | undefined;
}

/** A call that waits for a share. */
interface Wait {
  readonly node: SimulatedNode;
  readonly call: StockCall;
  readonly since: Now;
}

const mapOf = (at: string): Path => typed(prefixOf(at), 'map');
const managerOf = ({ core }: SimulatedNode): ShareManager => (core as Replica).stocks;
const stoppingOf = (member: SimulatedNode): Stopping => managerOf(member).stopping as Stopping;

export class Stocks {
  readonly counts = new Map<string, number>();
  readonly totals: StockTotals;
  /** Why the latest take was refused. */
  lastRefusal = '';
  readonly #parts: StocksParts;
  readonly #processes: Processes;
  /** By the id that the manager knows. */
  readonly #waits = new Map<string, Wait>();
  /** The members that are handing over, and since when. */
  readonly #closing = new Map<SimulatedNode, number>();
  /** The most that each node has ever reserved of each stock. A crash can bring an earlier reservation back. */
  readonly #reserved = new Map<string, number>();
  #waitCount = 0;

  constructor(parts: StocksParts) {
    this.#parts = parts;
    this.#processes = parts.processes;
    this.totals = new StockTotals(parts.oracle);
  }

  get isWaiting(): boolean {
    return this.#waits.size > 0;
  }

  /** Returns the handle on a running node. A write through it is recorded as `change`. */
  handleOf(node: SimulatedNode, at: string, change = 0): StockHandle<void> {
    const { writes } = this.#parts;
    const manager = managerOf(node);
    const host: Host<void> = {
      ...writes.hostOf(node),
      stocks: {
        holder: manager.shareholder,
        receiver: () => manager.receiver(),
        ledgerOf: (map) => manager.ledgerOf(map),
        isFenced: (map) => manager.isFenced(map),
      },
      write: (edits) => this.totals.written(at, change, writes.write(node, edits)),
    };
    return new StockHandle(host, mapOf(at));
  }

  // ---------------------------------------------------------------- calls

  /** Begins a call. Returns false if the node cannot make it. */
  call(node: SimulatedNode, call: StockCall): boolean {
    if (!this.#isServing(node)) return false;
    const { how, at, amount } = call;
    if (!managerOf(node).hasWriter) this.#withManager(node, (manager) => manager.takeWriter());
    switch (how) {
      case 'add':
        this.handleOf(node, at, amount).add(amount);
        return true;
      case 'allow':
        if (node.role !== 'member') return false;
        this.totals.lenient.add(at);
        this.handleOf(node, at).allowShortfall();
        return true;
      case 'take':
        this.#count('takes');
        if (!this.#take(node, call)) this.#wait(node, call);
        return true;
      case 'sell':
        return this.#sell(node, call);
      case 'reserve':
      case 'stand':
        if (how === 'stand' && node.role !== 'leaf') return false;
        this.#wait(node, call);
        return true;
      case 'release':
        this.#withManager(node, (manager) => manager.reserve(mapOf(at), 0));
        if (node.role === 'leaf') this.#parts.writes.write(node, managerOf(node).handOver(mapOf(at)));
        return true;
      default:
        return unreachable(how);
    }
  }

  #isServing(node: SimulatedNode): boolean {
    return node.core !== null && !node.isLeaving && !this.#processes.isPaused(node) && !this.#closing.has(node);
  }

  /** Returns false if the node's share is too small. */
  #take(node: SimulatedNode, { at, amount }: StockCall): boolean {
    try {
      this.handleOf(node, at, -amount).take(amount);
    } catch (error) {
      if (hasCode(error, ['SoldOut', 'ShareTooSmall'])) return false;
      throw error;
    }
    const { hasGoneBack, hasCloned } = this.#parts.disasters;
    const balance = this.totals.balanceOf(at);
    if (balance >= 0 || this.totals.lenient.has(at)) return true;
    if (!hasGoneBack && !hasCloned)
      failure('Oversold', `${node.name} took ${amount} of stock ${at}, of which ${balance + amount} were left.`);
    this.#count('oversold after a rollback or a clone');
    this.counts.set(excuseOf('F137'), (this.counts.get(excuseOf('F137')) ?? 0) + 1);
    return true;
  }

  #sell(node: SimulatedNode, { at, amount }: StockCall): boolean {
    const stock = this.handleOf(node, at, -amount);
    if (!stock.allowsShortfall) return false;
    try {
      stock.take(amount, { hasHappened: true });
    } catch (error) {
      if (!hasCode(error, ['SoldOut', 'ShareTooSmall', 'NotPermitted'])) throw error;
      failure('SaleRefused', `${node.name} refused a take that has already happened: ${error.message}`);
    }
    this.#count('takes that had happened');
    return true;
  }

  #wait(node: SimulatedNode, call: StockCall): void {
    const id = String(++this.#waitCount);
    const wait = { node, call, since: this.#processes.now(node) };
    this.#waits.set(id, wait);
    this.#fetch(id, wait);
    this.advance();
  }

  #fetch(id: string, { node, call, since }: Wait): void {
    const now = this.#processes.now(node);
    const timeoutMs = Math.max(1, since.monoMs + TAKE_MS - now.monoMs);
    const options = { sinceMs: since.wallMs, timeoutMs, isReserving: call.how !== 'take' };
    this.#withManager(node, ({ requests }) =>
      requests.begin(id, [{ map: mapOf(call.at), amount: call.amount }], options, now),
    );
  }

  /** Call after each occurrence. It finishes the calls and hand-overs that are due. */
  advance(): void {
    for (const [id, wait] of this.#waits) if (!this.#processes.isPaused(wait.node)) this.#poll(id, wait);
    for (const [node, sinceMs] of this.#closing) if (!this.#processes.isPaused(node)) this.#pollClosing(node, sinceMs);
  }

  #poll(id: string, wait: Wait): void {
    const { node, call } = wait;
    const outcome = managerOf(node).requests.holdIfReady(id, this.#processes.now(node));
    if (outcome === false) return;
    const { how, at, amount } = call;
    this.#parts.tell?.(
      `   ${node.name} has waited for ${amount} of ${at}: ${outcome === true ? 'done' : outcome.code}`,
    );
    // As in a store, the call fails if the leaf has dropped the prefix meanwhile.
    if (!isHeld(node.interests, keyOfPlace(at))) return this.#endWait(id, node);
    if (how !== 'take') {
      if (outcome === true || how === 'stand') this.#reserve(node, call);
    } else if (outcome !== true) this.#refused(call, outcome);
    // As in a store, the take asks again if another has used its share.
    else if (!this.#take(node, call)) return this.#fetch(id, wait);
    else this.#count('takes that fetched a share');
    this.#endWait(id, node);
  }

  #endWait(id: string, node: SimulatedNode): void {
    this.#waits.delete(id);
    this.#withManager(node, ({ requests }) => requests.end(id));
  }

  #reserve(node: SimulatedNode, { how, at, amount }: StockCall): void {
    const name = `${node.name} ${at}`;
    this.#reserved.set(name, Math.max(amount, this.#reserved.get(name) ?? 0));
    this.#withManager(node, (manager) => manager.reserve(mapOf(at), amount, how === 'stand'));
    this.#count('reservations');
  }

  #refused({ at, amount }: StockCall, { code, message }: HearsayError): void {
    this.lastRefusal = `${code}: ${message}`;
    this.#count('takes refused');
    if (this.totals.balanceOf(at) < amount) return;
    this.#count('takes refused while enough was left');
    this.#count(`takes refused while enough was left, ${code}`);
  }

  // ---------------------------------------------------------------- closing

  /** Begins the clean stop of a member. Returns false if the node is no member that serves calls. */
  handOver(node: SimulatedNode): boolean {
    if (!this.#isServing(node) || node.role !== 'member') return false;
    for (const [id, wait] of this.#waits) if (wait.node === node) this.#endWait(id, node);
    if (stoppingOf(node).canHandOver) {
      this.#closing.set(node, this.#processes.nowMs);
      this.#withManager(node, () => stoppingOf(node).begin(this.#processes.now(node).monoMs));
    } else this.#processes.stop(node);
    return true;
  }

  #pollClosing(node: SimulatedNode, sinceMs: number): void {
    const stopState = stoppingOf(node).state;
    const isLate = this.#processes.nowMs - sinceMs >= (stopState === 'asking' ? ANSWER_MS : HAND_OVER_MS);
    const isDone = stopState === 'given' && this.#isReplicated(node);
    if (isDone && stoppingOf(node).isGivingAll) this.#checkHandedOver(node);
    if (!isDone && !isLate && stopState !== 'alone') return;
    this.#count(isDone ? 'hand-overs finished' : 'hand-overs given up');
    this.#parts.tell?.(`   ${node.name} stops: ${stopState}`);
    this.#processes.stop(node);
  }

  /** Whether another member has the node's latest event. */
  #isReplicated(node: SimulatedNode): boolean {
    const { actor, clock } = (node.core as Replica).engine;
    const others = this.#processes.nodes.filter((other) => other !== node && other.role === 'member');
    return actor === null || others.some(({ disk }) => hasDurable(disk, actor, clock.max(actor)));
  }

  #checkHandedOver(node: SimulatedNode): void {
    for (const at of this.totals.places) {
      const { share } = this.handleOf(node, at);
      if (share > (this.#reserved.get(`${node.name} ${at}`) ?? 0))
        failure('ShareKept', `${node.name} stops with a share of ${share} of stock ${at}, which it has not reserved.`);
    }
  }

  /** Stops the members that are still handing over. */
  endHandOvers(): void {
    for (const node of this.#closing.keys()) this.#processes.stop(node);
  }

  /** Forgets the calls of a process that has ended. */
  ended(node: SimulatedNode): void {
    this.#closing.delete(node);
    for (const [id, wait] of this.#waits) if (wait.node === node) this.#waits.delete(id);
  }

  #withManager(node: SimulatedNode, work: (manager: ShareManager) => void): void {
    this.#processes.call(node, (now) => (node.core as Replica).withStocks(now, () => work(managerOf(node))));
    this.#processes.after(node);
  }

  #count(name: string): void {
    this.counts.set(`stock: ${name}`, (this.counts.get(`stock: ${name}`) ?? 0) + 1);
  }
}
