/**
 * Notices that the cluster has lost history, and lists the named spaces that have not been compared with it since. A space
 * finds out what members lack only while it is linked (src/core/replica/recovery/kept-data.ts). A closed space is not, and
 * no space is while spaces are off. Signing out would erase the only copy.
 *
 * ⚑ history-kept: an *unchecked* space counts as one unsent write, so the background connects it. That ends once it has
 * been compared, or the operator declines. The default space shows two signs of a loss:
 *
 *     a restore       a removal record names a new member that replaces the removed one
 *     an empty disk   no linked member has heard of any member that this device has known
 *
 * A member that is behind shows neither, because it knows the founder. A joining member may not have met its cluster yet. So
 * it counts only if it has the addresses of all the others. A disk that was rolled back shows no sign.
 */
import { encodeUtf8, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { isCurrent, isEstablished, type MemberEntry } from '../../../core/cluster/membership.ts';
import { REMOVALS, removalOf } from '../../../core/cluster/node-record.ts';
import type { Link } from '../../../core/sync/link.ts';
import { uncheckedIn, uncheckedKeyOf } from '../../../runtime/leaves/space-list.ts';
import type { LocalSpace } from '../space/local-space.ts';

/** The key under which the default space stores `Known`, as JSON (docs/reference/FORMATS.md). It must not change. */
const KNOWN_KEY = 'h\0\0R';

/** Node ids. */
interface Known {
  /** The members that the cluster has had since its last start on an empty disk. */
  readonly members: readonly string[];
  /** The members that restores have made. */
  readonly restored: readonly string[];
}

export class LostHistory {
  readonly #home: LocalSpace;
  readonly #unchecked: Set<string>;
  /** Undefined until the device has a space and has met a member. */
  #known: Known | undefined;
  #stored: string;
  /** The links at the last review. Empty if the membership table has changed since. */
  #reviewed: readonly Link[] = [];

  /** `names` are the spaces of the device. */
  constructor(home: LocalSpace, names: readonly string[]) {
    this.#home = home;
    this.#unchecked = new Set(uncheckedIn(home.storage));
    this.#stored = toByteString(home.storage.get(KNOWN_KEY) ?? new Uint8Array(0));
    // An earlier release stores nothing here, and leaves the key of a space that it drops.
    for (const name of this.#unchecked) if (!names.includes(name)) this.checked(name);
    this.#known = knownIn(this.#stored);
    const members = this.#known === undefined && names.length > 0 ? this.#members() : [];
    if (members.length > 0)
      this.#known = { members: members.map(({ node }) => node), restored: this.#restored(members) };
  }

  isUnchecked(name: string): boolean {
    return this.#unchecked.has(name);
  }

  checked(name: string): void {
    if (this.#unchecked.delete(name)) this.#write(() => this.#home.storage.delete(uncheckedKeyOf(name)));
  }

  membersChanged(): void {
    this.#reviewed = [];
  }

  /** Call after each turn of the default space, if the device has spaces. Returns the spaces that must connect. */
  review(heldNames: () => readonly string[]): readonly string[] {
    const { replica, storage } = this.#home;
    const links = replica.returns?.readyLinks ?? [];
    const isSame = links.length === this.#reviewed.length && links.every((link) => this.#reviewed.includes(link));
    if (isSame || replica.caughtUpMs === null) return [];
    this.#reviewed = links;
    const lost = this.#learn(links) ? heldNames() : [];
    if (links.some(({ declinedWindow }) => declinedWindow !== null)) {
      const names = [...this.#unchecked, ...lost];
      for (const name of names) this.checked(name);
      return names;
    }
    for (const name of lost) this.#unchecked.add(name);
    if (lost.length > 0) this.#write(() => lost.forEach((name) => storage.put(uncheckedKeyOf(name), Uint8Array.of(1))));
    return lost;
  }

  /** Updates `Known`, and returns whether the links show a new loss. */
  #learn(links: readonly Link[]): boolean {
    const before = this.#known;
    const members = this.#members();
    const linked = members.filter(({ node }) => links.some(({ info }) => info?.node === node));
    const nodes = this.#home.replica.identity.nodes();
    const heardOf = members
      .map(({ node }) => node)
      .filter((node) => nodes.get(node)?.runs.some(({ actor }) => links.some(({ peer }) => peer.has(actor, 1))));
    const isStrange = before !== undefined && !heardOf.some((node) => before.members.includes(node));
    const isSupplanted = ({ addresses }: MemberEntry): boolean =>
      addresses.length > 0 && linked.some((each) => addresses.every((address) => each.addresses.includes(address)));
    if (heardOf.length === 0) return false;
    if (isStrange && !linked.some(isEstablished)) {
      const others = members.filter((member) => isCurrent(member) && before.members.includes(member.node));
      if (!others.every(isSupplanted)) return false;
    }
    const restored = union(before?.restored, this.#restored(members));
    this.#known = { members: union(isStrange ? [] : before?.members, heardOf), restored };
    const text = JSON.stringify(this.#known);
    if (text !== this.#stored) this.#write(() => this.#home.storage.put(KNOWN_KEY, encodeUtf8(text)));
    this.#stored = text;
    return isStrange || (before !== undefined && restored.length > before.restored.length);
  }

  #members(): MemberEntry[] {
    return this.#home.node.members().filter(({ role }) => role === 'member');
  }

  /** Two restores from one backup remove the same member, so its removal record has several values. */
  #restored(members: readonly MemberEntry[]): string[] {
    const ids = members.flatMap(({ node }) => {
      const row = this.#home.replica.engine.storedRecord(REMOVALS + node);
      return row?.entries.flatMap((entry) => removalOf({ ...row, entries: [entry] })?.replacedBy ?? []) ?? [];
    });
    return union([], ids);
  }

  /** The caller may be inside the state machine. The writes of one turn share a commit. */
  #write(write: () => void): void {
    queueMicrotask(() => this.#home.node.keepAll(write));
  }
}

const union = (ids: readonly string[] = [], more: readonly string[]): string[] => [...new Set([...ids, ...more])];

/** A corrupt value is like none. */
function knownIn(text: string): Known | undefined {
  try {
    const { members, restored } = JSON.parse(text) as Known;
    return { members: [...members], restored: [...restored] };
  } catch {
    return undefined;
  }
}
