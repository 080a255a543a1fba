/**
 * Measures a leaf's upload and download of a large file. The reference hashes the same bytes with SHA-256, writes them
 * to a file and syncs it. The leaf and the member share one process, so the time includes the work of both.
 */
import { createHash, randomBytes } from 'node:crypto';
import { appendFileSync, openAsBlob, writeFileSync } from 'node:fs';
import type * as Files from '../../src/app/files/index.ts';
import type { Store } from '../../src/index.ts';
import {
  type Effort,
  type Figures,
  type Group,
  inChild,
  inTurns,
  type Row,
  rowOf,
  withDirectory,
} from '../harness/harness.ts';
import { open, shipped } from '../harness/shipped.ts';

const { filesOf } = await shipped<typeof Files>('hearsay/files');

export const FILES = import.meta.url;
export const MIB = 2 ** 20;

export const files: Group = { name: 'files', run };

async function* run({ isQuick, rounds }: Effort): AsyncGenerator<Row> {
  for (const mib of isQuick ? [5] : [5, 50]) {
    const { ours, plain } = await inTurns(rounds, {
      ours: () => withDirectory((dir) => inChild(FILES, transfer, dir, mib * MIB)),
      plain: () => withDirectory((dir) => inChild(FILES, hashAndWrite, dir, mib * MIB)),
    });
    const reference = ['hash, write and fsync', plain] as const;
    const limit = mib === 50 ? { atMost: 4 } : undefined;
    yield rowOf({ name: `a leaf uploads ${mib} MiB`, unit: 'ms', limit }, 'uploadMs', ours, reference);
    yield rowOf({ name: `a leaf downloads ${mib} MiB`, unit: 'ms' }, 'downloadMs', ours, reference);
  }
}

async function openPair(dir: string): Promise<[member: Store, leaf: Store]> {
  const member = await open({ dir: `${dir}/member`, listen: { port: 0 } });
  const leaf = await open({ dir: `${dir}/leaf`, role: 'leaf', join: [member.address as string] });
  await leaf.synced();
  return [member, leaf];
}

/** In a child. Uploads a file from disk and downloads it as a stream, so that the caller holds no copy of it. */
export async function stream(dir: string, mib: number): Promise<Figures> {
  const [member, leaf] = await openPair(dir);
  const [sent, received] = [createHash('sha256'), createHash('sha256')];
  for (let left = mib; left > 0; left--) {
    const bytes = randomBytes(MIB);
    sent.update(bytes);
    appendFileSync(`${dir}/large`, bytes);
  }
  const beginMs = performance.now();
  await filesOf(leaf).put('large', await openAsBlob(`${dir}/large`));
  let checkingMs = 0;
  for await (const block of (await filesOf(leaf).stream('large')) ?? []) {
    const arrivedMs = performance.now();
    received.update(block);
    checkingMs += performance.now() - arrivedMs;
  }
  const ms = performance.now() - beginMs - checkingMs;
  if (!sent.digest().equals(received.digest())) throw new Error('The streamed file differs from the uploaded one.');
  await leaf.close();
  await member.close();
  return { ms };
}

/** In a child. */
export async function transfer(dir: string, size: number): Promise<Record<'uploadMs' | 'downloadMs', number>> {
  const [member, leaf] = await openPair(dir);
  const bytes = randomBytes(size);
  const beginMs = performance.now();
  await filesOf(leaf).put('large', bytes);
  const uploadedMs = performance.now();
  const file = await filesOf(leaf).get('large');
  const downloadMs = performance.now() - uploadedMs;
  if (file === undefined || !bytes.equals(Buffer.from(await file.arrayBuffer())))
    throw new Error('The downloaded file differs from the uploaded one.');
  await leaf.close();
  await member.close();
  return { uploadMs: uploadedMs - beginMs, downloadMs };
}

/** In a child. */
export function hashAndWrite(dir: string, size: number): Figures {
  const bytes = randomBytes(size);
  const beginMs = performance.now();
  createHash('sha256').update(bytes).digest();
  writeFileSync(`${dir}/plain`, bytes, { flush: true });
  const ms = performance.now() - beginMs;
  return { uploadMs: ms, downloadMs: ms };
}
