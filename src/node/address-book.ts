/**
 * The addresses of one other node, by who named them, in the order in which they are worth trying.
 *
 * Three sources name addresses, each for its own reason: the node itself in the member list, its announcements on the
 * LAN, and people with `--join`. None replaces another's list: a list that is wrong must not cost the addresses that
 * work. They take turns in the order below, so that a long list of one source leaves room for the others.
 *
 * An address behind which another node answered is left out for a while: addresses move (DHCP), lists of them grow old.
 * It is back as soon as a source names it that did not before.
 */

/** Addresses to try of one node. A machine with more has them on bridges and tunnels that lead nowhere. */
export const ADDRESSES_MAX = 16;

/** How long an address of another node is left out. Shorter: it is dialled in vain more often; longer: missed when it comes back. */
export const WRONG_ADDRESS_MS = 5 * 60_000;

/** The order is that of trying: announcements are of now, people know what they do, and member lists may be old. */
const SOURCES = ['sighting', 'join', 'member'] as const;

export type AddressSource = (typeof SOURCES)[number];

export class AddressBook {
  readonly #lists = new Map<AddressSource, readonly string[]>();
  /** When an address that belongs to another node may be tried again. Only addresses that are in a list. */
  readonly #wrongUntilMs = new Map<string, number>();
  #worked: string | null = null;

  /** No source names an address, or has named the node at all. */
  get isEmpty(): boolean {
    return this.#lists.size === 0;
  }

  /** Whether `source` knows the node; its list may be empty. */
  has(source: AddressSource): boolean {
    return this.#lists.has(source);
  }

  /** Whether any source names this address. */
  names(url: string): boolean {
    return SOURCES.some((source) => this.list(source).includes(url));
  }

  list(source: AddressSource): readonly string[] {
    return this.#lists.get(source) ?? [];
  }

  /** Replaces what `source` says, by at most `ADDRESSES_MAX` addresses. Returns whether one of them is new from it. */
  set(source: AddressSource, urls: readonly string[]): boolean {
    const before = new Set(this.list(source));
    const list = [...new Set(urls)].slice(0, ADDRESSES_MAX);
    const added = list.filter((url) => !before.has(url));
    this.#lists.set(source, list);
    for (const url of added) this.#wrongUntilMs.delete(url);
    this.#forget();
    return added.length > 0;
  }

  delete(source: AddressSource): void {
    this.#lists.delete(source);
    this.#forget();
  }

  /** It led to the node: it is tried first from now on. */
  worked(url: string): void {
    this.#worked = url;
    this.#wrongUntilMs.delete(url);
  }

  /** Another node answered there. */
  wrong(url: string, nowMs: number): void {
    if (this.#worked === url) this.#worked = null;
    if (this.#all().includes(url)) this.#wrongUntilMs.set(url, nowMs + WRONG_ADDRESS_MS);
  }

  /** The network has changed: an address may be anybody's now. */
  forgive(): void {
    this.#wrongUntilMs.clear();
  }

  /** At most `ADDRESSES_MAX`, the best first; without those of other nodes and those that are `skipped`. */
  candidates(nowMs: number, skipped: (url: string) => boolean): string[] {
    return this.#all()
      .filter((url) => nowMs >= (this.#wrongUntilMs.get(url) ?? 0) && !skipped(url))
      .slice(0, ADDRESSES_MAX);
  }

  #all(): string[] {
    const all = new Set<string>();
    const lists = SOURCES.map((source) => this.list(source));
    if (this.#worked !== null && lists.some((list) => list.includes(this.#worked as string))) all.add(this.#worked);
    for (let i = 0; i < ADDRESSES_MAX; i++) {
      for (const { [i]: url } of lists) if (url !== undefined) all.add(url);
    }
    return [...all];
  }

  #forget(): void {
    const all = new Set(this.#all());
    for (const url of this.#wrongUntilMs.keys()) if (!all.has(url)) this.#wrongUntilMs.delete(url);
  }
}
