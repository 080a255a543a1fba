/** Keeps the leaves of spaces informed of the members' addresses (spare-members.ts), for as long as they are connected. */
import { isCurrent } from '../../../core/cluster/membership.ts';
import { encodeMembers, MEMBERS_MAX } from '../../../core/protocol/space-preamble.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import { pairRank } from '../../mesh/ranking.ts';
import type { Node } from '../../node/node.ts';

/** Per member. With `MEMBERS_MAX`, the list always fits a message. */
const ADDRESSES_MAX = 4;
const ADDRESS_CHARS_MAX = 250;

export class MemberNews {
  readonly #node: Node;
  readonly #readers = new Set<Connection>();
  /** The current message. Undefined while nobody has needed it since the members changed. */
  #latest: Buffer | undefined;

  constructor(node: Node) {
    this.#node = node;
  }

  /** Sends the list now and after each change, until `signal` is aborted. */
  add(connection: Connection, signal: AbortSignal): void {
    if (signal.aborted) return;
    this.#readers.add(connection);
    signal.addEventListener('abort', () => this.#readers.delete(connection), { once: true });
    connection.send(Buffer.from((this.#latest ??= this.#encode())));
  }

  membersChanged(): void {
    const before = this.#latest;
    this.#latest = this.#readers.size === 0 ? undefined : this.#encode();
    if (this.#latest === undefined || before?.equals(this.#latest) === true) return;
    for (const connection of this.#readers) connection.send(Buffer.from(this.#latest));
  }

  /** In a large cluster, each member names a different sample. */
  #encode(): Buffer {
    const { id } = this.#node;
    const members = this.#node
      .members()
      .filter((member) => isCurrent(member) && member.addresses.length > 0)
      .toSorted((one, other) => pairRank(id, one.node) - pairRank(id, other.node))
      .slice(0, MEMBERS_MAX)
      .toSorted((one, other) => (one.node < other.node ? -1 : 1))
      .map(({ node, addresses }) => ({
        node,
        name: '',
        addresses: addresses.filter(({ length }) => length <= ADDRESS_CHARS_MAX).slice(0, ADDRESSES_MAX),
      }));
    return Buffer.from(encodeMembers(members));
  }
}
