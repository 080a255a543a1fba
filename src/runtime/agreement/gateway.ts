/**
 * A member's `Gateway`. The store's handles, the HTTP API and the server for leaves share it. It validates and limits
 * calls, and leaves permissions to its callers. With `space`, a call is about that space's names (space-gateways.ts).
 */
import { createHash } from 'node:crypto';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { OPEN_MAX } from '../../core/agreement/calls.ts';
import type { Ticket } from '../../core/agreement/contract.ts';
import { isInRange } from '../../core/agreement/table-rows.ts';
import { FairShare, PROGRAM_USER } from '../../core/cluster/fair-share.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import type { Gateway } from '../coordination/gateway.ts';
import { checkRange } from '../../core/protocol/agreement-check.ts';
import { checkRequest } from '../../core/protocol/agreement-codec.ts';
import { nameIn, plainName } from '../../core/protocol/agreement-names.ts';
import type {
  AgreedRow,
  AgreementRequest,
  Answer,
  RowChange,
  RowKind,
  RowRange,
  ViewedRows,
} from '../../core/protocol/agreement.ts';
import type { Node } from '../node/node.ts';
import { Waiters } from '../../platform/system/waiters.ts';
import type { Driver, ViewListener } from './driver.ts';

/**
 * The limit on waits, and that on watches. Beyond it, calls are refused with `Overloaded`. Leaves and HTTP clients
 * together cannot reach it, so it need not be divided among users.
 */
export const CALLS_MAX = 12_288;
/** The limit for the values in unanswered requests: twice a full table. */
export const REQUEST_BYTES_MAX = 16 * 2 ** 20;
/** How long `since` waits for a member's first view. */
const FIRST_VIEW_MS = 1_000;

interface Watcher {
  readonly range: RowRange;
  isChanged: boolean;
}

export class MemberGateway implements Gateway {
  readonly #driver: Driver;
  readonly #node: Node;
  readonly #requests = new FairShare(OPEN_MAX.request);
  readonly #requestBytes = new FairShare(REQUEST_BYTES_MAX);
  #waitCount = 0;
  #watchCount = 0;
  /** By name, so that a change visits few of them. Those of prefixes are under '', which is not a name. */
  readonly #watchers = new Map<string, Set<Watcher>>();
  readonly #idleWatchers = new Waiters<Watcher>();
  readonly #firstView = new Waiters<symbol>();

  constructor(driver: Driver, node: Node) {
    this.#driver = driver;
    this.#node = node;
    driver.onView((_, changes) => this.#changed(changes));
  }

  /** The revision of the view, or 0 if there is none. */
  get revision(): number {
    return this.#driver.state.revision;
  }

  /** Reads the view at once. Unlike `view`, it may return rows that this member has not saved yet. */
  rows(range: RowRange, space?: string): AgreedRow[] {
    const rows = this.#driver.state.rows(rangeIn(space, range));
    return space === undefined ? rows : rows.map(plain);
  }

  /** See `Driver.onView`. */
  onView(listener: ViewListener): () => void {
    return this.#driver.onView(listener);
  }

  async since(signal: AbortSignal): Promise<number> {
    this.#check(signal);
    if (this.revision > 0) return this.revision;
    const { failure, state } = this.#driver;
    if (failure !== null) throw new HearsayError('NoMajority', failure.message, {}, failure);
    if (state.status().state === 'off' && this.#node.quorum.memberCount !== null) throw offError();
    await this.#firstView.wait(Symbol('view'), { signal, timeoutMs: FIRST_VIEW_MS }, () => {
      if (this.#driver.state.status().state === 'off' && this.#node.quorum.memberCount !== null) return offError();
      const text =
        'This member has not reached the voters yet. Check that the other members are running and connected.';
      return new HearsayError('NoMajority', text);
    });
    return this.revision;
  }

  async submit(request: AgreementRequest, signal: AbortSignal, user?: string, space?: string): Promise<Answer> {
    this.#check(signal);
    checkRequest(request);
    const failure = this.#driver.failure ?? this.#node.disk.ownRoom?.stall.error ?? null;
    if (failure !== null) return { type: 'unavailable', reason: failure.message };
    const { operation } = request;
    const bytes = 'value' in operation ? (operation.value?.length ?? 0) : 0;
    let started: Ticket | undefined;
    // A revoked request may have reached the leader. Its caller repeats it with the same id.
    const abandon = (): void => {
      if (started !== undefined) this.#driver.abandon(started);
    };
    const revoke = user === undefined ? undefined : abandon;
    const count = this.#requests.claim(user ?? PROGRAM_USER, revoke);
    const size = this.#requestBytes.claim(user ?? PROGRAM_USER, revoke);
    try {
      // Check the bytes first, so that a refused request takes no room from others.
      if (!this.#requestBytes.admits(user ?? PROGRAM_USER, bytes) && bytes > 0) return this.#refusal();
      if (!count.take()) return this.#refusal();
      size.add(bytes);
      this.#requestBytes.trim();
      const sent = space === undefined ? request : requestIn(space, request);
      const call = this.#driver.call((machine, ticket, at) => {
        started = ticket;
        machine.submit(ticket, sent, at);
      }, signal);
      const answer = (await call) as Answer;
      return space !== undefined && answer.type === 'outcome'
        ? { ...answer, row: answer.row && plain(answer.row) }
        : answer;
    } finally {
      count.release();
      size.release();
    }
  }

  #refusal(): Answer {
    const message = `${this.#requests.used} agreement requests with ${this.#requestBytes.used} bytes are unanswered on this member. Await some before making more.`;
    return { type: 'refused', code: 'Overloaded', message };
  }

  async wait(kind: RowKind, name: string, after: number, signal: AbortSignal, space?: string): Promise<void> {
    this.#check(signal);
    checkRange({ kind, name });
    if (this.#waitCount >= CALLS_MAX) throw overloaded('waits for locks, keys and jobs');
    this.#waitCount++;
    try {
      const stored = space === undefined ? name : nameIn(space, name);
      await this.#driver.call((machine, ticket, at) => machine.wait(ticket, kind, stored, after, at), signal);
    } finally {
      this.#waitCount--;
    }
  }

  async view(range: RowRange, signal: AbortSignal, space?: string): Promise<ViewedRows> {
    this.#check(signal);
    checkRange(range);
    if (this.revision === 0) await this.since(signal);
    return this.#driver.readDurable(() => ({ revision: this.revision, rows: this.rows(range, space) }));
  }

  async *watch(range: RowRange, signal: AbortSignal, space?: string): AsyncGenerator<ViewedRows, void> {
    checkRange(range);
    if (this.#watchCount >= CALLS_MAX) throw overloaded('watches of agreed rows');
    const watcher: Watcher = { range: rangeIn(space, range), isChanged: false };
    const index = range.isPrefix === true ? '' : watcher.range.name;
    const watchers = this.#watchers.get(index) ?? new Set();
    this.#watchers.set(index, watchers.add(watcher));
    this.#watchCount++;
    try {
      if (this.revision === 0) await this.since(signal);
      for (;;) {
        this.#check(signal);
        yield await this.#driver.readDurable(() => {
          watcher.isChanged = false;
          return { revision: this.revision, rows: this.rows(range, space) };
        });
        this.#check(signal);
        if (!watcher.isChanged) await this.#idleWatchers.wait(watcher, { signal });
      }
    } finally {
      this.#watchCount--;
      watchers.delete(watcher);
      if (watchers.size === 0) this.#watchers.delete(index);
    }
  }

  #changed(changes: readonly RowChange[]): void {
    if (this.#firstView.size > 0 && this.revision > 0) this.#firstView.resolveAll();
    if (this.#watchCount === 0) return;
    for (const watcher of this.#watchers.get('') ?? [])
      if (!watcher.isChanged && changes.some((change) => isInRange(change, watcher.range))) this.#wake(watcher);
    for (const change of changes)
      for (const watcher of this.#watchers.get(change.name) ?? [])
        if (isInRange(change, watcher.range)) this.#wake(watcher);
  }

  #wake(watcher: Watcher): void {
    watcher.isChanged = true;
    this.#idleWatchers.resolve(watcher);
  }

  #check(signal: AbortSignal): void {
    signal.throwIfAborted();
    if (this.#driver.isClosed) throw storeClosed();
  }

  /** Ends the watches. Call it together with `Driver.close`. */
  close(): void {
    this.#idleWatchers.rejectAll(storeClosed());
    this.#firstView.rejectAll(storeClosed());
  }
}

const rangeIn = (space: string | undefined, range: RowRange): RowRange =>
  space === undefined ? range : { ...range, name: nameIn(space, range.name) };

/**
 * The id changes too. Otherwise an idempotency key that is used in two spaces would repeat the first outcome. The table
 * stores the derived id, and a retry may reach another member, so every release must derive it in the same way.
 */
const requestIn = (space: string, { id, since, operation }: AgreementRequest): AgreementRequest => ({
  id: createHash('sha256').update(nameIn(space, id)).digest('hex').slice(0, 32),
  since,
  operation: { ...operation, name: nameIn(space, operation.name) },
});

const plain = (row: AgreedRow): AgreedRow => ({ ...row, name: plainName(row.name) });

const offError = (): HearsayError =>
  new HearsayError('AgreementOff', 'Agreement is off in this cluster. Turn it on with "hearsay agreement init".');

const overloaded = (what: string): HearsayError =>
  new HearsayError('Overloaded', `This member already has ${CALLS_MAX} ${what}. End some first.`, { limit: CALLS_MAX });
