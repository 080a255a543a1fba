/**
 * Passes decided steps from member to member. Each follows one other: the leader, its relay, or, while there is no
 * leader, any member whose view is newer. A follower whose lane is congested is sent nothing, and later gets all that
 * it has missed in one message.
 *
 * view.ts has the view itself, and router.ts defines the *relay*. A *lane* is the message stream to one peer (lane.ts).
 * docs/internals/AGREEMENT.md defines the other terms.
 */
import { refuseUnless } from '../../../crdts/encoding/bytes.ts';
import { TABLE_BYTES_MAX } from '../protocol/agreement.ts';
import type { Member, Peer } from './member.ts';
import { rowChanges } from './messages.ts';
import type { MessageOf, ViewPosition } from './messages.ts';
import type { Route } from './router.ts';
import { Rows } from './table-rows.ts';
import { decode } from './wire.ts';

interface Follower {
  readonly serial: number;
  /** What its view will be once it has read everything it was sent. */
  position: ViewPosition | null;
}

export class ViewFeed {
  readonly #member: Member;
  readonly followers = new Map<Peer, Follower>();
  #source: Peer | null = null;
  /** Identifies the current `follow`. What was sent for an earlier one may not fit the view any more. */
  #serial = 0;

  constructor(member: Member) {
    this.#member = member;
  }

  /** Chooses whom to follow. */
  update(route: Route | null, isLeader: boolean): void {
    const member = this.#member;
    const source = isLeader ? null : (route?.via ?? this.#newestPeer());
    if (source === this.#source) return;
    if (this.#source !== null) member.send(this.#source, { type: 'unfollow' });
    this.#source = source;
    this.#serial++;
    if (source !== null) member.send(source, { type: 'follow', serial: this.#serial, from: member.view.position });
  }

  send(): void {
    const member = this.#member;
    const { view } = member;
    const { head } = view;
    if (head === null) return;
    for (const [peer, follower] of this.followers) {
      if ((follower.position?.revision ?? 0) >= view.revision || peer.lane.isCongested) continue;
      member.send(peer, { type: 'view', serial: follower.serial, head, ...view.changesSince(follower.position) });
      follower.position = view.position;
    }
  }

  onView(peer: Peer, { serial, head, isWhole, changes: bytes }: MessageOf<'view'>): void {
    const { view, bootstraps, options } = this.#member;
    if (peer !== this.#source || serial !== this.#serial) return;
    bootstraps.learn(head.bootstrap);
    // A bootstrap that is not current never becomes so, and neither do later messages that build on this one.
    if (!bootstraps.isCurrent(head.bootstrap.id)) return;
    refuseUnless(isWhole || view.head?.bootstrap.id === head.bootstrap.id, 'a view without its base');
    const changes = decode(rowChanges, bytes);
    const whole = isWhole ? new Rows() : null;
    whole?.apply(changes);
    const size = whole?.bytes ?? view.rows.bytesAfter(changes);
    // The view ignores an older step, whose changes need not fit the present rows.
    const fits = head.stamp.revision <= view.revision || size <= (options.limits?.tableBytes ?? TABLE_BYTES_MAX);
    refuseUnless(fits, 'a view beyond the limit of the table');
    if (whole !== null) view.replace(head, whole);
    else view.advance(head, changes);
  }

  #newestPeer(): Peer | null {
    const { peers, view, bootstraps } = this.#member;
    let newest: Peer | null = null;
    let revision = view.revision;
    for (const peer of peers.values()) {
      const position = peer.state?.view ?? null;
      if (position === null || position.revision <= revision || !bootstraps.isCurrent(position.bootstrap)) continue;
      newest = peer;
      revision = position.revision;
    }
    return newest;
  }
}
