/** The commands that take care of data: verify, backup and restore, export, compact. */
import { createWriteStream } from 'node:fs';
import { open, realpath, rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { backupSince, compact, type Lost, restore } from '../../src/index.ts';
import type { VerifyFinding, VerifyProgress, VerifyReport } from '../../src/client/index.ts';
import { asciiJson, harmlessJson, jsonText } from '../controls.ts';
import { EXIT, Failure } from '../failure.ts';
import { bytesText } from '../format.ts';
import { isTerminal, note, oneLine, print, printJson, valueCell } from '../output.ts';
import { isRecoded, ownCommand } from '../platform.ts';
import { Progress } from '../progress.ts';
import { sourceOf, type NodeOptions } from '../source.ts';
import { syncDirectory } from '../sync-directory.ts';
import { tellOfWildcards } from '../wildcards.ts';

const count = (number: number): string => number.toLocaleString('en-US');

// ---------------------------------------------------------------- verify

export interface VerifyOptions extends NodeOptions {
  readonly dir?: string;
  readonly repair?: boolean;
}

/** Findings that are printed for people; --json has more. */
const FINDINGS_SHOWN = 50;

export async function verify({ json, repair = false, ...options }: VerifyOptions): Promise<void> {
  await using source = await sourceOf(options);
  let before: VerifyReport | undefined;
  let report: VerifyReport | undefined;
  {
    using progress = new Progress('verify', 'records');
    // A repair waits for the others, and says nothing meanwhile.
    const events = await source.client.events('POST', '/v1/verify', { body: { repair }, waitMs: 120_000 });
    for await (const { event, data } of events) {
      if (event === 'progress') progress.show((data as unknown as VerifyProgress).records);
      if (event === 'repaired') before = data as unknown as VerifyReport;
      if (event === 'report') report = data as unknown as VerifyReport;
    }
  }
  if (report === undefined)
    throw new Failure(EXIT.failed, 'Unreachable', 'the node did not get to the end: its log says why');
  if (json) {
    await printJson({ ...report, repaired: before?.findings ?? null });
  } else {
    if (before !== undefined) for (const line of findingLines(before)) await print(line);
    if (before !== undefined) await print(`${findingsText(before)}; what members had of it was fetched again. Now:`);
    for (const line of findingLines(report)) await print(line);
    await print(summary(report));
  }
  if (report.isGood) return;
  const corrupt = `${findingsText(report)} in ${count(report.records)} records`;
  const { notRepaired } = report;
  throw new Failure(
    EXIT.failed,
    'Damaged',
    notRepaired === undefined ? corrupt : `${corrupt}; not repaired: ${notRepaired}`,
    {
      hint:
        'file-unreadable' in report.counts
          ? 'Stop the node, and let "hearsay compact --salvage" make a new file of all that can be read; members then send the rest.'
          : repair
            ? 'Connect a member that has it (hearsay status), and try again; or restore a backup.'
            : 'Where a node runs on it, its members send again what is damaged: hearsay verify --repair',
    },
  );
}

const findingsText = ({ counts }: VerifyReport): string => {
  const all = Object.values(counts).reduce((sum, each) => sum + each, 0);
  return `${count(all)} ${all === 1 ? 'finding' : 'findings'}`;
};

function* findingLines({ findings, counts }: VerifyReport): Generator<string> {
  for (const finding of findings.slice(0, FINDINGS_SHOWN))
    yield `${placeText(finding)}: ${finding.means} [${finding.what}]`;
  const all = Object.values(counts).reduce((sum, each) => sum + each, 0);
  if (all > FINDINGS_SHOWN) yield `… and ${count(all - FINDINGS_SHOWN)} more`;
}

function placeText({ key, fields = [], type, element, about, bytes, dot }: VerifyFinding): string {
  const event = dot === undefined ? '' : `, event ${dot}`;
  if (bytes !== undefined) return `bytes ${bytes}${event}`;
  if (about !== undefined) return `${about}${event}`;
  if (typeof key !== 'string') return 'the store';
  const way = [key, ...fields].map(jsonText).join(' › ');
  return `${type ?? ''} ${way}${element === undefined ? '' : ` ${valueCell(element as never)}`}${event}`;
}

const summary = ({ isGood, records, dots, ghosts, bytes, fingerprint }: VerifyReport): string =>
  `${isGood ? 'all is well' : 'damaged'}: ${count(records)} records (${bytesText(bytes)}), ${count(dots)} events, ` +
  `${count(ghosts)} of them deletes; contents ${fingerprint}`;

// ---------------------------------------------------------------- backup and restore

export interface BackupOptions extends NodeOptions {
  readonly dir?: string;
  readonly since?: string;
}

export async function backup(file: string, { json, since, ...options }: BackupOptions): Promise<void> {
  const target = file === '-' ? file : await targetOf(file);
  const body = since === undefined ? {} : { since: await backupSince(since) };
  if (since !== undefined && (await realpath(since)) === target)
    throw new Failure(EXIT.usage, 'Usage', `${file} is the backup that this one continues, and would be lost`, {
      hint: 'Give the new one a name of its own: a restore needs both.',
    });
  await using source = await sourceOf(options);
  const chunks = await source.client.backup(body);
  let bytes = 0;
  using progress = new Progress('backup', '', { textOf: bytesText });
  const counted = Readable.from(
    counting(chunks, (length) => {
      bytes += length;
      progress.show(bytes);
    }),
  );
  if (file === '-') return await pipeline(counted, process.stdout, { end: false });
  await whole(target, async (part) => {
    await pipeline(counted, createWriteStream(part));
    // Begins and ends as a backup does: an answer that broke off does not.
    await backupSince(part);
  });
  progress.end();
  if (json) return await printJson({ file, bytes, since: since ?? null });
  note(`${file}: ${bytesText(bytes)}${since === undefined ? '' : `, what has changed since ${since}`}`);
}

async function* counting(chunks: AsyncIterable<Uint8Array>, add: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    add(chunk.length);
    yield chunk;
  }
}

/** Writes a file under a passing name, and gives it its own once it is whole and on the disk. */
async function whole(file: string, write: (part: string) => Promise<void>): Promise<void> {
  const part = `${file}.part`;
  try {
    await write(part);
    const handle = await open(part, 'r+');
    try {
      await handle.sync();
    } finally {
      await handle.close();
    }
    await rename(part, file);
    syncDirectory(dirname(file));
  } catch (error) {
    await rm(part, { force: true });
    throw systemFailure(file, error);
  }
}

/** What is to be replaced: behind a link, what it names. A device or a pipe is never replaced by a file. */
async function targetOf(file: string): Promise<string> {
  const target = await realpath(file).catch(() => file);
  const found = await stat(target).catch(() => null);
  if (found === null || found.isFile()) return target;
  const what = found.isDirectory() ? 'a directory' : 'no file, but a device or a pipe';
  throw new Failure(EXIT.failed, 'OutputFailed', `${file} cannot be written: it is ${what}`, {
    hint: 'Name a file. What goes elsewhere comes on standard output: hearsay backup -, or hearsay export without --out.',
  });
}

function systemFailure(file: string, error: unknown): unknown {
  const { syscall, message } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error;
  return new Failure(EXIT.failed, 'OutputFailed', `${file} cannot be written: ${message}`, { cause: error });
}

export interface RestoreOptions {
  readonly dir: string;
  readonly keepId?: boolean;
  readonly json?: boolean;
}

export async function restoreFiles(files: readonly string[], { dir, keepId, json }: RestoreOptions): Promise<void> {
  using progress = new Progress('restore', '', { textOf: bytesText });
  const restored = await restore({
    dir,
    files,
    keepId,
    onProgress: ({ bytes, bytesTotal }) => progress.show(bytes, bytesTotal),
  });
  progress.end();
  if (json) return await printJson({ dir, ...restored });
  const { of, node, createdMs, dots } = restored;
  const who =
    keepId === true ? `${oneLine(of.name)} itself` : `a new node ${node.slice(0, 8)}, made of ${oneLine(of.name)}`;
  await print(`${dir}: ${who}, as of ${new Date(createdMs).toISOString()}, ${count(dots)} events`);
  const { start } = ownCommand();
  note(
    `Start it with: ${start} --dir ${dir} --join URL, and --key-file FILE where the cluster has a key. It takes what others have before it gives; if none is left, and for good: --alone.`,
  );
}

// ---------------------------------------------------------------- export

export interface ExportOptions extends NodeOptions {
  readonly dir?: string;
  readonly out?: string;
}

export async function exportValues(prefix: string, { out, json, ...options }: ExportOptions): Promise<void> {
  const target = out === undefined ? out : await targetOf(out);
  await using source = await sourceOf(options);
  const chunks = await source.client.export(prefix);
  let lines = -1;
  let tail = '';
  using progress = new Progress('export', 'things');
  const seen = Readable.from(
    (async function* () {
      const decoder = new TextDecoder();
      const safe = target === undefined && isRecoded(isTerminal) ? asciiJson : harmlessJson;
      for await (const chunk of chunks) {
        for (const byte of chunk) if (byte === 0x0a) lines++;
        const text = safe(decoder.decode(chunk, { stream: true }));
        tail = (tail + text).slice(-LAST_LINE_CHARS);
        // It would stand in what is printed.
        if (target !== undefined || !isTerminal) progress.show(lines);
        yield Buffer.from(text);
      }
      if (!/\n\{"end":\d+[^\n]*\}\n$/.test(tail))
        throw new Failure(EXIT.failed, 'Unreachable', 'the answer broke off: what was written is not all of it');
    })(),
  );
  if (target === undefined) await pipeline(seen, process.stdout, { end: false });
  else await whole(target, (part) => pipeline(seen, createWriteStream(part)));
  progress.end();
  tellOfMissing(tail);
  if (lines === 1 && !json) tellOfWildcards(prefix, 'hearsay export');
  if (target === undefined) return;
  if (json) await printJson({ file: out, items: lines - 1 });
  else note(`${out}: ${count(lines - 1)} things`);
}

/** The last line names some keys, where the disk has damaged records. */
const LAST_LINE_CHARS = 64 * 1024;

function tellOfMissing(tail: string): void {
  const last = JSON.parse(tail.slice(tail.lastIndexOf('\n', tail.length - 2) + 1)) as {
    readonly missing?: { readonly damaged: number; readonly keys: readonly string[] };
  };
  if (last.missing === undefined) return;
  const { damaged, keys } = last.missing;
  const more = keys.length < damaged ? ', …' : '';
  note(
    `${count(damaged)} missing, since the disk has damaged ${damaged === 1 ? 'it' : 'them'}: ${keys.map(jsonText).join(', ')}${more}\n` +
      '"hearsay verify" says what to do.',
  );
  process.exitCode = EXIT.failed;
}

// ---------------------------------------------------------------- compact

export interface CompactOptions {
  readonly dir: string;
  readonly salvage?: boolean;
  readonly json?: boolean;
}

export async function compactStore({ dir, salvage, json }: CompactOptions): Promise<void> {
  const { bytesBefore, bytesAfter, lost } = await compact({ dir, salvage }).catch((error: unknown) => {
    const { code, message } = error as { code?: unknown; message: string };
    if (code !== 'StorageLocked') throw error;
    throw new Failure(EXIT.failed, code, message, {
      hint: 'Stop the node, compact, and start it again.',
      cause: error,
    });
  });
  const bytesSaved = bytesBefore - bytesAfter;
  if (json) return printJson({ dir, bytesBefore, bytesAfter, bytesSaved, ...(lost !== undefined && { lost }) });
  await print(
    `${bytesText(bytesBefore)} before, ${bytesText(bytesAfter)} now: ${bytesText(Math.max(0, bytesSaved))} saved`,
  );
  if (lost !== undefined) for (const line of lostLines(lost)) await print(line);
}

/** Keys that are printed for people; --json has more. */
const KEYS_SHOWN = 20;

function* lostLines({ records, isAtLeast, keys, isIdentityLost }: Lost): Generator<string> {
  const shown = keys.slice(0, KEYS_SHOWN).map(jsonText).join(', ') + (keys.length > KEYS_SHOWN ? ', …' : '');
  if (records === 0 && !isAtLeast) yield 'No record is lost.';
  else {
    yield `Lost: ${isAtLeast ? 'at least ' : ''}${count(records)} ${records === 1 ? 'record' : 'records'}${keys.length === 0 ? '' : `, under ${shown}`}`;
    yield 'Members that have them send them again once the node is started; else a backup has them.';
  }
  if (isIdentityLost)
    yield 'Who the node was is lost, too: it starts under a new id. Remove the old one: hearsay members remove NODE';
}
