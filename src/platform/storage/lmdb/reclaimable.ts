/**
 * Estimates how much `compact` would free, from a sample of the data file's pages. LMDB counts its pages, but not how full they are.
 *
 * Each branch passes its samples on to evenly spaced children, and each of those stands for its neighbours. So the estimate is
 * worst for a store in which a few large values take most of the room.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { Turns } from '../../system/turns.ts';
import { HEAD, HEAD_BYTES, KINDS, LmdbFile, type Meta, PAGE } from '../integrity/lmdb-file.ts';
import { LOG_NAMES } from '../wal/log-files.ts';
import { DATA_FILE } from './directory.ts';
import { RECORDS } from './format.ts';

/** They take about 10 ms if the file is cached, and seconds on a slow disk. */
const SAMPLED_LEAVES = 200;
const TURN_MS = 2;
/** Corrupt pages need not form a tree. */
const DEPTH_MAX = 12;
/** The meta pages and the list of databases. */
const FIXED_PAGES = 3;

/** Returns null if the file cannot be read, is corrupt, or changes too fast. */
export async function reclaimableBytes(dir: string): Promise<number | null> {
  let file: LmdbFile | undefined;
  try {
    file = new LmdbFile(join(dir, DATA_FILE));
    const meta = file.meta();
    const root = meta === null ? undefined : file.rootOf(RECORDS, meta);
    if (meta === null || root === undefined) return null;
    const walk = { file, meta, turns: new Turns(() => TURN_MS) };
    const pageCount = FIXED_PAGES + (root === null ? 0 : await pagesNeeded(walk, root, SAMPLED_LEAVES, DEPTH_MAX));
    return Number.isNaN(pageCount)
      ? null
      : Math.max(0, file.bytes - Math.ceil(pageCount) * meta.pageBytes) + logBytes(dir);
  } catch {
    return null;
  } finally {
    file?.close();
  }
}

/** The write-ahead log is gone after `compact`. Its newest entries move to the data file within seconds. */
const logBytes = (dir: string): number =>
  LOG_NAMES.reduce((sum, name) => sum + (statSync(join(dir, name), { throwIfNoEntry: false })?.size ?? 0), 0);

interface Walk {
  readonly file: LmdbFile;
  readonly meta: Meta;
  readonly turns: Turns;
}

/** Returns the pages that the entries below `page` take when they are packed tightly, or NaN. */
async function pagesNeeded(walk: Walk, page: bigint, sampleCount: number, depthLeft: number): Promise<number> {
  const { file, meta, turns } = walk;
  if (turns.isOver) await turns.next();
  const head = Buffer.alloc(HEAD_BYTES);
  const nodes = file.nodes(page, meta);
  if (nodes === null || depthLeft === 0 || !file.readInto(head, Number(page) * meta.pageBytes, HEAD_BYTES)) return NaN;
  // A writer has reused the page.
  if (file.transactionOf(page, meta) > meta.transaction) return NaN;
  if ((head.readUInt16LE(HEAD.kind) & KINDS) === PAGE.leaf)
    return nodes.reduce((sum, { longValue }) => sum + (longValue?.pageCount ?? 0), shareOfLeaf(head, meta));
  const count = Math.min(nodes.length, Math.max(1, Math.round(sampleCount)));
  let sum = 0;
  for (let at = 0; at < count; at++) {
    const { child } = nodes[Math.floor(((at + 0.5) * nodes.length) / count)]!;
    sum += await pagesNeeded(walk, child!, sampleCount / count, depthLeft - 1);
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
