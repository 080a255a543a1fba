/**
 * The member's side of reusable writer ids. A writer id (`seat` in the protocol) is a node id together with an actor. A
 * leaf hands its writer id back when it stops writing, and the member keeps the id and offers it to a leaf that
 * connects later. own-writer-id.ts is the leaf's side, and explains the purpose.
 *
 * ⚑ whole-seat: the next user of an id must have seen everything that the previous user saw. So the member keeps an id
 * only if its own clock contains everything that the leaf had seen. It also sends its whole clock to a leaf before
 * offering it an id.
 * ⚑ one-seat: an id that was handed back is given out only once. Ids are therefore kept in memory and not on disk: a
 * disk restored from an older copy would still list ids that have since been given out.
 *
 * The id of a leaf with an in-memory store may go to a different leaf. That leaf must have the same token and prefixes,
 * so that it could have made the same writes itself.
 *
 * Limitation: a dishonest leaf can keep writing under an id that it has handed back. Its dots then collide with those
 * of the next leaf that gets the id, and some replicas lose that leaf's writes. This can happen only between leaves
 * with the same token or user, or in a cluster without a key.
 */
import { hex, unhex } from '../../protocol/terms.ts';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { notPermitted } from '../../cluster/grants.ts';
import type { WriterId } from '../../cluster/identity.ts';
import type { WriterId as SeatMessage, WriterIdLeft } from '../../protocol/messages.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';

/** The oldest is evicted first. At about 200 bytes each, they take less than a megabyte. */
const WRITER_IDS_MAX = 4_000;

export interface ReturnedId extends WriterId {
  /** The kind of leaf that may take it (`kindOf`), or null if only its own node may. */
  readonly kind: string | null;
}

/** Leaves of the same kind hold the same prefixes and have the same permissions. */
function kindOf(link: Link): string {
  const grant = link.rights?.grant;
  // A user gets a new token on each visit, so user tokens are compared by their user and rights.
  const identity = grant?.user === undefined ? grant?.id : [grant.user, grant.prefixes, grant.writable];
  const kind = kinds.get(link) ?? JSON.stringify([identity, link.info?.interests]);
  kinds.set(link, kind);
  return kind;
}

/** Cached, because each returned id is compared with every leaf that asks for one. */
const kinds = new WeakMap<Link, string>();

export class WriterIds {
  readonly #core: Core;
  /** Returned ids, by node. */
  readonly #left = new Map<string, ReturnedId>();
  /** Leaves that have no actor and could use a writer id. */
  readonly #asking = new Set<Link>();
  /** Ids that were offered and are not used yet. */
  readonly #offered = new Map<Link, ReturnedId>();
  #fallCount = 0;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Offers a writer id to a leaf whose hello names no actor. */
  linkAccepted(link: Link): void {
    if (link.rights !== null && link.actor === null) this.#asks(link);
  }

  /** The leaf has taken a new actor and needs no writer id. */
  begun(link: Link): void {
    this.#asking.delete(link);
  }

  /** Handles a leaf that adopts the offered writer id, or asks for one. Throws `NotPermitted`. */
  onMessage(link: Link, { node, actor }: SeatMessage): void {
    const { info, rights } = link;
    if (info === null || rights === null) throw notPermitted('a leaf-only message');
    if (actor.length === 0) return this.#asks(link);
    const writerId = this.#takeOffered(link, { node: hex(node), actor: toByteString(actor) as Actor });
    if (writerId === null) throw notPermitted('a writer id that it was not given');
    link.info = { ...info, node: writerId.node };
    link.actor = writerId.actor;
    rights.becomes(writerId.node);
  }

  /** Handles a leaf that returns its writer id, or declines the offered one. Throws `NotPermitted`. */
  left(link: Link, message: WriterIdLeft): void {
    const writerId = { node: hex(message.node), actor: toByteString(message.actor) as Actor };
    const offered = this.#takeOffered(link, writerId);
    if (offered === null && writerId.node !== link.info?.node) throw notPermitted("another node's writer id");
    const runs = this.#core.identity.nodes().get(writerId.node)?.runs ?? [];
    // Its node may have begun another run, elsewhere.
    if (runs.at(-1)?.actor !== writerId.actor) return;
    if (offered !== null) return this.#keep(offered);
    // `isFree` releases the id for other leaves. That needs a node with only one run: the next leaf would continue only
    // the newest run, and no leaf would complete rounds for the earlier ones.
    if (message.isFree && runs.length > 1) return;
    // ⚑ whole-seat
    if (link.peer.ahead.isEmpty) this.#keep({ ...writerId, kind: message.isFree ? kindOf(link) : null });
  }

  closed(link: Link): void {
    this.#asking.delete(link);
    this.#offered.delete(link);
  }

  /** Removes the returned ids and returns them, oldest first. Call it when the replica of a space is unloaded. */
  takeAll(): ReturnedId[] {
    this.#forgetOld();
    const ids = [...this.#left.values()];
    this.#left.clear();
    return ids;
  }

  /** Adopts the result of `takeAll`. This replica must have everything that the other one had, and no links yet. */
  adopt(ids: readonly ReturnedId[]): void {
    for (const writerId of ids) this.#left.set(writerId.node, writerId);
  }

  #asks(link: Link): void {
    if (this.#offered.has(link)) return;
    this.#forgetOld();
    const own = this.#left.get(link.info?.node ?? '');
    const writerId = own ?? [...this.#left.values()].find((each) => isFor(each, link));
    if (writerId === undefined) this.#asking.add(link);
    else this.#give(link, writerId);
  }

  /**
   * ⚑ whole-seat: discards the stored ids if the local clock has fallen back. It may lack what their leaves had seen.
   */
  #forgetOld(): void {
    const { fallCount } = this.#core.engine;
    if (fallCount !== this.#fallCount) this.#left.clear();
    this.#fallCount = fallCount;
  }

  #keep(writerId: ReturnedId): void {
    this.#forgetOld();
    this.#core.count('seat: left');
    this.#left.set(writerId.node, writerId);
    for (const link of this.#asking) if (isFor(writerId, link)) return this.#give(link, writerId);
    for (const node of this.#left.keys()) {
      if (this.#left.size <= WRITER_IDS_MAX) break;
      this.#left.delete(node);
    }
  }

  #give(link: Link, writerId: ReturnedId): void {
    // ⚑ one-seat
    this.#left.delete(writerId.node);
    this.#asking.delete(link);
    this.#offered.set(link, writerId);
    const [node, actor] = [unhex(writerId.node), fromByteString(writerId.actor)];
    // ⚑ whole-seat
    link.advertise(this.#core.batch());
    link.send({ type: 'seat', node, actor }, this.#core.batch());
    this.#core.count('seat: given');
  }

  #takeOffered(link: Link, { node, actor }: WriterId): ReturnedId | null {
    const writerId = this.#offered.get(link);
    if (writerId?.node !== node || writerId.actor !== actor) return null;
    this.#offered.delete(link);
    return writerId;
  }
}

const isFor = ({ node, kind }: ReturnedId, link: Link): boolean => node === link.info?.node || kind === kindOf(link);
