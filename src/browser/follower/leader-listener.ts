/**
 * Handles what a leader tab sends to this one (tabs.ts): who leads, its status, durable frames and answers.
 *
 * An answer is passed on after the mirror has caught up with it, so that the caller's reads show the result.
 *
 * The *mirror* is this tab's read-only copy of the store, and a *frame* is one numbered commit (mirror.ts).
 * store-location.ts defines `here` and `elsewhere`.
 */
import { type HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { ConnectionOptions } from '../tabs/connection-options.ts';
import type { Electing } from '../tabs/election.ts';
import type { Following } from './following.ts';
import type { TabStatus } from '../status/tab-status.ts';
import { errorOf, type FromLeader, isTaken } from '../tabs/tabs.ts';
import type { Elsewhere, StoreLocation } from '../tabs/store-location.ts';

export interface ListenerParts {
  readonly tab: string;
  readonly location: StoreLocation;
  readonly election: Electing;
  readonly following: Following;
  readonly status: TabStatus;
  readonly options: ConnectionOptions;
  readonly fail: (error: HearsayError) => void;
  readonly statusChanged: () => void;
}

export class LeaderListener {
  readonly #parts: ListenerParts;

  constructor(parts: ListenerParts) {
    this.#parts = parts;
  }

  received(message: FromLeader): void {
    const { tab, location, election, following } = this.#parts;
    const isOwn = message.leader.startsWith(tab);
    if (message.type === 'free') {
      // Ignore this tab's own resignation, and that of a tab that is not the current leader.
      if (isOwn || (location.leader !== '' && message.leader !== location.leader)) return;
      // After `FormatTooNew`, the newer tab that has upgraded the store's format may lead.
      if (message.failure === undefined || location.leader === '' || message.failure.code === 'FormatTooNew')
        return election.free();
      return this.#parts.fail(errorOf(message.failure));
    }
    if (!isOwn) election.heard();
    if (message.type === 'comes' && this.#parts.status.stalled(message.stall)) this.#parts.statusChanged();
    const elsewhere = location.elsewhere;
    if (message.type === 'leads') {
      if (elsewhere !== null) this.#follow(elsewhere, message);
      else if (!isOwn) location.here?.leading.contest().catch((error: HearsayError) => this.#contested(error));
      return;
    }
    if (message.type === 'frames' && elsewhere?.mirror.take(message.frames) === false) this.#catchUp(elsewhere);
    if (
      (message.type === 'answer' || message.type === 'done') &&
      message.tab === tab &&
      elsewhere !== null &&
      (message.last ?? 0) > elsewhere.mirror.last
    )
      return void elsewhere.mirror
        .catchUp()
        .finally(() => following.received(message))
        .catch(() => {});
    following.received(message);
  }

  #follow(
    elsewhere: Elsewhere,
    {
      leader,
      last,
      statusFrame = last,
      syncChangeCount = 0,
      status,
      memberCount,
      given: options,
      applied,
    }: FromLeader & { readonly type: 'leads' },
  ): void {
    const { tab, location, following } = this.#parts;
    // A new leader may have a new store, if the old one was deleted while this tab was frozen.
    if (last > elsewhere.mirror.last || leader !== location.leader) this.#catchUp(elsewhere);
    if (leader !== location.leader) following.repeat();
    location.leader = leader;
    this.#parts.status.save(status, applied?.get(tab) ?? 0, statusFrame, `${leader} ${syncChangeCount}`);
    // This tab's own message may predate a renewal of the token, so its options must not replace the current ones.
    if (!leader.startsWith(tab)) this.#parts.options.json = options ?? this.#parts.options.json;
    following.memberCount = memberCount;
    this.#parts.statusChanged();
  }

  #contested(error: HearsayError): void {
    if (!isTaken(error)) return;
    const { location, election } = this.#parts;
    location.here?.leading.taken();
    election.yield();
  }

  #catchUp({ mirror }: Elsewhere): void {
    // After any other error, the leader's next message triggers a retry.
    mirror
      .catchUp()
      .catch((error: HearsayError) => hasCode(error, ['StorageCleared', 'FormatTooNew']) && this.#parts.fail(error));
  }
}
