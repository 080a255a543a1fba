/**
 * A reader of the event stream misses nothing if it resumes with its last id, even after a cut in the middle of an
 * event.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { request as httpRequest } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import { open, type Store } from '../../../../src/index.ts';

const dirs: string[] = [];
afterEach(() => {
  for (const dir of dirs.splice(0)) rmSync(dir, { recursive: true, force: true });
});

interface Told {
  readonly key: string;
  readonly element?: number;
  readonly isPresent: boolean;
  readonly value?: number;
}

/** Keeps a copy of what is there from events alone. */
class Copy {
  readonly values = new Map<string, number>();
  readonly elements = new Set<number>();
  /** Of each key, the numbers it was told, in order. */
  readonly seen = new Map<string, number[]>();
  lastId: string | undefined;
  #listed: Set<string> | undefined;
  connections = 0;
  listings = 0;

  contents(): object {
    return { values: Object.fromEntries(this.values), elements: [...this.elements].toSorted(byNumber) };
  }

  take(block: string): void {
    const fields = Object.fromEntries(block.split('\n').map((line) => line.split(/: ?(.*)/s).slice(0, 2)));
    if (fields['event'] === 'change') this.#note(JSON.parse(fields['data'] as string) as Told);
    else if (fields['event'] === 'listing-begins') this.#begin();
    else if (fields['event'] === 'listing-ends') this.#end();
    if (fields['id'] !== undefined) this.lastId = fields['id'] as string;
  }

  #begin(): void {
    this.listings++;
    this.#listed = new Set();
  }

  /** What was not listed is not there. */
  #end(): void {
    const isListed = (name: string): boolean => this.#listed?.has(name) ?? true;
    for (const key of this.values.keys()) if (!isListed(key)) this.values.delete(key);
    for (const element of this.elements) if (!isListed(`element ${element}`)) this.elements.delete(element);
    this.#listed = undefined;
  }

  #note({ key, element, isPresent, value = 0 }: Told): void {
    this.#listed?.add(element === undefined ? key : `element ${element}`);
    if (element !== undefined) {
      if (isPresent) this.elements.add(element);
      else this.elements.delete(element);
    } else if (isPresent) {
      this.values.set(key, value);
      this.seen.set(key, [...(this.seen.get(key) ?? []), value]);
    } else {
      this.values.delete(key);
    }
  }

  /** Reads from where it is until `bytesMax` bytes have come, then breaks the connection; or until `isDone`, or `signal`. */
  read(address: string, bytesMax: number, isDone: () => boolean, signal?: AbortSignal): Promise<void> {
    this.connections++;
    this.#listed = undefined;
    const { hostname, port } = new URL(address);
    const headers = this.lastId === undefined ? {} : { 'last-event-id': this.lastId };
    return new Promise((resolve) => {
      const path = this.lastId === undefined ? '/v1/watch?since=start' : '/v1/watch';
      const request = httpRequest({ hostname, port, path, headers, agent: false, ...(signal && { signal }) });
      request.once('close', resolve);
      request.on('error', () => {});
      request.once('response', (response) => {
        let rest = '';
        let bytes = 0;
        response.setEncoding('latin1');
        response.on('error', () => {});
        response.on('data', (chunk: string) => {
          const taken = chunk.slice(0, Math.max(0, bytesMax - bytes));
          bytes += chunk.length;
          const blocks = (rest + taken).split('\n\n');
          rest = blocks.pop() ?? '';
          for (const block of blocks) this.take(block);
          if (bytes >= bytesMax || isDone()) request.destroy();
        });
      });
      request.end();
    });
  }
}

const byNumber = (a: number, b: number): number => a - b;

function contentsOf(store: Store): object {
  const values = [...store.keys()].flatMap((key) => {
    const value = store.register(key).get();
    return value === undefined ? [] : [[key, value]];
  });
  return { values: Object.fromEntries(values) as object, elements: [...store.set('numbers').values()] };
}

/** Numbers that only grow, deletes, and a set. */
async function write(store: Store, count: number, from: number): Promise<void> {
  for (let i = from; i < from + count; i++) {
    const key = `key ${i % 13}`;
    if (i % 7 === 3) await store.register(key).delete();
    else if (i % 5 === 2) await (i % 2 === 0 ? store.set('numbers').add(i % 50) : store.set('numbers').remove(i % 50));
    else await store.register(key).set(i);
  }
}

test("a watcher's copy converges under any writes and disconnections", async () => {
  const cuts = fc.array(fc.integer({ min: 1, max: 6_000 }), { minLength: 5, maxLength: 40 });
  let connections = 0;
  let listings = 0;
  await fc.assert(
    fc.asyncProperty(cuts, fc.integer({ min: 100, max: 600 }), async (bytesOfEach, count) => {
      const dir = mkdtempSync(join(tmpdir(), 'hearsay-resume-'));
      dirs.push(dir);
      const options = { dir, durability: 'relaxed', listen: { port: 0 } } as const;
      let store = await open(options);
      const copy = new Copy();
      let isOver = false;
      const isDone = (): boolean => isOver && isDeepStrictEqual(copy.contents(), contentsOf(store));
      // Half of it before the node is started anew; nothing more comes then, and nothing is waited for.
      const half = new AbortController();
      let writing = write(store, count, 0).finally(() => half.abort());
      for (const [i, bytes] of bytesOfEach.entries()) {
        if (i === bytesOfEach.length >> 1) {
          await writing;
          await store.close();
          store = await open(options);
          writing = write(store, count, count).then(() => void (isOver = true));
        }
        await copy.read(store.address ?? '', bytes, isDone, i < bytesOfEach.length >> 1 ? half.signal : undefined);
      }
      await writing;
      // What is missing will not come by itself: then the difference is told.
      const patience = AbortSignal.timeout(5_000);
      while (!isDone() && !patience.aborted) await copy.read(store.address ?? '', 100_000, isDone, patience);
      expect(copy.contents()).toEqual(contentsOf(store));
      // What came was always newer than what had come, or the same.
      for (const seen of copy.seen.values()) expect(seen).toEqual(seen.toSorted(byNumber));
      connections += copy.connections;
      listings += copy.listings;
      await store.close();
    }),
    { numRuns: 12 },
  );
  expect(connections).toBeGreaterThan(12 * 5);
  // A node on its own forgets deletes at once, and lists where it must; elsewhere it resumes.
  process.stdout.write(`events: ${connections} connections, ${listings} of them began with a listing\n`);
  expect(listings).toBeLessThan(connections);
});
