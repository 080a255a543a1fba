/**
 * A member's gateways to the agreed keys, leases and queues of named spaces. Every member has the whole table, so any
 * member serves any space without loading it. Permissions are left to the callers.
 *
 * Only a space's holders know that it was deleted. Other members ask them, at most every 2 s. If the holders do not
 * answer, the call goes ahead: a lock must not depend on them, and space-sweeper.ts removes what it leaves behind.
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import { spaceDeleted } from '../../core/cluster/space-name.ts';
import type { Operation } from '../../core/protocol/agreement.ts';
import { abortWith } from '../../platform/system/abort.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Gateway } from '../coordination/gateway.ts';
import type { Driver } from './driver.ts';
import type { MemberGateway } from './gateway.ts';

export type Existence = 'present' | 'absent' | 'deleted';

/** What a member knows of the cluster's spaces. */
export interface SpaceLookup {
  /** Whether this member has the space's deletion row. */
  isDeleted(space: string): boolean;
  /** Asks the holders. It is `absent` also if they do not answer quickly. Rejects with `SpacesOff` or `InvalidSpace`. */
  existenceOf(space: string): Promise<Existence>;
}

/** How long the holders' answer is used. */
const FRESH_MS = 2_000;
/** The share of the spaces with waits or watches whose holders are asked in each review: each about every 20 s. */
const RECHECK_SHARE = 0.1;
/** These act only on what the caller already holds. They never wait for the holders. */
const ON_HELD: ReadonlySet<Operation['type']> = new Set(['renew', 'release', 'extend', 'ack', 'nack']);

interface Known {
  readonly existence: Promise<Existence>;
  readonly askedMs: number;
}

export class SpaceGateways {
  readonly #gateway: MemberGateway;
  readonly #driver: Driver;
  readonly #lookup: SpaceLookup;
  readonly #known = new Map<string, Known>();
  /** The open waits and watches of each space, which end when it is deleted. */
  readonly #streams = new Map<string, Set<AbortController>>();
  /** For each user, the spaces without data in which it has added rows since this member started, and when. */
  readonly #created = new Map<string, Map<string, number>>();
  #timer: Timer | undefined;

  constructor(gateway: MemberGateway, driver: Driver, lookup: SpaceLookup) {
    this.#gateway = gateway;
    this.#driver = driver;
    this.#lookup = lookup;
  }

  /** Its calls also fail with `SpaceDeleted`, and with `TooManySpaces` beyond the `spacesMax` of `grant`. */
  in(space: string, grant?: Grant): Gateway {
    const gateway = this.#gateway;
    const stream = (signal: AbortSignal): Stream => this.#stream(space, signal);
    const check = (): Promise<Existence> => this.#check(space);
    return {
      since: (signal) => gateway.since(signal),
      submit: async (request, signal, user) => {
        try {
          await this.#admit(space, request.operation, grant);
        } catch (error) {
          if (!(error instanceof HearsayError)) throw error;
          const { code, message } = error;
          const isTemporary = code === 'NotReady' || code.startsWith('Storage');
          return isTemporary ? { type: 'unavailable', reason: message } : { type: 'refused', code, message };
        }
        return gateway.submit(request, signal, user, space);
      },
      async wait(kind, name, after, signal) {
        await check();
        using open = stream(signal);
        await gateway.wait(kind, name, after, open.signal, space);
      },
      async view(range, signal) {
        await check();
        return gateway.view(range, signal, space);
      },
      async *watch(range, signal) {
        await check();
        using open = stream(signal);
        yield* gateway.watch(range, open.signal, space);
      },
    };
  }

  async #admit(space: string, operation: Operation, grant: Grant | undefined): Promise<void> {
    if (ON_HELD.has(operation.type)) return;
    const { type } = operation;
    const isAdding = type === 'acquire' || type === 'enqueue' || (type === 'put' && operation.value !== null);
    if ((await this.#check(space)) === 'absent' && isAdding && grant !== undefined) this.#countCreation(space, grant);
  }

  /** A token with a name prefix could otherwise take the room of any number of spaces. */
  #countCreation(space: string, { user, spacesMax: limit }: Grant): void {
    if (user === undefined || limit === undefined) return;
    const created = this.#created.get(user) ?? new Map<string, number>();
    if (!created.has(space) && this.#driver.state.spaceRows.spaces.has(space)) return;
    if (created.has(space) || created.size < limit)
      return void this.#created.set(user, created.set(space, performance.now()));
    const text = `The user has agreed keys, locks or queues in ${limit} spaces without data, which is the token's limit. Delete some, or issue a token with a higher spacesMax.`;
    throw new HearsayError('TooManySpaces', text, { space, limit });
  }

  /** Throws `SpaceDeleted`, or like `existenceOf`. */
  async #check(space: string): Promise<Existence> {
    let known = this.#known.get(space);
    if (known === undefined || performance.now() - known.askedMs > FRESH_MS) {
      known = { existence: this.#lookup.existenceOf(space), askedMs: performance.now() };
      this.#known.set(space, known);
      known.existence.catch(() => this.#known.delete(space));
      this.#timer ??= idle(setInterval(() => this.#review(), FRESH_MS));
    }
    const existence = await known.existence;
    if (existence === 'deleted' || this.#lookup.isDeleted(space)) throw spaceDeleted(space);
    return existence;
  }

  #stream(space: string, outer: AbortSignal): Stream {
    const ended = new AbortController();
    const stopListening = abortWith(ended, outer);
    const streams = this.#streams.get(space) ?? new Set();
    this.#streams.set(space, streams.add(ended));
    return {
      signal: ended.signal,
      [Symbol.dispose]: () => {
        stopListening();
        streams.delete(ended);
        if (streams.size === 0) this.#streams.delete(space);
      },
    };
  }

  #review(): void {
    const oldMs = performance.now() - FRESH_MS;
    for (const [space, { askedMs }] of this.#known) if (askedMs < oldMs) this.#known.delete(space);
    const { spaces } = this.#driver.state.spaceRows;
    for (const [user, created] of this.#created) {
      for (const [space, ms] of created) if (ms < oldMs && !spaces.has(space)) created.delete(space);
      if (created.size === 0) this.#created.delete(user);
    }
    for (const [space, streams] of this.#streams) {
      if (this.#lookup.isDeleted(space) || Math.random() < RECHECK_SHARE) {
        this.#check(space).catch((error: unknown) => {
          if (hasCode(error, ['SpaceDeleted'])) for (const ended of streams) ended.abort(error);
        });
      }
    }
    if (this.#known.size + this.#created.size + this.#streams.size === 0) this.close();
  }

  close(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

interface Stream extends Disposable {
  readonly signal: AbortSignal;
}
