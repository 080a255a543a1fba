/**
 * What a leaf knows about one of its named spaces: the holder list, the holders' addresses, and why members refuse
 * it. It learns all of that from the preamble of each connection (dial.ts).
 *
 * ⚑ same-list: every open link was opened under the leaf's current list. An answer with a newer list closes the other
 * links. An answer whose list lacks an entry of the current one is refused while any link is open.
 *
 * A leaf without links adopts whichever list it is given, like a new leaf. If it insisted on the newest entries that it
 * has ever seen, a member that lost its disk or a restored cluster could lock it out for good.
 */

import type { HearsayError } from '../../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import type { MemberEntry } from '../../../core/cluster/membership.ts';
import { grantIn, HISTORY_LOST, type SpaceAccess } from '../../../core/cluster/space-grants.ts';
import { spaceDeleted } from '../../../core/cluster/space-name.ts';
import {
  type AccessMessage,
  decodeAnswer,
  type HeldCopy,
  LINKED_MAX,
  type SpaceAnswer,
} from '../../../core/protocol/space-preamble.ts';
import type { Replica } from '../../../core/replica/replica.ts';
import { isSameList, mergeLists, Quorums } from '../../../core/spaces/holder-list.ts';
import { lastCopyCountIn } from '../../../core/replica/recovery/kept-data.ts';
import { SpaceReplica, spaceOptions } from '../../../core/spaces/space-replica.ts';
import type { DialOnce } from '../../../platform/transport/contract.ts';
import { isRefusal } from '../../../platform/transport/redial.ts';
import type { Network, NetworkOptions } from '../../mesh/network.ts';
import { now } from '../../node/node.ts';
import { type Ending, type Preamble, spaceDial } from './dial.ts';
import { KnownRights } from './known-rights.ts';
import { SpareMembers } from './spare-members.ts';

/**
 * A stored key, like the next one, so neither may change. It has the bytes of the latest answer of a holder
 * (src/core/protocol/space-preamble.ts), so that the leaf knows the holders when it starts.
 */
const ANSWER_KEY = 'h\0\0l';
/** Present from when the leaf is turned away (known-rights.ts) until it syncs again or gives up its rights. */
const TURNED_AWAY_KEY = 'h\0\0st';

const BEHIND: Ending = ['HoldersDiffer', "The member has not learned of the space's latest holders yet."];
const NEW_TOKEN: Ending = ['PrefixesChanged', 'This leaf has a new token.'];
const ASK_AGAIN: Ending = ['PrefixesChanged', 'This leaf asks whether the cluster has its data.'];
const TURNED_AWAY: Ending = [HISTORY_LOST.code, HISTORY_LOST.message];

export interface SpaceStatus {
  readonly name: string;
  /**
   * - `connecting`: no holder is connected, and none has refused.
   * - `connected`: a holder is connected, directly or through a relay.
   * - `refused`: see `refusal`. The leaf keeps dialling.
   * - `deleted`: the space was deleted. The leaf has stopped dialling, and can still read and export its data.
   */
  readonly state: 'connecting' | 'connected' | 'refused' | 'deleted';
  /** The latest refusal, such as `SpacesOff`, `NotPermitted`, `HistoryLost` or `VersionMismatch`. Null while connected. */
  readonly refusal: { readonly code: string; readonly message: string } | null;
}

export interface SpaceLeafParts extends NetworkOptions {
  /** Reports a change of the space's status. With `error`, the space will never sync again. */
  readonly changed: (error?: HearsayError) => void;
}

export function deletedStatusOf(name: string): SpaceStatus {
  const { code, message } = spaceDeleted(name);
  return { name, state: 'deleted', refusal: { code, message } };
}

export class SpaceLeaf {
  /** For `ReplicaOptions.space`. */
  readonly options: ReturnType<typeof spaceOptions>;
  readonly rights: KnownRights;
  readonly #name: string;
  readonly #storage: OrderedStore;
  /** The holder of each open link. */
  readonly #links = new Map<Preamble, string>();
  #answer: SpaceAnswer | null = null;
  #quorums: Quorums | null = null;
  #refusal: SpaceStatus['refusal'] = null;
  /** Undefined if the space uses the connections of a store, which knows all members. */
  #spares: SpareMembers | undefined;
  /** Whether requests list the leaf's confirmed events (src/core/spaces/confirmed-events.ts). */
  #listsEvents = false;
  #parts!: SpaceLeafParts;
  #network!: Network;
  #replica!: SpaceReplica;

  constructor(name: string, storage: OrderedStore) {
    this.#name = name;
    this.#storage = storage;
    this.rights = new KnownRights(name, storage);
    this.#load(storage.get(ANSWER_KEY));
    this.options = spaceOptions({
      name,
      slot: { quorums: () => this.#quorums, isVerified: () => true },
      actor: null,
      host: {
        node: () => null,
        cluster: () => null,
        memberOf: (node) => this.#memberOf(node),
        isRevoked: () => false,
        isTrusted: () => true,
      },
    });
  }

  #load(bytes: Uint8Array | undefined): void {
    try {
      const answer = bytes && decodeAnswer(bytes);
      if (answer) this.#adopt(answer);
    } catch {
      // The next connection replaces a corrupt answer.
    }
  }

  #adopt(answer: SpaceAnswer): void {
    this.#answer = answer;
    this.#quorums = new Quorums(answer.list, answer.copies);
  }

  #memberOf(node: string): MemberEntry | undefined {
    const holder = this.#answer?.holders.find((each) => each.node === node);
    return holder && { ...holder, role: 'member', incarnation: 0, status: 'up' };
  }

  /** Creates the leaf's network with `create`, so that all its connections are for the space. */
  network(parts: SpaceLeafParts, create: (parts: NetworkOptions) => Network): Network {
    this.#parts = parts;
    parts.node.change((replica) => (this.#replica = new SpaceReplica(replica as Replica)));
    if (this.#storage.get(TURNED_AWAY_KEY) !== undefined) {
      this.#listsEvents = parts.node.delivery.isTurnedAway = true;
      this.#refusal = HISTORY_LOST;
    }
    const wrapDial = (dial: DialOnce): DialOnce =>
      spaceDial(dial, {
        begin: () => this.#begin(),
        listed: (...values) => this.#spares?.learn(...values),
        ended: (...values) => this.#ended(...values),
      });
    const { mesh } = (this.#network = create({ ...parts, wrapDial }));
    this.#spares = mesh && new SpareMembers(this.#storage, parts.node, mesh);
    return this.#network;
  }

  get status(): SpaceStatus {
    const name = this.#name;
    const refusal = this.#refusal;
    if (refusal?.code === 'SpaceDeleted') return deletedStatusOf(name);
    if (this.#links.size > 0) return { name, state: 'connected', refusal: null };
    return { name, state: refusal === null ? 'connecting' : 'refused', refusal };
  }

  #begin(): Preamble {
    const { node, signIn } = this.#parts;
    const token = signIn?.token;
    const tokenId = this.rights.claims?.id;
    const held = this.#heldCopy();
    const preamble: Preamble = {
      request: {
        name: this.#name,
        cluster: node.cluster,
        linked: [...this.#links.values()].slice(0, LINKED_MAX),
        readsMembers: this.#spares !== undefined,
        held,
      },
      allowed: (access) => (tokenId === this.rights.claims?.id ? this.#onAccess(access, held) : NEW_TOKEN),
      answered: (answer, bytes) => (token === signIn?.token ? this.#answered(answer, bytes) : NEW_TOKEN),
      opened: (holder) => {
        this.#links.set(preamble, holder);
        this.#refusal = null;
        this.#parts.changed();
      },
    };
    return preamble;
  }

  #heldCopy(): HeldCopy | undefined {
    const { access } = this.rights;
    return this.#listsEvents && access !== null ? { access, events: this.#replica.confirmedEvents() } : undefined;
  }

  /** ⚑ history-kept: `held` is what the request has listed. */
  #onAccess({ isHistoryLost, ...access }: AccessMessage, held: HeldCopy | undefined): Ending | null {
    if (!this.rights.isNarrowedBy(access)) {
      if (!isHistoryLost) return this.#allowed(access);
      // This leaf would lose no right, as when its token now lists the space. So it connects without the check.
      this.#listsEvents = false;
      return ASK_AGAIN;
    }
    if (isHistoryLost) {
      // The answer may be older than a link that another member has admitted.
      if (this.#links.size === 0) this.#setTurnedAway(true);
      return TURNED_AWAY;
    }
    this.#listsEvents = true;
    // Another link may have confirmed more events since the request.
    const isChecked = held !== undefined && held.events.contains(this.#replica.confirmedEvents());
    return isChecked ? this.#allowed(access) : ASK_AGAIN;
  }

  #setTurnedAway(isTurnedAway: boolean): void {
    const { node, changed } = this.#parts;
    this.#listsEvents = isTurnedAway;
    if (node.delivery.isTurnedAway === isTurnedAway) return;
    node.delivery.isTurnedAway = isTurnedAway;
    if (isTurnedAway) node.keep(TURNED_AWAY_KEY, Uint8Array.of(1));
    else node.keepAll(() => this.#storage.delete(TURNED_AWAY_KEY));
    changed();
  }

  /** Call after each turn of the node. Once clocks are compared, the leaf counts by itself what the member lacks. */
  moved(): void {
    const { node } = this.#parts;
    if (node.delivery.isTurnedAway && node.state === 'open' && node.hasMember) this.#setTurnedAway(false);
  }

  /**
   * Call when the sign-in status has changed. No member tells the holder of a revoked token its rights. So if that token
   * omits the space, a right that came from an earlier token ends here. `KnownRights.learn` keeps one from `authorize`.
   */
  signInChanged(): void {
    const { claims } = this.rights;
    if (this.#parts.signIn?.isRevoked !== true || claims === undefined || this.#answer === null) return;
    // ⚑ history-kept: an app also revokes a token to issue a wider one.
    if (this.#parts.node.delivery.isTurnedAway || lastCopyCountIn(this.#storage) > 0) return;
    if (!grantIn(claims, this.#name)) this.#allowed({ read: [], write: [], isFromApp: false });
  }

  #allowed(access: SpaceAccess): Ending | null {
    try {
      const isNarrowed = this.rights.isNarrowedBy(access);
      if (this.rights.learn(access, this.#parts.node)) this.#parts.changed();
      if (isNarrowed) this.#setTurnedAway(false);
      return null;
    } catch (error) {
      return ['Lost', (error as Error).message];
    }
  }

  #answered(answer: SpaceAnswer, bytes: Uint8Array): Ending | null {
    const { node } = this.#parts;
    const before = this.#answer;
    if (JSON.stringify({ ...before, node: answer.node }) === JSON.stringify(answer)) return null;
    const list = before?.list ?? [];
    if (this.#links.size > 0 && !isSameList(mergeLists(list, answer.list), answer.list)) return BEHIND;
    const isChanged = !isSameList(list, answer.list) || before?.copies !== answer.copies;
    node.keepAll(() => {
      this.#adopt(answer);
      if (!isChanged) return;
      this.#links.clear();
      this.#replica.holdersChanged(now());
    });
    node.keep(ANSWER_KEY, Uint8Array.from(bytes));
    this.#network.membersChanged();
    return null;
  }

  #ended([code, message]: Ending, preamble?: Preamble): void {
    const before = JSON.stringify(this.status);
    const { config, changed } = this.#parts;
    if (preamble !== undefined) this.#links.delete(preamble);
    this.#spares?.linkEnded();
    if (this.#refusal?.code === 'SpaceDeleted') return;
    if (code === 'SpaceDeleted') {
      this.#refusal = { code, message };
      config.logger.warn({ space: this.#name }, 'the space was deleted; this leaf no longer syncs');
      void this.#network.stop();
      this.#setTurnedAway(false);
      this.#parts.node.keepAll(() => this.#replica.holdersChanged(now()));
      return changed(spaceDeleted(this.#name));
    }
    if (isRefusal(code) || code === 'AuthorizeFailed') this.#refusal = { code, message };
    if (JSON.stringify(this.status) !== before) changed();
  }
}
