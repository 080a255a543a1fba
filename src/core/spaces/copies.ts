/**
 * The loaded copies. A space is loaded when something needs it, and unloaded when it is idle or the limit is reached,
 * least recently used first. One that is used only once goes sooner (probation.ts). An unloaded space costs no memory
 * and no time.
 */
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { spaceDeleted } from '../cluster/space-name.ts';
import type { ChannelMessage } from '../protocol/spaces.ts';
import type { Pin } from './contract.ts';
import { Copy, type CopyContext } from './copy.ts';
import type { Row } from './directory.ts';
import type { Slot } from './lists.ts';
import type { Peer } from './peer.ts';
import { Probation } from './probation.ts';

/** Why a space is loaded. Each reason has a counter. */
export type LoadReason = 'opened' | 'peer' | 'differs' | 'guest' | 'due' | 'scrub';

/** Copies examined to find one to unload. Those in use move to the back, so the next search sees others. */
const EVICTION_TRIES = 64;

/** Replication may always load this part of `loadedMax`, even if users have all the room open. */
const REPLICATION_SHARE = 1 / 8;

export type CopiesParts = Pick<CopyContext, 'context' | 'directory' | 'lists' | 'owners' | 'peers'>;

export class Copies {
  readonly #parts: CopyContext;
  readonly #loaded = new Map<string, Copy>();
  /** The copies that no handle or leaf pins, least recently used first. */
  readonly #recent = new Set<Copy>();
  readonly #probation: Probation;
  readonly #bySlot = new Map<Slot, Set<Copy>>();
  /** The copies to advance at once, and those to advance at intervals. A pinned, idle copy is in neither. */
  readonly #scheduled = new Set<Copy>();
  readonly #active = new Set<Copy>();
  readonly #failed = new Map<Copy, HearsayError>();
  #nextPollMs = 0;
  #holdCount = 0;

  constructor(parts: CopiesParts) {
    const { wake, randomBytes } = parts.context.options;
    this.#probation = new Probation(parts.context);
    this.#parts = {
      ...parts,
      run: toByteString(randomBytes(8)),
      schedule: (copy) => {
        this.#scheduled.add(copy);
        wake();
      },
      used: (copy) => {
        if (this.#loaded.get(copy.name) !== copy) return;
        this.#recent.delete(copy);
        if (copy.pinCount === 0) this.#recent.add(copy);
        this.#probation.used(copy);
        this.#active.add(copy);
      },
      deleted: (name) => this.delete(name),
      failed: (copy, error) => {
        this.#failed.set(copy, error);
        wake();
      },
    };
  }

  get size(): number {
    return this.#loaded.size;
  }

  get(name: string): Copy | undefined {
    return this.#loaded.get(name);
  }

  all(): Iterable<Copy> {
    return this.#loaded.values();
  }

  // ---------------------------------------------------------------- loading

  /** Throws `SpaceDeleted`, `Overloaded`, or what the platform throws. */
  load(name: string, reason: LoadReason): Copy {
    this.#unloadFailed();
    const loaded = this.#loaded.get(name);
    if (loaded !== undefined) return loaded;
    const { context, directory } = this.#parts;
    const row = directory.get(name);
    if (row?.isDeleted === true) throw spaceDeleted(name);
    for (const surplus of this.#probation.takeSurplus()) this.#unload(surplus, null);
    if (!this.#hasRoom(reason, 0)) this.#makeRoom(reason);
    const copy = new Copy(this.#parts, name, row);
    this.#loaded.set(name, copy);
    this.#recent.add(copy);
    // Work that is due needs time: the replica's sweeps, and the clocks of the other holders.
    if (reason !== 'due') this.#probation.loaded(copy);
    this.#active.add(copy);
    this.#bySlot.set(copy.slot, (this.#bySlot.get(copy.slot) ?? new Set<Copy>()).add(copy));
    context.count(`load: ${reason}`);
    return copy;
  }

  /** Like `load`, for work that is tried again later. Returns null on any error. */
  tryLoad(name: string, reason: LoadReason): Copy | null {
    try {
      return this.load(name, reason);
    } catch (error) {
      this.#cannotLoad(name, error);
      return null;
    }
  }

  /** Like `tryLoad`, and keeps the copy loaded until `releaseHold`. */
  hold(name: string, reason: LoadReason): Copy | null {
    const copy = this.tryLoad(name, reason);
    if (copy === null) return null;
    copy.holdCount++;
    this.#holdCount++;
    return copy;
  }

  releaseHold(copy: Copy): void {
    copy.holdCount--;
    this.#holdCount--;
  }

  /** Transfers take at most half of the room. */
  get mayHold(): boolean {
    return 2 * this.#holdCount < this.#parts.context.limits.loadedMax;
  }

  #cannotLoad(space: string, error: unknown): { readonly code: string; readonly message: string } {
    const { code, message } = error instanceof HearsayError ? error : { code: 'InternalError', message: String(error) };
    this.#parts.context.count(`load refused: ${code}`);
    if (code !== 'Overloaded' && code !== 'SpaceDeleted')
      this.#parts.context.log('error', 'cannot load a space', { space, code, reason: message });
    return { code, message };
  }

  /** Whether one more copy fits, if `ignoredCount` of the unpinned ones do not count. */
  #hasRoom(reason: LoadReason, ignoredCount: number): boolean {
    const { loadedMax } = this.#parts.context.limits;
    if (this.#loaded.size - ignoredCount < loadedMax) return true;
    return reason !== 'opened' && this.#recent.size - ignoredCount < Math.floor(REPLICATION_SHARE * loadedMax);
  }

  #makeRoom(reason: LoadReason): void {
    for (let tries = 0; tries < Math.min(EVICTION_TRIES, this.#recent.size); tries++) {
      const copy = this.#recent.values().next().value as Copy;
      if (copy.isEvictable && copy.holdCount === 0) return this.#unload(copy, null);
      this.#recent.delete(copy);
      this.#recent.add(copy);
    }
    // This member's own transfers never cause a refusal. Two members that fetch from each other would wait forever.
    if (reason === 'peer' && this.#hasRoom(reason, this.#holdCount)) return;
    const limit = this.#parts.context.limits.loadedMax;
    throw new HearsayError('Overloaded', `${limit} spaces are in use on this member. Close some, or raise the limit.`, {
      limit,
    });
  }

  /** Throws like `load`. */
  pin(name: string): Pin {
    const copy = this.load(name, 'opened');
    let isReleased = false;
    const count = (change: number): void => {
      copy.pinCount += change;
      copy.unpinnedMs = this.#parts.context.now.monoMs;
      this.#parts.used(copy);
      if (copy.pinCount <= 1) this.#parts.schedule(copy);
    };
    count(1);
    copy.keepConnected();
    return {
      running: copy.running,
      release: () => {
        if (!isReleased) count(-1);
        isReleased = true;
      },
    };
  }

  #unload(copy: Copy, error: HearsayError | null): void {
    if (copy.isEnded) return;
    this.#loaded.delete(copy.name);
    for (const set of [this.#recent, this.#active, this.#scheduled, this.#bySlot.get(copy.slot)]) set?.delete(copy);
    this.#probation.unloaded(copy);
    copy.end(error);
  }

  #unloadFailed(): void {
    for (const [copy, error] of this.#failed) {
      this.#failed.delete(copy);
      this.#parts.context.count('copy: failed');
      this.#unload(copy, error);
    }
  }

  /** Removes a guest copy in one step: its channels, its replica and its row. */
  erase(row: Row): void {
    const copy = this.#loaded.get(row.name);
    if (copy !== undefined) this.#unload(copy, null);
    this.#parts.directory.erase(row);
    this.#parts.context.count('copy: erased');
  }

  /** Deletes the space on this member, for good. */
  delete(name: string): void {
    const { context, directory } = this.#parts;
    if (directory.get(name)?.isDeleted === true) return;
    const copy = this.#loaded.get(name);
    if (copy !== undefined) this.#unload(copy, spaceDeleted(name));
    directory.markDeleted(name);
    context.effects.push({ type: 'changed', name, isDeleted: true });
  }

  /** Ends all copies. Uncommitted writes are dropped. */
  end(error: HearsayError): void {
    for (const copy of [...this.#loaded.values()]) this.#unload(copy, error);
  }

  // ---------------------------------------------------------------- events

  /** Handles a member's request for a channel. */
  opened(peer: Peer, opening: Extract<ChannelMessage, { type: 'open' }>): void {
    const { lists } = this.#parts;
    const { name, kind } = opening;
    const channel = peer.accept(opening);
    if (!lists.merge(peer, opening) || (kind !== 'hint' && !lists.isListed(lists.at(opening.slot))))
      return channel.close('HoldersChanged', 'The two members have different holder lists.');
    let copy: Copy;
    try {
      copy = this.load(name, 'peer');
    } catch (error) {
      const { code, message } = this.#cannotLoad(name, error);
      return channel.close(code, message);
    }
    copy.accept(channel, kind);
  }

  /** A holder list has changed, or has become durable. */
  listChanged(slot: Slot): void {
    for (const copy of [...(this.#bySlot.get(slot) ?? [])]) {
      if (!slot.isSettled) copy.holdersChanged();
      this.#scheduled.add(copy);
    }
  }

  /** A member has connected, or is suspected. */
  peersChanged(): void {
    for (const copy of this.#loaded.values()) if (copy.isGuest || this.#active.has(copy)) this.#scheduled.add(copy);
  }

  /** This member has a new id, so no copy may continue its actor. */
  renamed(): void {
    this.#parts.run = toByteString(this.#parts.context.options.randomBytes(8));
  }

  // ---------------------------------------------------------------- time

  advance(): void {
    const { now, limits } = this.#parts.context;
    this.#unloadFailed();
    if (this.#active.size > 0 && now.monoMs >= this.#nextPollMs) {
      this.#nextPollMs = now.monoMs + limits.retryMs;
      for (const copy of this.#active) this.#scheduled.add(copy);
    }
    for (const copy of [...this.#scheduled]) {
      const isActive = !copy.isEnded && copy.advance();
      this.#scheduled.delete(copy);
      if (copy.isEnded) continue;
      if (!isActive && copy.isEvictable) this.#unload(copy, null);
      else if (isActive || !copy.isPinned) this.#active.add(copy);
      else this.#active.delete(copy);
    }
  }

  nextMs(): number {
    if (this.#scheduled.size > 0 || this.#failed.size > 0) return this.#parts.context.now.monoMs;
    return this.#active.size > 0 ? this.#nextPollMs : Number.POSITIVE_INFINITY;
  }
}
