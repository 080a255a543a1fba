/**
 * The addresses of one other node, grouped by source and ordered for dialling.
 *
 * Addresses have three sources: the node's entry in the member list, its announcements on the LAN, and the user's
 * `--join` option. Each source has its own list, so that wrong addresses from one source cannot displace working ones
 * from another. The dialling order takes one address from each list in turn, so that a long list does not crowd out the
 * others.
 *
 * Addresses move (DHCP) and lists go stale, so a different node may answer at an address. That address is then skipped
 * for a while, or until a source newly adds it to its list.
 */

/** The maximum number of addresses to try per node. Any more usually belong to unreachable bridges and tunnels. */
export const ADDRESSES_MAX = 16;

/**
 * How long to skip an address at which another node answered. Shorter wastes dials; longer delays reconnection if the
 * address returns.
 */
export const WRONG_ADDRESS_MS = 5 * 60_000;

/**
 * In dialling order: announcements (`sighting`) are current, join URLs are deliberate, and member lists may be stale.
 * These names are public, as `TargetStatus.sources` (target.ts).
 */
const SOURCES = ['sighting', 'join', 'member'] as const;

export type AddressSource = (typeof SOURCES)[number];

export class AddressBook {
  readonly #lists = new Map<AddressSource, readonly string[]>();
  /** When each wrong address may be tried again. Contains only addresses that are in a list. */
  readonly #wrongUntilMs = new Map<string, number>();
  #worked: string | null = null;

  /** True if no source knows the node. */
  get isEmpty(): boolean {
    return this.#lists.size === 0;
  }

  /** Whether `source` knows the node; its list may be empty. */
  has(source: AddressSource): boolean {
    return this.#lists.has(source);
  }

  /** Whether any source lists this address. */
  names(url: string): boolean {
    return SOURCES.some((source) => this.list(source).includes(url));
  }

  list(source: AddressSource): readonly string[] {
    return this.#lists.get(source) ?? [];
  }

  /**
   * Replaces the list of `source`, keeping at most `ADDRESSES_MAX` addresses. Returns true if the list gained an
   * address.
   */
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

  /** Records that the address reached the node, so that it is tried first. */
  worked(url: string): void {
    this.#worked = url;
    this.#wrongUntilMs.delete(url);
  }

  /** Records that another node answered at the address. */
  wrong(url: string, nowMs: number): void {
    if (this.#worked === url) this.#worked = null;
    if (this.#all().includes(url)) this.#wrongUntilMs.set(url, nowMs + WRONG_ADDRESS_MS);
  }

  /** Forgets which addresses were wrong. Call it when the network changes. */
  clearFailures(): void {
    this.#wrongUntilMs.clear();
  }

  /** Returns at most `ADDRESSES_MAX` addresses, best first, excluding wrong and `skipped` ones. */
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
