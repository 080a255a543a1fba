/**
 * A member's feeds: opens sessions on them, and lists and deletes them. A feed's *head* is its stored status, and a
 * *mark* says how far one space has been delivered (src/core/feed/marks.ts). docs/internals/FEED.md has the design.
 */
import { encodeUtf8 } from '../../../crdts/encoding/bytes.ts';
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { keyRange } from '../../../crdts/encoding/path.ts';
import { removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { SPACE_NAME_BYTES_MAX } from '../../core/cluster/space-name.ts';
import {
  hasSeenSpaces,
  type Head,
  headOf,
  headsIn,
  orphansIn,
  pathOfHead,
  type Scope,
  valueAt,
} from '../../core/feed/marks.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { unlessAborted } from '../../platform/system/abort.ts';
import { onAbort } from '../../platform/system/on-abort.ts';
import { check, checkOptions, checkSignal, isText } from '../../platform/system/checks.ts';
import { Task } from '../../platform/system/task.ts';
import type { FeedGateway, FeedSession, FeedsOperator, FeedStatus, SessionOptions } from './contract.ts';
import type { FeedMember } from './member.ts';
import { canContinue, decodePosition, type Position } from './position.ts';
import { type FeedLease, leaseLost, RESERVED_MS_MAX, Session } from './session.ts';

/** Each stores about 150 bytes per space on every member. */
const FEEDS_MAX = 100;
const NAME_BYTES_MAX = 100;
/** A session that has not reported for this many intervals has ended with its member. */
const MISSED_REPORTS_MAX = 3;

const RESTORING =
  'The cluster was restored from a backup, and its spaces are not available yet. Finish the restore with "hearsay spaces enable".';

/** Takes the right to a feed. With `ifAvailable`, resolves with null if another session has it. */
export type TakeLease = (
  name: string,
  options: Pick<SessionOptions, 'ifAvailable' | 'signal'>,
) => Promise<FeedLease | null>;

export class Feeds implements FeedGateway, FeedsOperator {
  readonly #member: FeedMember;
  readonly #takeLease: TakeLease;
  readonly #sessions = new Set<Session>();
  readonly #startedMs: number;

  constructor(member: FeedMember, takeLease: TakeLease) {
    this.#member = member;
    this.#takeLease = takeLease;
    this.#startedMs = member.environment.now().monoMs;
  }

  async open(name: string, options: SessionOptions): Promise<FeedSession> {
    checkName(name);
    const scope = scopeOf(options);
    const { from, changesMax, signal } = options;
    const position = typeof from === 'string' ? decodePosition(from) : from;
    if (scope.spaces !== null) await this.#areSpacesOn(scope, signal);
    const lease = await this.#lease(name, options);
    try {
      await unlessAborted(this.#member.home.refresh(), signal);
      if (this.#headOf(name)?.isReserved === true) await this.#outwaitEarlierRun(signal);
      // Check again, because the wait for the lease may have taken days.
      const areSpacesOn = scope.spaces !== null && (await this.#areSpacesOn(scope, signal));
      const stored = this.#continued(name, scope, position);
      const head = stored ?? (await this.#begin(name, scope, lease));
      signal?.throwIfAborted();
      const session = new Session({
        member: this.#member,
        name,
        head,
        lease,
        areSpacesOn,
        changesMax,
        from: stored && (position ?? undefined),
      });
      this.#sessions.add(session);
      onAbort(session.signal, () => this.#sessions.delete(session));
      return session;
    } catch (error) {
      await lease.release();
      throw error;
    }
  }

  /**
   * A feed that includes the default space also works in a cluster without named spaces. Spaces are off in a restored
   * cluster too, but there a consumer would take their absence for a deletion. Restored marks show that they exist, even
   * if no member that stores one is connected.
   */
  async #areSpacesOn({ defaultSpace }: Scope, signal: AbortSignal | undefined): Promise<boolean> {
    const { spaces, home } = this.#member;
    try {
      await spaces.whenOn(signal);
      return true;
    } catch (error) {
      if (!hasCode(error, ['SpacesOff'])) throw error;
      if (spaces.areRestored() || hasSeenSpaces(home.engine)) throw new HearsayError('NotReady', RESTORING);
      if (defaultSpace) return false;
      throw error;
    }
  }

  async #lease(name: string, { ifAvailable, signal }: SessionOptions): Promise<FeedLease> {
    const lease = await this.#takeLease(name, { ifAvailable, signal });
    if (lease !== null) return lease;
    throw new HearsayError('FeedInUse', `The feed ${JSON.stringify(name)} has a consumer. Stop it first.`, { name });
  }

  /**
   * Without agreement, a feed's lease ends when the member restarts. But the earlier run may have guaranteed the feed
   * to a remote consumer (`Session.reserve`), so a new session waits until that guarantee must have ended.
   */
  async #outwaitEarlierRun(signal: AbortSignal | undefined): Promise<void> {
    const { environment } = this.#member;
    const leftMs = Math.ceil(this.#startedMs + RESERVED_MS_MAX - environment.now().monoMs);
    if (leftMs <= 0) return;
    const task = new Task(environment, new Set(), signal);
    await task.sleep(leftMs).finally(() => task.end());
  }

  #headOf(name: string): Head | undefined {
    return headOf(valueAt(this.#member.home.engine, pathOfHead(name)));
  }

  /** Returns undefined if the feed must start from nothing. */
  #continued(name: string, scope: Scope, from: Position | null | undefined): Head | undefined {
    const head = this.#headOf(name);
    if (head === undefined || from === null) return undefined;
    if (textOf(head) !== textOf(scope)) {
      const text = `The feed ${JSON.stringify(name)} was created with ${textOf(head)}. Use those options or another name, or delete the feed.`;
      throw new HearsayError('InvalidOption', text, { name });
    }
    return from === undefined || canContinue(from, head) ? head : undefined;
  }

  async #begin(name: string, scope: Scope, lease: FeedLease): Promise<Head> {
    const { home, environment } = this.#member;
    if (this.#headOf(name) === undefined && headsIn(home.engine).length >= FEEDS_MAX) {
      const text = `The cluster has ${FEEDS_MAX} feeds. Delete one that is no longer used.`;
      throw new HearsayError('TooManyFeeds', text, { limit: FEEDS_MAX });
    }
    const { wallMs } = environment.now();
    const generation = environment.id().slice(0, 16);
    const lag = { updatedMs: wallMs, behindMs: wallMs, pendingSpaces: 0, error: null };
    const head = { ...scope, ...lag, generation, sequence: 0, node: null };
    await this.#replace(name, head, lease);
    return head;
  }

  /** Also removes the marks of the replaced head, and those that an earlier call left when it was interrupted. */
  async #replace(name: string, head: Head | undefined, lease: FeedLease): Promise<void> {
    const { home } = this.#member;
    if (!lease.isHeld()) throw leaseLost();
    const path = pathOfHead(name);
    await home.write([head === undefined ? removeRecord(path) : setRegister(path, { ...head }, 0)]);
    for (const paths of orphansIn(home.engine)) await home.write(paths.map(removeRecord));
  }

  list(): FeedStatus[] {
    const { home, environment, limits } = this.#member;
    const { wallMs } = environment.now();
    const heads = headsIn(home.engine);
    const lost = new Set<string | null>(heads.length > 0 ? this.#member.lost() : []);
    return heads.map(([name, head]) => {
      const { spaces, defaultSpace, prefix, pendingSpaces, error, updatedMs, behindMs } = head;
      const node = wallMs - updatedMs < MISSED_REPORTS_MAX * limits.sweepMs && !lost.has(head.node) ? head.node : null;
      const lagMs = Math.max(0, wallMs - (behindMs ?? (node === null ? updatedMs : wallMs)));
      return { name, spaces, defaultSpace, prefix, node, lagMs, pendingSpaces, error, updatedMs };
    });
  }

  async delete(name: string): Promise<boolean> {
    checkName(name);
    await this.#member.home.refresh();
    if (this.#headOf(name) === undefined) return false;
    const lease = await this.#lease(name, { ifAvailable: true });
    try {
      await this.#replace(name, undefined, lease);
      return true;
    } finally {
      await lease.release();
    }
  }

  /** Ends all sessions. Call it while the store still takes writes. */
  close(): void {
    for (const session of [...this.#sessions]) session.stop(storeClosed());
  }
}

const isShort = (text: unknown, bytesMax: number): text is string =>
  isText(text) && encodeUtf8(text).length <= bytesMax;

function checkName(name: unknown): void {
  const isName = isShort(name, NAME_BYTES_MAX) && !/^\.{0,2}$|\p{Cc}/u.test(name);
  check('name', name, isName, `1–${NAME_BYTES_MAX} bytes without control characters, and not "." or ".."`);
}

/** Throws `InvalidOption`, `PathTooLong`. */
function scopeOf(options: SessionOptions): Scope {
  checkOptions(options, ['spaces', 'defaultSpace', 'prefix', 'from', 'changesMax', 'ifAvailable', 'signal']);
  const { spaces, defaultSpace = spaces === undefined, prefix = '', from, ifAvailable = false, signal } = options;
  const isPrefix = spaces === undefined || isShort(spaces, SPACE_NAME_BYTES_MAX);
  check('spaces', spaces, isPrefix, "the start of the spaces' names, or '' for all");
  check('defaultSpace', defaultSpace, typeof defaultSpace === 'boolean', 'true or false');
  check('defaultSpace', defaultSpace, defaultSpace || spaces !== undefined, 'true unless spaces is given');
  check('prefix', prefix, isText(prefix), 'a string');
  check('from', from, typeof (from ?? '') === 'string', 'the position of a batch, or null');
  check('ifAvailable', ifAvailable, typeof ifAvailable === 'boolean', 'true or false');
  checkSignal(signal);
  keyRange(prefix);
  return { spaces: spaces ?? null, defaultSpace, prefix };
}

const textOf = ({ spaces, defaultSpace, prefix }: Scope): string =>
  JSON.stringify({ spaces: spaces ?? undefined, defaultSpace, prefix: prefix || undefined });
