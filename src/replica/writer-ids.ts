/**
 * Seats that leaves have left with this member, for those who go on in them (own-writer-id.ts).
 *
 * ⚑ whole-seat: a seat is kept only if my clock contains all that the leaf had seen by then. Before it is given, the leaf is told of all that
 *   my clock has.
 * ⚑ one-seat: a seat is given once. Seats are kept in memory alone: a disk that was put back to an older copy would give some of them twice.
 *
 * What was left for good goes to leaves with the same token and the same prefixes, who could have written the same.
 *
 * Known weakness: a leaf that lies may write on in a seat that it has left. What the next one writes there is then lost to some. The two
 * have the same token, or there is no key at all.
 */
import { hex, unhex } from '../protocol/terms.ts';
import { fromByteString, toByteString } from '../../crdts/bytes.ts';
import type { Actor } from '../../crdts/dot.ts';
import { notPermitted } from '../cluster/grants.ts';
import type { WriterId } from '../cluster/identity.ts';
import type { WriterId as SeatMessage, WriterIdLeft } from '../protocol/messages.ts';
import type { Core } from '../sync/core.ts';
import type { Link } from '../sync/link.ts';

/** The oldest goes first. With some 200 bytes each, less than a megabyte. */
const WRITER_IDS_MAX = 4_000;

interface Left extends WriterId {
  /** Whose it may become; null: its node's alone. */
  readonly kind: string | null;
}

/** Leaves of one kind hold the same, and may write the same. */
const kindOf = ({ info, rights }: Link): string => JSON.stringify([rights?.grant?.id, info?.interests]);

export class WriterIds {
  readonly #core: Core;
  /** By node. */
  readonly #left = new Map<string, Left>();
  /** Leaves that write under no actor, and could go on in a seat. */
  readonly #asking = new Set<Link>();
  /** Given, and not written under yet. */
  readonly #given = new Map<Link, Left>();
  #fallCount = 0;

  constructor(core: Core) {
    this.#core = core;
  }

  /** A leaf has said who it is, and under which actor it writes. */
  met(link: Link): void {
    if (link.rights !== null && link.actor === null) this.#asks(link);
  }

  /** The leaf has begun a new actor: it needs no seat. */
  begun(link: Link): void {
    this.#asking.delete(link);
  }

  /** A leaf goes on in the seat that it was given, or asks for one. Throws `NotPermitted`. */
  told(link: Link, { node, actor }: SeatMessage): void {
    const { info, rights } = link;
    if (info === null || rights === null) throw notPermitted('what leaves say');
    if (actor.length === 0) return this.#asks(link);
    const writerId = this.#takeGiven(link, { node: hex(node), actor: toByteString(actor) as Actor });
    if (writerId === null) throw notPermitted('that it goes on in a seat that it was not given');
    link.info = { ...info, node: writerId.node };
    link.actor = writerId.actor;
    rights.becomes(writerId.node);
  }

  /** A leaf leaves its seat, or has no use for the one that it was given. Throws `NotPermitted`. */
  left(link: Link, message: WriterIdLeft): void {
    const writerId = { node: hex(message.node), actor: toByteString(message.actor) as Actor };
    const given = this.#takeGiven(link, writerId);
    if (given === null && writerId.node !== link.info?.node) throw notPermitted('that it leaves the seat of another');
    const runs = this.#core.identity.nodes().get(writerId.node)?.runs ?? [];
    // Its node may have begun another run, elsewhere.
    if (runs.at(-1)?.actor !== writerId.actor) return;
    if (given !== null) return this.#keep(given);
    // Who took it would go on in the newest run alone, and nobody speak for those before.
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

  /** ⚑ whole-seat: my clock has fallen back: what those who left their seats had seen may not all be in it any more. */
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
