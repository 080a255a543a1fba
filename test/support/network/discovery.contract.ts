/** The contract of every discovery implementation. Run it with `discoveryContract(name, openLan)`. */
import { afterEach, describe, expect, test } from 'vitest';
import type { Announcement, Discovery, DiscoveryEvents, Sighting } from '../../../src/platform/discovery/contract.ts';

export type OpenOnLan = (options: { tag: string | null; events: DiscoveryEvents }) => Discovery;

export const TAG = '0123456789abcdef';
export const OTHER_TAG = 'fedcba9876543210';

export const announcement = (digit: string, rest: Partial<Announcement> = {}): Announcement => ({
  port: 7717,
  tag: TAG,
  node: digit.repeat(32),
  name: `node ${digit}`,
  version: 1,
  ...rest,
});

/** A node on the LAN, and what it was told. */
export class Ear {
  readonly discovery: Discovery;
  readonly seen: (Sighting & { readonly isOurs: boolean })[] = [];
  readonly gone: string[] = [];
  changes = 0;
  readonly warnings: (string | null)[] = [];
  #waiters: (() => void)[] = [];

  constructor(open: OpenOnLan, tag: string | null = TAG) {
    this.discovery = open({
      tag,
      events: {
        seen: (sighting, isOurs) => this.#note(() => this.seen.push({ ...sighting, isOurs })),
        gone: (node) => this.#note(() => this.gone.push(node)),
        changed: () => this.#note(() => this.changes++),
        warned: (error) => this.#note(() => this.warnings.push(error === null ? null : error.message)),
      },
    });
  }

  #note(change: () => unknown): void {
    change();
    for (const waiter of this.#waiters.splice(0)) waiter();
  }

  async until(condition: (ear: this) => boolean): Promise<this> {
    while (!condition(this)) await new Promise<void>((resolve) => this.#waiters.push(resolve));
    return this;
  }

  async sees(
    node: string,
    holds: (sighting: Sighting & { isOurs: boolean }) => boolean = () => true,
  ): Promise<Sighting & { isOurs: boolean }> {
    const find = (): (Sighting & { isOurs: boolean }) | undefined =>
      this.seen.find((each) => each.node === node && holds(each));
    await this.until(() => find() !== undefined);
    return find() as Sighting & { isOurs: boolean };
  }
}

export function discoveryContract(name: string, openLan: () => Promise<OpenOnLan>): void {
  describe(`[discovery] ${name}`, () => {
    const ears: Ear[] = [];
    afterEach(async () => {
      for (const { discovery } of ears.splice(0)) await discovery.stop();
    });
    const lan = async (): Promise<(tag?: string | null) => Ear> => {
      const open = await openLan();
      return (tag = TAG) => {
        const ear = new Ear(open, tag);
        ears.push(ear);
        return ear;
      };
    };

    test('nodes discover each other with all announced fields, and not themselves', async () => {
      const join = await lan();
      const [a, b] = [join(), join()];
      a.discovery.announce(announcement('a', { name: 'Küche ☕', port: 1234 }));
      b.discovery.announce(announcement('b', { isTls: true }));
      const seen = await b.sees('a'.repeat(32));
      expect(seen).toMatchObject({ name: 'Küche ☕', tag: TAG, version: 1, isOurs: true });
      expect(seen.urls.length).toBeGreaterThan(0);
      for (const url of seen.urls) expect(url).toMatch(/^http:\/\/.+:1234$/);
      expect((await a.sees('b'.repeat(32))).urls[0]).toMatch(/^https:\/\/.+:7717$/);
      expect(a.seen.some(({ node }) => node === 'a'.repeat(32))).toBe(false);
      expect(a.discovery.status.sightings.map(({ node }) => node)).toEqual(['b'.repeat(32)]);
    });

    test('a late node discovers the existing ones without announcing itself', async () => {
      const join = await lan();
      const a = join();
      a.discovery.announce(announcement('a'));
      await join().sees('a'.repeat(32));
      const late = join();
      expect(await late.sees('a'.repeat(32))).toMatchObject({ isOurs: true });
      expect(a.seen).toEqual([]);
    });

    test('a node of another cluster is reported as foreign, also to a node without a cluster', async () => {
      const join = await lan();
      const [a, b, stranger] = [join(), join(OTHER_TAG), join(null)];
      a.discovery.announce(announcement('a'));
      for (const ear of [b, stranger]) {
        expect(await ear.sees('a'.repeat(32))).toMatchObject({ tag: TAG, isOurs: false });
        expect(ear.discovery.status.sightings).toMatchObject([{ isOurs: false }]);
      }
    });

    test('a new announcement replaces the previous one', async () => {
      const join = await lan();
      const [a, b] = [join(), join()];
      a.discovery.announce(announcement('a'));
      await b.sees('a'.repeat(32));
      a.discovery.announce(announcement('a', { port: 9999, name: 'renamed' }));
      const seen = await b.sees('a'.repeat(32), ({ name }) => name === 'renamed');
      expect(seen.urls[0]).toMatch(/:9999$/);
      expect(b.discovery.status.sightings).toHaveLength(1);
      expect(b.gone).toEqual([]);
    });

    test('a node disappears when it changes its id, stops announcing, or stops', async () => {
      const join = await lan();
      const [a, b, c] = [join(), join(), join()];
      a.discovery.announce(announcement('a'));
      c.discovery.announce(announcement('c'));
      await b.sees('a'.repeat(32));
      await b.sees('c'.repeat(32));
      a.discovery.announce(announcement('d'));
      await b.until(({ gone }) => gone.includes('a'.repeat(32)));
      await b.sees('d'.repeat(32));
      a.discovery.announce(null);
      await b.until(({ gone }) => gone.includes('d'.repeat(32)));
      await c.discovery.stop();
      await b.until(({ gone }) => gone.includes('c'.repeat(32)));
      expect(b.discovery.status.sightings).toEqual([]);
    });

    test('after stopping nothing is reported or announced, and stopping twice is safe', async () => {
      const join = await lan();
      const [a, b, c] = [join(), join(), join()];
      await a.discovery.stop();
      await a.discovery.stop();
      expect(a.discovery.status.state).toBe('stopped');
      a.discovery.announce(announcement('a'));
      b.discovery.announce(announcement('b'));
      await c.sees('b'.repeat(32));
      expect([a.seen, c.seen.filter(({ node }) => node === 'a'.repeat(32))]).toEqual([[], []]);
    });
  });
}
