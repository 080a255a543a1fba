/** `client.spaces`: the calls about named spaces, as in `store.spaces`. space.ts has the data inside one. */
import { Opaque } from '../../../crdts/handles/opaque.ts';
import type { CopyCount } from '../../core/protocol/spaces.ts';
import type { SlotReport } from '../../core/spaces/report.ts';
import type * as operator from '../../runtime/spaces/operator.ts';
import type { Rights, SpaceUsage } from '../types/responses.ts';
import { ClientError, type SendOptions, spacePath } from './http.ts';
import type { MoveOptions, MoveResult } from './move.ts';
import type { CallOptions } from './requests.ts';
import type { RemoteSpace } from './space.ts';

interface WaitOptions extends CallOptions {
  /** How long the node waits for other members, in ms. */
  readonly timeoutMs?: number | undefined;
}

interface PrefixOptions extends CallOptions {
  /** Only spaces whose names begin with this prefix. */
  readonly prefix?: string | undefined;
}

/** A page may be empty and still have a `next`. */
export interface SpaceNames {
  readonly names: readonly string[];
  /** The `after` of the next page, or null on the last page. */
  readonly next: string | null;
}

export type SpaceChange = operator.SpaceChange;

/** The members that hold a space, or are about to. */
export interface SpaceLocation extends SlotReport {
  readonly name: string;
}

/** The response of `GET /v1/placement`. docs/reference/HTTP.md explains its fields. */
export type Placement = operator.Placement;

/** The node's default. It waits that long for the other members, and for the slots to reach their owners. */
const ENABLE_MS = 30_000;
/**
 * The node does not cut off its last request to the other members at the timeout, so the client waits this much longer.
 */
const QUESTION_MS = 15_000;

/** One step of a move may copy the largest file to a slow member. */
const MOVE_STEP_MS = 600_000;

/** Three of the node's heartbeats. */
const SILENCE_MS = 45_000;

/** All calls but `enable` throw `SpacesOff` until spaces are enabled. */
export class RemoteSpaces extends Opaque {
  readonly #client: RemoteSpace;

  constructor(client: RemoteSpace) {
    super();
    this.#client = client;
  }

  /** Enables spaces, once per cluster. `copies` defaults to `all`. */
  enable(options: WaitOptions & { readonly copies?: CopyCount | undefined } = {}): Promise<{
    readonly copies: CopyCount;
  }> {
    return this.#ask('POST', '/v1/spaces', {
      body: { copies: options.copies },
      ...waiting(options),
      waitMs: (options.timeoutMs ?? ENABLE_MS) + QUESTION_MS,
    });
  }

  /** Changes how many members hold each space. The data moves afterwards, as `placement` shows. */
  setCopies(copies: CopyCount, wait: WaitOptions = {}): Promise<{ readonly copies: CopyCount }> {
    return this.#ask('PUT', '/v1/placement', { body: { copies }, ...waiting(wait) });
  }

  /** Returns one page of the spaces that the client may read. `limit` is 1–10,000, default 1,000. */
  list({
    signal,
    ...query
  }: PrefixOptions & {
    readonly after?: string | undefined;
    readonly limit?: number | undefined;
  } = {}): Promise<SpaceNames> {
    return this.#ask('GET', '/v1/spaces', { query, signal });
  }

  where(name: string, { signal }: CallOptions = {}): Promise<SpaceLocation> {
    return this.#ask('GET', spacePath(name), { signal });
  }

  /** Returns what the client may do in a space. Throws `NotPermitted` if that is nothing. */
  rights(name: string, { signal }: CallOptions = {}): Promise<Rights> {
    return this.#ask('GET', `${spacePath(name)}/rights`, { signal });
  }

  /** Returns the size of the keys that the client may read in a space, and its quota there. */
  usage(name: string, { signal }: CallOptions = {}): Promise<SpaceUsage> {
    return this.#ask('GET', `${spacePath(name)}/usage`, { signal });
  }

  /** Makes every member ask `authorize` again. The members in `missing` do so when they are back. */
  reauthorize({
    user,
    space,
    ...wait
  }: WaitOptions & { readonly user?: string | undefined; readonly space?: string | undefined } = {}): Promise<{
    readonly acknowledged: readonly string[];
    readonly missing: readonly string[];
  }> {
    return this.#ask('POST', '/v1/reauthorize', { body: { user, space }, ...waiting(wait) });
  }

  /** Deletes a space for good. Its name cannot be used again. */
  delete(
    name: string,
    wait: WaitOptions = {},
  ): Promise<{ readonly name: string; readonly acknowledged: readonly string[] }> {
    return this.#ask('DELETE', spacePath(name), waiting(wait));
  }

  /**
   * Moves the keys under a prefix from the default space into a named one. After an error, or for writes that arrive
   * later, call it again. See docs/apps/SPACES.md.
   */
  async move({ to, onProgress, timeoutMs, signal, ...body }: MoveOptions): Promise<MoveResult> {
    const [path, options] = [`${spacePath(to)}/move`, { query: { timeoutMs }, waitMs: MOVE_STEP_MS, signal }];
    const { runMove } = await import('./move.ts');
    return runMove((after) => this.#ask('POST', path, { ...options, body: { ...body, after } }), onProgress);
  }

  /**
   * Yields the spaces that change on the node, until the signal is aborted. The stream cannot be resumed, so it throws
   * `Unreachable` if the connection ends.
   */
  async *watch({ prefix, signal }: PrefixOptions = {}): AsyncGenerator<SpaceChange, void> {
    try {
      const options = { query: { prefix }, signal, silenceMs: SILENCE_MS };
      for await (const { event, data } of await this.#client.events('GET', '/v1/space-changes', options))
        if (event === 'change') yield data as unknown as SpaceChange;
      throw new ClientError('Unreachable', 'The node ended the stream. List the spaces and watch again.');
    } catch (error) {
      if (!signal?.aborted) throw error;
    }
  }

  /** Returns each member's share of the slots, and the unfinished moves. */
  placement({ signal }: CallOptions = {}): Promise<Placement> {
    return this.#ask('GET', '/v1/placement', { signal });
  }

  async #ask<Answer extends object>(method: string, path: string, options: SendOptions): Promise<Answer> {
    return (await this.#client.request<Answer>(method, path, options)).json;
  }
}

const waiting = ({ timeoutMs, signal }: WaitOptions): SendOptions => ({
  query: { timeoutMs },
  waitMs: timeoutMs,
  signal,
});
