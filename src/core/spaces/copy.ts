/**
 * One loaded copy of a space: its commits, and its channels to other members.
 *
 *     a write, a request, a change of holders ──▶ wanted: opens a channel to every listed holder
 *     nothing has moved for `idleMs`          ──▶ closes its channels; copies.ts unloads it unless it is pinned
 *
 * A holder needs no channel while it is idle, because a holder with changes opens one. No member does that for a guest,
 * so a pinned guest copy keeps its channels open.
 *
 * ⚑ same-list: a channel opens only between members with the same durable holder list, and closes when the list changes
 * on either side. So every message that the replica receives on it was sent under its current list.
 *
 * `CHANNEL_KINDS` in src/core/protocol/spaces.ts explains the kinds of channels. The close codes are transmitted, and
 * peers act on `Idle` and `SpaceDeleted`, so they must not be renamed.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { ChannelKind } from '../protocol/spaces.ts';
import { backoffMs } from '../cluster/backoff.ts';
import type { Context } from './context.ts';
import type { CopySummary, HolderContact, RunningCopy } from './contract.ts';
import { CopyStore } from './copy-store.ts';
import { type Directory, NO_WORK, type Row } from './directory.ts';
import { prefixOfCopy, TIME_MS_MAX } from './keys.ts';
import type { Lists, Slot } from './lists.ts';
import type { Owners } from './owners.ts';
import type { PeerChannel } from './peer.ts';
import type { Peers } from './peers.ts';

/** The delay before a refused channel is opened again doubles up to this many times. */
const DOUBLINGS_MAX = 5;

export interface CopyContext {
  readonly context: Context;
  readonly directory: Directory;
  readonly lists: Lists;
  readonly owners: Owners;
  readonly peers: Peers;
  /** Identifies this process run under this node id. */
  run: string;
  /** Schedules `advance` for the copy. */
  readonly schedule: (copy: Copy) => void;
  /** The copy was used. */
  readonly used: (copy: Copy) => void;
  /** A holder has refused a channel because the space is deleted. */
  readonly deleted: (name: string) => void;
  readonly failed: (copy: Copy, error: HearsayError) => void;
}

interface Attached {
  readonly kind: ChannelKind;
  readonly isDialer: boolean;
  /** The shared store has everything that the peer had when the channel opened. */
  isCaughtUp: boolean;
}

export class Copy {
  readonly name: string;
  readonly slot: Slot;
  readonly running: RunningCopy;
  /** Undefined while the copy is empty. A space is created by its first write. */
  row: Row | undefined;
  /** Handles and leaves. */
  pinCount = 0;
  unpinnedMs = Number.NEGATIVE_INFINITY;
  /** Transfers and the scrub, which keep it loaded for a moment. */
  holdCount = 0;
  /** When a message, a change or a caller last used it. */
  lastUsedMs: number;
  isEnded = false;
  /** Another member has opened a channel to it, and may count on it. */
  hasAccepted = false;
  readonly #parts: CopyContext;
  readonly #store: CopyStore;
  readonly #channels = new Map<PeerChannel, Attached>();
  readonly #retries = new Map<string, { readonly atMs: number; readonly count: number }>();
  /** The members that have unloaded the space with all of this copy's data. They are left alone until there is work. */
  readonly #unloadedPeers = new Set<string>();
  #connectedUntilMs = Number.NEGATIVE_INFINITY;
  #sloppyUntilMs = Number.NEGATIVE_INFINITY;

  /** Throws what `SpacesOptions.load` throws. */
  constructor(parts: CopyContext, name: string, row: Row | undefined) {
    const { context, lists } = parts;
    this.#parts = parts;
    this.name = name;
    this.row = row;
    this.lastUsedMs = context.now.monoMs;
    const slot = (this.slot = lists.of(name));
    this.#store = new CopyStore(context.options.store, row === undefined ? null : prefixOfCopy(row.copy));
    this.running = context.options.load({
      name,
      store: this.#store,
      slot: { quorums: () => slot.quorums, isVerified: (caughtUp) => lists.isVerified(slot, caughtUp) },
      holders: () => this.#holders(),
      // ⚑ copy-actor: the actor is kept in the row, so it cannot outlive the copy that knows its last event.
      actor: row?.run === parts.run && row.actor !== '' ? row.actor : null,
      commit: (summary) => this.#commit(summary),
      demand: (isSloppy) => this.keepConnected(isSloppy),
      fail: (error) => parts.failed(this, error),
    });
  }

  get isGuest(): boolean {
    return !this.#parts.lists.isListed(this.slot);
  }

  /** Whether a handle, a leaf or another member's guest copy uses it. */
  get isPinned(): boolean {
    return this.pinCount > 0 || this.#has(({ kind, isDialer }) => kind === 'live' && !isDialer);
  }

  /** Whether it can be unloaded now without failing a request. */
  get isEvictable(): boolean {
    return !this.isPinned && !this.running.isDirty && !this.running.isWaiting;
  }

  /** Whether unloading it now would interrupt no transfer, and keep no write from a reachable holder. */
  get isFinished(): boolean {
    const { context, peers } = this.#parts;
    if (!this.isEvictable || this.holdCount > 0) return false;
    const lacks = (node: string): boolean => !this.running.isContainedBy(node);
    const isBusy = ({ kind, isDialer }: Attached, { remote, bufferedBytes }: PeerChannel): boolean =>
      bufferedBytes > 0 || (!(kind === 'pull' && isDialer) && (lacks(remote) || !this.hasCaughtUpWith(remote)));
    if (this.#has(isBusy)) return false;
    if (context.now.monoMs >= this.#connectedUntilMs) return true;
    const listed = [...(this.slot.quorums?.listed ?? [])];
    return !listed.some((node) => peers.isReachable(node) && !this.#unloadedPeers.has(node) && lacks(node));
  }

  // ---------------------------------------------------------------- commits

  #commit({ state, actor, dueMs: workMs }: CopySummary): void {
    if (this.isEnded) return;
    const { context, directory, run } = this.#parts;
    const { name, row: before } = this;
    if (state !== null || before !== undefined) {
      const copy = before?.copy ?? directory.newCopy(name);
      const digest = directory.digestOf(name, state);
      const isChanged = digest !== before?.digest;
      const work = workMs === null ? NO_WORK : this.#workAt(Math.min(Math.ceil(workMs), TIME_MS_MAX), isChanged);
      const row = {
        ...work,
        name,
        copy,
        digest,
        isDeleted: false,
        actor: actor ?? NO_WORK.actor,
        run: actor === null ? '' : run,
      };
      this.#store.prefix = prefixOfCopy(copy);
      if (this.#store.flush()) context.isDirty = true;
      if (isChanged || row.actor !== before.actor || row.workMs !== before.workMs)
        directory.put((this.row = row), before, this.slot.number);
      if (isChanged) this.#changed();
    }
    this.#noteCaughtUp();
    context.options.wake();
  }

  /**
   * Says when to load the space for its work (`CopySummary.dueMs`). A new time is at least `limits.dueMs` from now,
   * because a loaded copy does its own work. If the row already has an earlier time, that is kept, so that the index is
   * not rewritten with every batch.
   */
  #workAt(workMs: number, isChanged: boolean): Pick<Row, 'workMs' | 'dueMs' | 'tryCount'> {
    const { now, limits } = this.#parts.context;
    const dueMs = Math.max(workMs, Math.ceil(now.wallMs + limits.dueMs));
    if (this.row === undefined || this.row.dueMs === 0) return { workMs, dueMs, tryCount: 0 };
    return { workMs, dueMs: Math.min(dueMs, this.row.dueMs), tryCount: isChanged ? 0 : this.row.tryCount };
  }

  #changed(): void {
    this.#parts.context.effects.push({ type: 'changed', name: this.name, isDeleted: false });
    // A change that was only fetched from a holder opens no channels. The other holders find it when they compare
    // directories, and telling them would load the space on each.
    const isFetched = !this.isPinned && this.#channels.size > 0 && !this.#has(({ kind }) => kind !== 'pull');
    if (!isFetched) this.keepConnected();
  }

  #noteCaughtUp(): void {
    for (const [{ remote, isClosed }, attached] of this.#channels)
      attached.isCaughtUp ||= !isClosed && this.running.hasCaughtUpWith(remote);
  }

  /** Whether the shared store has everything that this member had under the current holder list. */
  hasCaughtUpWith(node: string): boolean {
    if (!this.running.isDirty) this.#noteCaughtUp();
    return this.#has(({ isCaughtUp }, { remote }) => isCaughtUp && remote === node);
  }

  #holders(): HolderContact[] {
    const { context, peers } = this.#parts;
    const others = [...(this.slot.quorums?.serving ?? [])].filter((node) => node !== context.node);
    return others.map((node) => {
      const heard = this.slot.heard.get(node);
      const heardMs = heard?.wallMs ?? null;
      if (!peers.isReachable(node)) return { node, state: 'absent', heardMs };
      const isCompared = heard?.link === peers.to(node)?.link || this.hasCaughtUpWith(node);
      return { node, state: isCompared ? 'compared' : 'connected', heardMs };
    });
  }

  /**
   * Starts catching up with the other members' current data. The returned function lists the members whose data has
   * reached the shared store. Call it on every tick.
   * ⚑ fresh-channel: only a channel that this member opens from now on proves that. Older channels are reopened.
   */
  beginCatchUp(): () => ReadonlySet<string> {
    const earlier = new Set(this.#channels.values());
    const isStale = (attached: Attached): boolean =>
      attached.isCaughtUp && (earlier.has(attached) || !attached.isDialer);
    let under = { list: this.slot.list, nodes: new Set<string>() };
    return () => {
      if (under.list !== this.slot.list) under = { list: this.slot.list, nodes: new Set() };
      if (!this.running.isDirty) this.#noteCaughtUp();
      const { nodes } = under;
      for (const [{ remote }, attached] of this.#channels)
        if (attached.isCaughtUp && !isStale(attached)) nodes.add(remote);
      const count = this.#channels.size;
      const isNeeded = (node: string): boolean => !nodes.has(node) && this.#parts.lists.isListed(this.slot, node);
      this.#close(
        'Reopening',
        'A read needs a new channel.',
        (attached, { remote }) => isStale(attached) && isNeeded(remote),
      );
      if (this.#channels.size < count) this.#parts.schedule(this);
      return nodes;
    };
  }

  // ---------------------------------------------------------------- channels

  /** Keeps channels open to all listed holders for a while. With `isSloppy`, also to substitutes for unreachable ones. */
  keepConnected(isSloppy = false): void {
    if (this.isEnded) return;
    const { now, limits } = this.#parts.context;
    const isNew =
      this.#unloadedPeers.size > 0 || now.monoMs >= (isSloppy ? this.#sloppyUntilMs : this.#connectedUntilMs);
    this.#unloadedPeers.clear();
    // It ends before the peers close their idle channels, so that those are not opened again.
    this.#connectedUntilMs = now.monoMs + limits.idleMs / 2;
    if (isSloppy) this.#sloppyUntilMs = this.#connectedUntilMs;
    this.#touch();
    if (isNew) this.#parts.schedule(this);
  }

  #touch(): void {
    this.lastUsedMs = this.#parts.context.now.monoMs;
    this.#parts.used(this);
  }

  #has(isMatch: (attached: Attached, channel: PeerChannel) => boolean): boolean {
    for (const [channel, attached] of this.#channels) if (!channel.isClosed && isMatch(attached, channel)) return true;
    return false;
  }

  /** Opens a channel to a member, unless there is one or it is too soon to try again. */
  connect(node: string, kind: ChannelKind): void {
    const { context, peers } = this.#parts;
    const peer = peers.to(node);
    if (peer === undefined || !this.slot.isSettled || this.#has((_, { remote }) => remote === node)) return;
    if (context.now.monoMs < (this.#retries.get(node)?.atMs ?? 0)) return;
    this.#attach(peer.open({ type: 'open', name: this.name, kind, ...this.slot.fence }), kind, true);
  }

  /** Takes a channel that a member has opened under the same holder list. */
  accept(channel: PeerChannel, kind: ChannelKind): void {
    const { context } = this.#parts;
    this.hasAccepted = true;
    this.#attach(channel, kind, false);
    if (kind === 'pull' || kind === 'offer' || context.now.monoMs < this.#connectedUntilMs) return;
    // The other holders are being woken too. Waiting for those with lower ids avoids two channels per pair.
    const atMs = context.now.monoMs + context.limits.retryMs;
    for (const node of this.slot.quorums?.listed ?? [])
      if (node < context.node) this.#retries.set(node, { atMs, count: 0 });
    this.keepConnected();
  }

  #attach(channel: PeerChannel, kind: ChannelKind, isDialer: boolean): void {
    this.#channels.set(channel, { kind, isDialer, isCaughtUp: false });
    channel.watcher = { moved: () => this.#touch(), closed: (code) => this.#closed(channel, code) };
    this.#parts.context.count(isDialer ? 'channel: opened' : 'channel: accepted');
    this.#parts.schedule(this);
    this.running.attach(channel, { isDialer, isMuted: kind === 'offer' && !isDialer });
  }

  #closed(channel: PeerChannel, code: string): void {
    const attached = this.#channels.get(channel);
    if (attached === undefined || this.isEnded) return;
    const { context, schedule, deleted } = this.#parts;
    this.#channels.delete(channel);
    if (code === 'SpaceDeleted') return deleted(this.name);
    // Members that are short of room would otherwise keep making each other reload it.
    if (code === 'Idle' && this.running.isContainedBy(channel.remote)) this.#unloadedPeers.add(channel.remote);
    const count = attached.isCaughtUp
      ? 0
      : Math.min((this.#retries.get(channel.remote)?.count ?? -1) + 1, DOUBLINGS_MAX);
    this.#retries.set(channel.remote, { atMs: context.now.monoMs + backoffMs(count, context.limits.retryMs), count });
    schedule(this);
  }

  #close(
    code: string,
    reason: string,
    isMatch: (attached: Attached, channel: PeerChannel) => boolean = () => true,
  ): void {
    for (const [channel, attached] of this.#channels) {
      if (!isMatch(attached, channel)) continue;
      this.#channels.delete(channel);
      channel.peer.abort(channel, code, reason);
    }
  }

  /** The slot's holder list has changed. */
  holdersChanged(): void {
    const wasInUse = this.#has(({ kind }) => kind !== 'pull');
    this.#close('HoldersChanged', 'The holders of the space have changed.');
    this.#retries.clear();
    this.running.holdersChanged();
    if (wasInUse || this.isPinned) this.keepConnected();
  }

  /** Opens and closes channels. Returns false once the copy has nothing to do until it is scheduled again. */
  advance(): boolean {
    const { now, limits } = this.#parts.context;
    const isLive = this.isGuest && this.pinCount > 0;
    if (this.running.isWaiting) this.keepConnected(now.monoMs < this.#sloppyUntilMs);
    const wrong = isLive ? 'offer' : 'live';
    this.#close('Reopening', 'The use of the space has changed.', ({ kind, isDialer }) => isDialer && kind === wrong);
    if (isLive || now.monoMs < this.#connectedUntilMs) this.#connectAll(isLive);
    if (this.holdCount > 0 || now.monoMs < this.lastUsedMs + limits.idleMs) return true;
    this.#close('Idle', 'The space is idle.', ({ kind }) => kind !== 'live');
    return isLive && [...(this.slot.quorums?.listed ?? [])].some((node) => this.#isMissing(node));
  }

  #isMissing(node: string): boolean {
    return this.#parts.peers.to(node) !== undefined && !this.#has((_, { remote }) => remote === node);
  }

  #connectAll(isLive: boolean): void {
    const { context, owners, peers } = this.#parts;
    const listed = this.slot.quorums?.listed ?? new Set<string>();
    const others = [...listed].filter((node) => node !== context.node);
    const kind = isLive ? 'live' : this.isGuest ? 'offer' : 'sync';
    for (const node of others) if (isLive || !this.#unloadedPeers.has(node)) this.connect(node, kind);
    if (context.now.monoMs >= this.#sloppyUntilMs) return;
    const substitutes = owners.ranking(this.slot.number).filter((node) => !listed.has(node) && peers.isReachable(node));
    const missingCount = others.filter((node) => !peers.isReachable(node)).length;
    for (const node of substitutes.slice(0, missingCount)) this.connect(node, 'hint');
  }

  /** Stops the replica, and drops what it has not committed. */
  end(error: HearsayError | null): void {
    this.isEnded = true;
    this.#close(error?.code ?? 'Idle', error?.message ?? 'The space was unloaded.');
    this.#store.discard();
    this.running.end(error);
  }
}
