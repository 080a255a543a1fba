/**
 * Estimates how much `compact` would free, from a sample of the data file's pages. LMDB counts its pages, but not how full they are.
 *
 * Each branch passes its samples on to evenly spaced children, and each of those stands for its neighbours. So the estimate is
 * worst for a store in which a few large values take most of the room.
 */
import { join } from 'node:path';
import { HEAD, HEAD_BYTES, KINDS, LmdbFile, type Meta, PAGE } from '../integrity/lmdb-file.ts';
import { DATA_FILE } from './directory.ts';
import { RECORDS } from './format.ts';

/** They take about 10 ms. */
const SAMPLED_LEAVES = 200;
/** A writer may reuse the pages meanwhile, so they need not form a tree. */
const DEPTH_MAX = 12;
/** The meta pages and the list of databases. */
const FIXED_PAGES = 3;

/** Returns null if the file cannot be read, is corrupt, or changes too fast. */
export function reclaimableBytes(dir: string): number | null {
  let file: LmdbFile | undefined;
  try {
    file = new LmdbFile(join(dir, DATA_FILE));
    const meta = file.meta();
    const root = meta === null ? undefined : file.rootOf(RECORDS, meta);
    if (meta === null || root === undefined) return null;
    const pageCount = FIXED_PAGES + (root === null ? 0 : pagesNeeded(file, meta, root, SAMPLED_LEAVES, DEPTH_MAX));
    return Number.isNaN(pageCount) ? null : Math.max(0, file.bytes - Math.ceil(pageCount) * meta.pageBytes);
  } catch {
    return null;
  } finally {
    file?.close();
  }
}

/** Returns the pages that the entries below `page` take when they are packed tightly, or NaN. */
function pagesNeeded(file: LmdbFile, meta: Meta, page: bigint, sampleCount: number, depthLeft: number): number {
  const head = Buffer.alloc(HEAD_BYTES);
  const nodes = file.nodes(page, meta);
  if (nodes === null || depthLeft === 0 || !file.readInto(head, Number(page) * meta.pageBytes, HEAD_BYTES)) return NaN;
  if ((head.readUInt16LE(HEAD.kind) & KINDS) === PAGE.leaf)
    return nodes.reduce((sum, { longValue }) => sum + (longValue?.pageCount ?? 0), shareOfLeaf(head, meta));
  const count = Math.min(nodes.length, Math.max(1, Math.round(sampleCount)));
  let sum = 0;
  for (let at = 0; at < count; at++) {
    const { child } = nodes[Math.floor(((at + 0.5) * nodes.length) / count)]!;
    sum += pagesNeeded(file, meta, child!, sampleCount / count, depthLeft - 1);
  }
  return 1 + (sum * nodes.length) / count;
}

/** A full page has no room for a further entry of the same size. */
function shareOfLeaf(head: Buffer, { pageBytes }: Meta): number {
  const room = pageBytes - HEAD_BYTES;
  const listEnd = head.readUInt16LE(HEAD.listEnd);
  const [count, used] = [listEnd / 2, room - head.readUInt16LE(HEAD.nodesBegin) + listEnd];
  return count === 0 ? 0 : count / Math.floor((room * count) / used);
}
