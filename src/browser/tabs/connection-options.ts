/**
 * The connection options that all tabs of a store share: the `token`, `user` and `join` options of `open`. Only the
 * leader connects, and any tab may become the leader, so each tab keeps the whole set. The last value passed wins.
 *
 * They are kept and sent as JSON, which omits the options that no tab has passed. A token function is `renews: true`,
 * and its latest result is `token`. Tabs of different releases exchange this JSON (`given` in tabs.ts), so the names of
 * its fields must not change.
 */
export class ConnectionOptions {
  /** Two sets are the same if their texts are equal. */
  json: string;

  constructor(json: string) {
    this.json = json;
  }

  get user(): string | undefined {
    return JSON.parse(this.json).user;
  }

  /** Overwrites the options that `more` has. Returns true if that changes anything. */
  merge(more: object): boolean {
    const before = this.json;
    this.json = JSON.stringify({ ...JSON.parse(before), ...more });
    return this.json !== before;
  }

  /** Forgets all options, including the token. */
  clear(): void {
    this.json = '{}';
  }
}
