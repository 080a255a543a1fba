/** What the tests of `hearsay/files` share: seeded contents, clusters, and a view of what a member stores. */
import { createCipheriv, createHash } from 'node:crypto';
import { SYSTEM } from '../../../crdts/encoding/path.ts';
import type { ExportedItem, OpenOptions, Space, Store } from '../../../src/index.ts';
import type { WritingHost } from '../../../src/api/store/space/store-host.ts';
import { type Proxy, startProxy } from '../network/proxy.ts';
import { later, openStore, QUICK } from '../stores.ts';

export function contentsOf(size: number, seed = 1): Uint8Array<ArrayBuffer> {
  const cipher = createCipheriv('aes-128-ctr', Buffer.alloc(16, seed), Buffer.alloc(16));
  return new Uint8Array(cipher.update(Buffer.alloc(size)));
}

export const digestOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

export const digestOfBlob = async (blob: Blob | undefined): Promise<string | undefined> =>
  blob && digestOf(new Uint8Array(await blob.arrayBuffer()));

/** The live records of file contents in a store: headers, hash lists and chunks. */
export function fileRecordsIn(store: Store | Space): string[] {
  // Importing `hostOf` would take every user of this file off the bundle (suites.ts).
  const fields = store as unknown as { spaceHost?: WritingHost; host: WritingHost };
  // The second name is that of 0.6.0.
  const host = fields.spaceHost ?? fields.host;
  const rows = ['f', 'F'].flatMap((kind) => [...host.scan(SYSTEM + kind, `${SYSTEM}${kind}\xff`)]);
  return rows.filter(([, entries]) => entries.some(({ kind }) => kind === 'live')).map(([path]) => path);
}

/** Unused contents are freed at the next sweep. Unfinished uploads are too, so use it only where none is slow. */
export const NO_GRACE = { ...QUICK, expiryGraceMs: 0 } as const;
/** Unused contents are freed after 0.1 s, and unfinished uploads after 6 s without a chunk. */
export const SHORT_GRACE = { ...QUICK, expiryGraceMs: 100 } as const;

export const openMember = (options: OpenOptions = {}): Promise<Store> =>
  openStore({
    ...(options.dir === undefined && { storage: 'memory' }),
    ...(options.join === undefined && { alone: true }),
    discovery: 'none',
    listen: { host: '127.0.0.1', port: 0 },
    pace: SHORT_GRACE,
    ...options,
  });

/** A member that others can reach only through a proxy. */
export async function openProxied(options: OpenOptions = {}): Promise<{ member: Store; proxy: Proxy }> {
  const proxy = await startProxy(0);
  later(() => proxy.close());
  const member = await openMember({ ...options, addresses: [proxy.url] });
  proxy.targetPort = member.port as number;
  return { member, proxy };
}

export async function openLeaf(url: string | null, options: OpenOptions = {}): Promise<Store> {
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [url as string], ...options });
  await leaf.synced();
  return leaf;
}

/** Replaces the bytes of each chunk with their digest, because comparing them one by one is slow. */
export const digested = (items: readonly ExportedItem[]): ExportedItem[] =>
  items.map((item) => {
    if (item.type !== 'file-chunk') return item;
    const value = item.value as { readonly bytes: Uint8Array };
    return { ...item, value: { ...value, bytes: digestOf(value.bytes) } };
  });
