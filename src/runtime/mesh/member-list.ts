/**
 * The member list as seen by the code that dials other nodes (mesh.ts): which members are new, which to try next, and
 * which are *given up*, meaning not dialled for a while.
 *
 * Members are trusted, so a faulty or malicious one can add thousands of nodes that do not exist to the list. Dialling
 * all of them is impractical. The mesh finds the real ones by trying a few at a time, starting with the newly listed
 * ones. It never forgets an entry.
 *
 * Giving up on a node lets another be tried in its place. That is needed only if the list is longer than any
 * supported cluster. Otherwise no member is ever given up.
 */
import { MEMBERS_MAX } from '../../core/cluster/membership.ts';

/** A node and its advertised addresses. */
export interface KnownNode {
  readonly node: string;
  /** As advertised by the node, such as `http://192.168.1.7:7717`. Invalid addresses are skipped and counted. */
  readonly addresses: readonly string[];
}

/**
 * Shorter wastes dials when many nodes have failed. Longer delays reaching a node that was offline at first, unless it
 * dials in.
 */
export const GIVEN_UP_MS = 10 * 60_000;

export class MemberList {
  #members: ReadonlyMap<string, KnownNode> = new Map();
  /** The nodes that are given up, and until when. */
  readonly #givenUp = new Map<string, number>();
  /** The position of `next` in the list. */
  #turns: Iterator<KnownNode> = [].values();

  get size(): number {
    return this.#members.size;
  }

  /** Whether the list, with this node, has more than `MEMBERS_MAX` members. */
  get isTooLong(): boolean {
    return this.#members.size >= MEMBERS_MAX;
  }

  /** True if any node is given up, which suggests that the list contains bogus nodes. */
  get hasGivenUpAny(): boolean {
    return this.#givenUp.size > 0;
  }

  get(node: string): KnownNode | undefined {
    return this.#members.get(node);
  }

  /** Replaces the list. Returns the members that are new and those that were already listed. */
  set(members: readonly KnownNode[]): { added: KnownNode[]; others: KnownNode[] } {
    const before = this.#members;
    this.#members = new Map(members.map((member) => [member.node, member]));
    this.#turns = this.#members.values();
    for (const node of this.#givenUp.keys())
      if (!this.isTooLong || !this.#members.has(node)) this.#givenUp.delete(node);
    return {
      added: members.filter(({ node }) => !before.has(node)),
      others: members.filter(({ node }) => before.has(node)),
    };
  }

  /** Returns the next member. At the end of the list, returns undefined once and starts over. */
  next(): KnownNode | undefined {
    const { done, value } = this.#turns.next();
    if (done !== true) return value;
    this.#turns = this.#members.values();
    return undefined;
  }

  /** Returns false unless the list is too long. */
  giveUp(node: string, nowMs: number): boolean {
    if (!this.isTooLong) return false;
    this.#givenUp.set(node, nowMs + GIVEN_UP_MS);
    return true;
  }

  isGivenUp(node: string, nowMs: number): boolean {
    if (nowMs >= (this.#givenUp.get(node) ?? Number.POSITIVE_INFINITY)) this.#givenUp.delete(node);
    return this.#givenUp.has(node);
  }

  /** Makes the node eligible again after a sign of life. */
  retry(node: string): void {
    this.#givenUp.delete(node);
  }

  retryAll(): void {
    this.#givenUp.clear();
  }
}
