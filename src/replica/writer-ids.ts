/**
 * The member's side of reusable writer ids: it stores the ids that leaves return and offers them to later leaves
 * (own-writer-id.ts).
 *
 * ⚑ whole-seat: an id is kept only if the local clock contains everything that the leaf had seen. The whole local clock
 * is advertised to a leaf before it is offered an id.
 * ⚑ one-seat: a returned id is given out only once. Ids are kept only in memory, because a disk restored from an older
 * copy would give some out twice.
 *
 * An id that an ephemeral leaf released goes to leaves with the same token and prefixes, which could have made the same
 * writes.
 *
 * Limitation: a dishonest leaf can keep writing under an id that it returned. Some replicas then lose the next holder's
 * writes. Both leaves have the same token, or the cluster has no key.
 */
import { hex, unhex } from '../protocol/terms.ts';
import { fromByteString, toByteString } from '../../crdts/bytes.ts';
import type { Actor } from '../../crdts/dot.ts';
import { notPermitted } from '../cluster/grants.ts';
import type { WriterId } from '../cluster/identity.ts';
import type { WriterId as SeatMessage, WriterIdLeft } from '../protocol/messages.ts';
import type { Core } from '../sync/core.ts';
import type { Link } from '../sync/link.ts';

/** The oldest is evicted first. At about 200 bytes each, they take less than a megabyte. */
const WRITER_IDS_MAX = 4_000;

interface Left extends WriterId {
  /** The kind of leaf that may take it (`kindOf`), or null if only its own node may. */
  readonly kind: string | null;
}

/** Leaves of the same kind hold the same prefixes and have the same permissions. */
const kindOf = ({ info, rights }: Link): string => JSON.stringify([rights?.grant?.id, info?.interests]);

export class WriterIds {
  readonly #core: Core;
  /** Returned ids, by node. */
  readonly #left = new Map<string, Left>();
  /** Leaves that have no actor and could use a writer id. */
  readonly #asking = new Set<Link>();
  /** Ids that were offered and are not used yet. */
  readonly #given = new Map<Link, Left>();
  #fallCount = 0;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Offers a writer id to a leaf whose hello names no actor. */
  met(link: Link): void {
    if (link.rights !== null && link.actor === null) this.#asks(link);
  }

  /** The leaf has taken a new actor and needs no writer id. */
  begun(link: Link): void {
    this.#asking.delete(link);
  }

  /** Handles a leaf that adopts the offered writer id, or asks for one. Throws `NotPermitted`. */
  told(link: Link, { node, actor }: SeatMessage): void {
    const { info, rights } = link;
    if (info === null || rights === null) throw notPermitted('a leaf-only message');
    if (actor.length === 0) return this.#asks(link);
    const writerId = this.#takeGiven(link, { node: hex(node), actor: toByteString(actor) as Actor });
    if (writerId === null) throw notPermitted('a writer id that it was not given');
    link.info = { ...info, node: writerId.node };
    link.actor = writerId.actor;
    rights.becomes(writerId.node);
  }

  /** Handles a leaf that returns its writer id, or declines the offered one. Throws `NotPermitted`. */
  left(link: Link, message: WriterIdLeft): void {
    const writerId = { node: hex(message.node), actor: toByteString(message.actor) as Actor };
    const given = this.#takeGiven(link, writerId);
    if (given === null && writerId.node !== link.info?.node) throw notPermitted("another node's writer id");
    const runs = this.#core.identity.nodes().get(writerId.node)?.runs ?? [];
    // Its node may have begun another run, elsewhere.
    if (runs.at(-1)?.actor !== writerId.actor) return;
    if (given !== null) return this.#keep(given);
    // The next holder would continue only the newest run, and no leaf would complete rounds for the earlier ones.
    if (message.isFree && runs.length > 1) return;
    // ⚑ whole-seat
    if (link.peer.ahead.isEmpty) this.#keep({ ...writerId, kind: message.isFree ? kindOf(link) : null });
  }

  closed(link: Link): void {
    this.#asking.delete(link);
    this.#given.delete(link);
  }

  #asks(link: Link): void {
    if (this.#given.has(link)) return;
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

  #keep(writerId: Left): void {
    this.#forgetOld();
    this.#core.count('seat: left');
    this.#left.set(writerId.node, writerId);
    for (const link of this.#asking) if (isFor(writerId, link)) return this.#give(link, writerId);
    for (const node of this.#left.keys()) {
      if (this.#left.size <= WRITER_IDS_MAX) break;
      this.#left.delete(node);
    }
  }

  #give(link: Link, writerId: Left): void {
    // ⚑ one-seat
    this.#left.delete(writerId.node);
    this.#asking.delete(link);
    this.#given.set(link, writerId);
    const [node, actor] = [unhex(writerId.node), fromByteString(writerId.actor)];
    const { shard } = this.#core.engine;
    // ⚑ whole-seat
    link.sayUnadvertised(shard, this.#core.batch());
    link.say({ type: 'seat', shard, node, actor }, this.#core.batch());
    this.#core.count('seat: given');
  }

  #takeGiven(link: Link, { node, actor }: WriterId): Left | null {
    const writerId = this.#given.get(link);
    if (writerId?.node !== node || writerId.actor !== actor) return null;
    this.#given.delete(link);
    return writerId;
  }
}

const isFor = ({ node, kind }: Left, link: Link): boolean => node === link.info?.node || kind === kindOf(link);
