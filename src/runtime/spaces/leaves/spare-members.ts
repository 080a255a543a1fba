/**
 * The members that a leaf of a space turns to when it reaches none of its holders and none of its `join` addresses. They
 * may all have left while it was offline. Any member relays to the current holders, whose answer then names them.
 *
 * The leaf has no membership table, so the member that it has dialled keeps this list up to date (server.ts).
 */
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { decodeMembers, type Holder } from '../../../core/protocol/space-preamble.ts';
import { idle } from '../../../platform/system/timers.ts';
import type { Mesh } from '../../mesh/mesh.ts';
import type { Node } from '../../node/node.ts';

/** The stored key of the latest list, which is kept as the message that brought it. Later releases must read it. */
const MEMBERS_KEY = 'h\0\0k';

/** The holders get this head start, because a direct link is better than a relayed one. */
const HEAD_START_MS = 2_000;

export class SpareMembers {
  readonly #node: Node;
  readonly #mesh: Mesh;
  #members: readonly Holder[] = [];
  /** The members that the mesh is dialling. */
  #offered: readonly Holder[] = [];
  #isTiming = false;

  constructor(storage: OrderedStore, node: Node, mesh: Mesh) {
    this.#node = node;
    this.#mesh = mesh;
    try {
      const bytes = storage.get(MEMBERS_KEY);
      this.#members = (bytes && decodeMembers(bytes)) ?? [];
    } catch {
      // The next connection replaces a corrupt list.
    }
    mesh.onDialled = () => queueMicrotask(() => this.#withdraw());
    this.linkEnded();
  }

  /** `bytes` are the message that lists `members`. */
  learn(members: readonly Holder[], bytes: Uint8Array): void {
    if (JSON.stringify(members) === JSON.stringify(this.#members)) return;
    this.#members = members;
    this.#node.keep(MEMBERS_KEY, Uint8Array.from(bytes));
  }

  /** Call when a link or a dial has ended. */
  linkEnded(): void {
    if (!this.#isTiming) idle(setTimeout(() => this.#offer(), HEAD_START_MS));
    this.#isTiming = true;
  }

  #offer(): void {
    this.#isTiming = false;
    if (this.#mesh.dialled.size > 0 || this.#offered === this.#members) return;
    this.#withdraw();
    this.#offered = this.#members;
    for (const member of this.#offered) this.#mesh.sighted(member);
  }

  #withdraw(): void {
    for (const { node } of this.#offered) this.#mesh.forgetSighting(node);
    this.#offered = [];
  }
}
