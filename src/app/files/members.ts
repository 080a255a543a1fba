/**
 * Chooses the member for a transfer, and retries. A member uses itself. A leaf tries, in turn, the members that its
 * store is connected to. Each tab of a page opens its own connections, so contents never pass between tabs.
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { unhex } from '../../core/protocol/terms.ts';
import type { FileAnswer } from '../../core/protocol/files.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { backoffMs } from '../../core/cluster/backoff.ts';
import { pause, unlessAborted } from '../../platform/system/abort.ts';
import { type MemberRoute, routesTo } from '../../platform/transport/member-dial.ts';
import { FileConnection } from './connection.ts';
import type { AskMember, FileAccess } from '../../api/access/features.ts';

/** The pause after all members have failed doubles between these. */
const RETRY_MS_MIN = 20;
const RETRY_MS_MAX = 1_000;

/** The refusals that every member would give. */
const FINAL_CODES = [
  'NotPermitted',
  'WriteRefused',
  'InvalidRequest',
  'TokenExpired',
  'TokenRevoked',
  'SpaceDeleted',
  'TooManySpaces',
  'QuorumImpossible',
] as const;

export interface Wait {
  /** How long to keep trying after a failure. Each chunk that is transferred with this object renews the time. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** Whether the file has been deleted or replaced, so that its contents will not become available. */
  readonly isOutdated?: () => boolean;
}

export class Members {
  readonly #store: SpaceApi;
  readonly #access: FileAccess;
  readonly #connections = new Map<string, FileConnection>();
  /** The member that last transferred a chunk. An interrupted upload resumes only there. */
  #preferred: string | undefined;
  /** The token with which the connections were opened. */
  #tokenId: string | null | undefined;
  /** When each transfer last made progress. Its chunks are separate attempts, which wait behind each other. */
  readonly #progressMs = new WeakMap<Wait, number>();

  constructor(store: SpaceApi, access: FileAccess) {
    this.#store = store;
    this.#access = access;
  }

  get isAnyConnected(): boolean {
    return this.#routes().length > 0;
  }

  /** The requests in flight that fill the line to the member in use. It is 0 without a connection, as on a member. */
  get windowSize(): number {
    return this.#connections.get(this.#preferred ?? '')?.windowSize ?? 0;
  }

  /**
   * Runs `work` against one member after another until it succeeds. Throws `FileUnavailable` or `FileCorrupt` after
   * the timeout, an error that no retry can help, or the signal's reason.
   */
  async attempt<T>(key: string, wait: Wait, work: (ask: AskMember) => Promise<T>): Promise<T> {
    const { timeoutMs, signal, isOutdated } = wait;
    const progressed = (): void => void this.#progressMs.set(wait, performance.now());
    let stalledMs = Number.NEGATIVE_INFINITY;
    for (let retries = 0; ; retries++) {
      let failure = new HearsayError('FileUnavailable', 'No member is connected, or sync is paused.');
      signal.throwIfAborted();
      for (const route of this.#routes()) {
        try {
          const ask = this.#access.ask ?? this.#askerOf(route, signal);
          const result = await work(async (request, bytes) => {
            signal.throwIfAborted();
            const answer = await unlessAborted(ask(request, bytes), signal);
            if (request.type === 'write') progressed();
            if ('index' in request) this.#preferred = route.node;
            return answer;
          });
          progressed();
          return result;
        } catch (error) {
          if (signal.aborted || !this.#mayPass(error)) throw error;
          failure = error;
        }
      }
      // The time that a working connection took does not count, however slow it was.
      if (stalledMs <= (this.#progressMs.get(wait) ?? 0)) {
        stalledMs = performance.now();
        retries = 0;
      }
      const leftMs = stalledMs + timeoutMs - performance.now();
      if (leftMs <= 0 || isOutdated?.() === true) throw finalError(key, failure);
      await pause(Math.min(backoffMs(retries, RETRY_MS_MIN, RETRY_MS_MAX), leftMs), signal);
    }
  }

  /**
   * Like `attempt`, for a request that needs contents. Once a member answers that it lacks them, the remaining
   * connected members are still asked, but none is asked again. If none succeeds, it throws the error of `gone`.
   */
  async find(key: string, wait: Wait, work: (ask: AskMember) => Promise<FileAnswer>): Promise<void> {
    let isMissing = false;
    try {
      await this.attempt(key, { ...wait, isOutdated: () => isMissing }, async (ask) => {
        if ((await work(ask)).isGone !== true) return;
        isMissing = true;
        throw gone(key);
      });
    } catch (error) {
      throw isMissing && hasCode(error, ['FileUnavailable']) ? gone(key) : error;
    }
  }

  /** Whether another member, or the same one later, may succeed. */
  #mayPass(error: unknown): error is HearsayError {
    if (hasCode(error, ['FileUnavailable', 'Overloaded', 'RecordDamaged', 'QuorumNotReached'])) return true;
    const isRemote = this.#access.ask === undefined && error instanceof HearsayError;
    return isRemote && !hasCode(error, FINAL_CODES);
  }

  #routes(): MemberRoute[] {
    if (this.#access.ask !== undefined) return [{ node: '', url: '', isLinked: true }];
    return routesTo(this.#store.status().peers.targets)
      .filter(({ isLinked }) => isLinked)
      .sort((a, b) => Number(b.node === this.#preferred) - Number(a.node === this.#preferred));
  }

  #askerOf(route: MemberRoute, signal: AbortSignal): AskMember {
    const { ask } = this.#connectionTo(route);
    return (request, bytes) => ask(request, bytes, signal);
  }

  #connectionTo({ node, url }: MemberRoute): FileConnection {
    const self = this.#store.status();
    // A connection keeps the rights and the expiry of the token that opened it.
    if (self.signIn?.tokenId !== this.#tokenId) this.close('The token was renewed.');
    this.#tokenId = self.signIn?.tokenId;
    const known = this.#connections.get(node);
    if (known !== undefined) return known;
    const dial = this.#access.dial as NonNullable<FileAccess['dial']>;
    const connection = new FileConnection({
      node,
      url,
      space: this.#access.space,
      dial: dial(() => ({ node: unhex(self.node), cluster: unhex(self.cluster ?? '') })),
      isMember: (other) => this.#store.status().peers.targets.some((target) => target.node === other),
      isLinked: () => this.#routes().some((route) => route.node === node),
      closed: () => {
        if (this.#connections.delete(node) && this.#connections.size === 0) this.#store.off('status', this.#onStatus);
      },
    });
    if (this.#connections.size === 0) this.#store.on('status', this.#onStatus);
    this.#connections.set(node, connection);
    return connection;
  }

  /** A transfer that is under way would otherwise go on. */
  readonly #onStatus = ({ peers }: StoreStatus): void => {
    if (peers.isPaused) this.close('Sync is paused.');
  };

  close(reason = 'The store is closed.'): void {
    for (const connection of this.#connections.values()) connection.close(reason);
  }
}

export const gone = (key: string): HearsayError =>
  new HearsayError('FileUnavailable', `Cannot bring back ${JSON.stringify(key)}. Its contents have been freed.`, {
    key,
    isGone: true,
  });

export const isGone = (error: unknown): boolean => error instanceof HearsayError && error.facts['isGone'] === true;

function finalError(key: string, failure: HearsayError): HearsayError {
  if (failure.code === 'FileCorrupt' || failure.code === 'QuorumNotReached') return failure;
  const text = `Cannot transfer the contents of ${JSON.stringify(key)}. ${failure.message}`;
  return new HearsayError('FileUnavailable', text, { key }, failure);
}
