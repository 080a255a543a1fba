/**
 * What this node holds of the other members: the failure detector (detector.ts), fed from the links and the table.
 *
 *     heartbeat of a ready link      → heartbeat, and whom its sender suspects
 *     any other message of one       → sign of life
 *     a link becomes ready           → reconnected
 *     a round of dials failed        → dialFailed
 *     the table changed              → watch, forget
 *     time                           → verdicts: an effect and a line in the log; *down* ends links that are silent
 *
 * Only members watch, and members only: a leaf keeps a few links of those there could be, and nothing depends on what it
 * thinks of the others. In a cluster too large for a full mesh a member watches those that it was connected with in this run;
 * of the others it could say nothing but that it does not hear them.
 *
 * Beside it stands what status tells of each: bytes, and when the two were equal last. All of it is kept for members of the
 * table alone, so it is bounded by them.
 */
import type { Effect, LinkStatus, Now, PeerReport, SyncState } from '../protocol/terms.ts';
import type { Core } from '../sync/core.ts';
import { dotCountOf } from '../../crdts/clock.ts';
import type { Link } from '../sync/link.ts';
import type { PeerClock } from '../sync/peer-clock.ts';
import { readIds } from '../protocol/ids.ts';
import type { DetectorOptions, FailureDetector } from '../cluster/detector.ts';
import type { MemberParts } from './member-parts.ts';

/** Members of a full mesh: in a larger cluster there are some that this node never has a link with (src/node/neighbours.ts). */
const FULL_MESH_MAX = 50;

/** Heartbeats that have to be missing before a link may be thought dead for a newer one's sake. */
const SILENT_HEARTBEATS = 2.5;

export interface LivenessParts {
  readonly core: Core;
  /** null: nobody is ever watched here. */
  readonly memberParts: MemberParts | null;
  readonly options: DetectorOptions;
  readonly clockOf: (node: string) => PeerClock | undefined;
  /** How many events that clock lacks which are to come from here. */
  readonly owedTo: (clock: PeerClock) => number;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
  readonly effect: (effect: Effect) => void;
}

/** One member, in this run. */
interface Acquaintance {
  /** Of its process, as of the last link that became ready. */
  nonce: string | null;
  /** It has not been met, and was not found at any of its addresses. */
  isAbsent: boolean;
  equalMs: number | null;
  /** Over links that have ended. */
  bytesSent: number;
  bytesReceived: number;
}

export class Liveness {
  readonly #parts: LivenessParts;
  readonly #core: Core;
  #detector: FailureDetector | null;
  #self: string;
  #acquaintances = new Map<string, Acquaintance>();
  #isTableChanged = true;

  constructor(parts: LivenessParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#self = parts.core.identity.node;
    this.#detector = this.#newDetector();
  }

  #newDetector(): FailureDetector | null {
    const { memberParts, options } = this.#parts;
    return memberParts === null ? null : new memberParts.FailureDetector(this.#self, options);
  }

  // ---------------------------------------------------------------- what it is told

  /** A system record changed, or this node's own id did. */
  tableChanged(): void {
    this.#isTableChanged = true;
  }

  /** Does what follows from a change of the table. Cheap when there was none. */
  advance(now: Now): void {
    if (!this.#isTableChanged) return;
    this.#isTableChanged = false;
    const { identity, role } = this.#core;
    if (identity.node !== this.#self) {
      this.#self = identity.node;
      this.#detector = this.#newDetector();
    }
    const members = identity.members();
    for (const node of this.#acquaintances.keys()) if (!members.has(node) || node === this.#self) this.#forget(node);
    const isWatchingAll = members.size <= FULL_MESH_MAX;
    for (const node of members) {
      if (node === this.#self) continue;
      const known = this.#acquaintances.get(node) ?? {
        nonce: null,
        isAbsent: false,
        equalMs: null,
        bytesSent: 0,
        bytesReceived: 0,
      };
      this.#acquaintances.set(node, known);
      if (role === 'member' && (isWatchingAll || known.nonce !== null)) this.#detector?.watch(node, now.monoMs);
    }
    for (const link of this.#core.links.values()) if (link.isReady) this.#meet(link, now);
  }

  #forget(node: string): void {
    this.#acquaintances.delete(node);
    this.#detector?.forget(node);
  }

  /** A link has become ready. */
  ready(link: Link, now: Now): void {
    this.#meet(link, now);
  }

  /** Once for each link: it may become ready before its node is in the table. */
  #meet(link: Link, now: Now): void {
    const known = link.info === null || link.isMet ? undefined : this.#acquaintances.get(link.info.node);
    if (known === undefined || link.info === null) return;
    link.isMet = true;
    const { node, nonce } = link.info;
    if (this.#core.role === 'member') this.#detector?.watch(node, now.monoMs);
    this.#detector?.reconnected(node, now.monoMs, known.nonce !== null && known.nonce !== nonce);
    known.nonce = nonce;
    known.isAbsent = false;
  }

  /** A message has come, other than a heartbeat. */
  heard(link: Link, now: Now): void {
    if (link.isReady && link.info?.role === 'member') this.#detector?.heard(link.info.node, now.monoMs);
  }

  /** `suspects`: ids of 16 bytes each. */
  heartbeat(link: Link, suspects: Uint8Array, now: Now): void {
    if (!link.isReady || link.info?.role !== 'member') return;
    this.#detector?.heartbeat(link.info.node, now.monoMs);
    this.#detector?.suspectedBy(link.info.node, readIds(suspects), now.monoMs);
  }

  dialFailed(node: string, now: Now): void {
    const known = this.#acquaintances.get(node);
    if (known !== undefined) known.isAbsent = known.nonce === null;
    this.#detector?.dialFailed(node, now.monoMs);
  }

  /** What came of a message is done: the two may be equal by now. */
  taken({ isReady, info, peer }: Link, now: Now): void {
    if (!isReady || info === null || !peer.isEqual) return;
    const known = this.#acquaintances.get(info.node);
    if (known !== undefined) known.equalMs = now.monoMs;
  }

  closed({ info, bytesSent, bytesReceived }: Link): void {
    const known = info === null ? undefined : this.#acquaintances.get(info.node);
    if (known === undefined) return;
    known.bytesSent += bytesSent;
    known.bytesReceived += bytesReceived;
  }

  // ---------------------------------------------------------------- judging

  tick(now: Now): void {
    const liveness = this.#detector?.tick(now) ?? [];
    if (liveness.length === 0) return;
    for (const { peer: node, state, before, reason } of liveness) {
      const name = this.#core.identity.nodes().get(node)?.entry.name;
      this.#core.count(`verdict: ${state}`);
      this.#core.log(state === 'down' ? 'warn' : 'info', `a member is ${state}`, { node, name, before, reason });
      this.#parts.effect({ type: 'verdict', node, state, reason });
      if (state === 'down') this.#endLinks(node, reason, now);
    }
  }

  /** A link that was opened a moment ago is about to prove the verdict wrong. */
  #endLinks(node: string, reason: string, { monoMs }: Now): void {
    for (const link of [...this.#core.links.values()]) {
      const isSilent = monoMs - link.heardMs >= 1_000 * this.#parts.options.downAfterS;
      if (isSilent && link.info?.node === node) this.#parts.hangUp(link, 'Down', reason);
    }
  }

  nextMs(): number {
    return this.#detector?.nextMs() ?? Number.POSITIVE_INFINITY;
  }

  /** Not suspect, as far as is known here: to be asked first. */
  isTrusted(node: string, now: Now): boolean {
    return (this.#detector?.statusOf(node, now.monoMs)?.state ?? 'alive') === 'alive';
  }

  /** True when the link may be dead: its peer is silent, or says that this node is. */
  isDoubtful(link: Link, now: Now): boolean {
    const status = link.info === null ? undefined : this.#detector?.statusOf(link.info.node, now.monoMs);
    if (status && (status.state !== 'alive' || status.isDeaf)) return true;
    return now.monoMs - link.heardMs > SILENT_HEARTBEATS * 1_000 * this.#parts.options.heartbeatS;
  }

  /** Who is suspect, or down. */
  get suspects(): readonly string[] {
    return this.#detector?.suspects() ?? [];
  }

  // ---------------------------------------------------------------- looking in

  /** null: it is no other member that counts. */
  reportOf(node: string, links: readonly LinkStatus[], now: Now): PeerReport | null {
    const known = this.#acquaintances.get(node);
    if (known === undefined) return null;
    const status = this.#detector?.statusOf(node, now.monoMs);
    const own = links.filter((link) => link.node === node);
    const clock = this.#parts.clockOf(node);
    const isEqual = own.some(({ state }) => state === 'equal');
    const sinceEqualMs = isEqual ? 0 : known.equalMs === null ? null : Math.max(0, now.monoMs - known.equalMs);
    return {
      state: status?.state ?? null,
      phi: status?.phi ?? null,
      silenceS: status?.silenceS ?? null,
      reason: status?.reason ?? null,
      link: own.at(-1)?.state ?? null,
      eventsToSend: clock === undefined ? null : this.#parts.owedTo(clock),
      eventsToReceive: clock === undefined ? null : dotCountOf(clock.ahead),
      secondsSinceEqual: sinceEqualMs === null ? null : sinceEqualMs / 1_000,
      bytesSent: own.reduce((sum, link) => sum + link.bytesSent, known.bytesSent),
      bytesReceived: own.reduce((sum, link) => sum + link.bytesReceived, known.bytesReceived),
    };
  }

  sync(links: readonly LinkStatus[], now: Now): SyncState {
    const ready = links.filter(({ role, state }) => role === 'member' && (state === 'equal' || state === 'syncing'));
    if (ready.length === 0) return this.#acquaintances.size === 0 ? 'in sync' : 'cut off';
    if (ready.some(({ state }) => state !== 'equal')) return 'catching up';
    const linked = new Set(ready.map(({ node }) => node));
    for (const [node, { isAbsent }] of this.#acquaintances) {
      // Of one that was not there when this node started, no verdict is needed: nobody waits for a disk that was replaced.
      if (isAbsent || linked.has(node)) continue;
      const status = this.#detector?.statusOf(node, now.monoMs);
      if (status && status.state !== 'down') return 'catching up';
    }
    return 'in sync';
  }
}
