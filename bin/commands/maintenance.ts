/** The data maintenance commands: verify, backup, restore, export and compact. */
import { createWriteStream } from 'node:fs';
import { open, realpath, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { backupSince, compact, type Lost, restore, type RestoredSpaces } from '../../src/index.ts';
import type { Client, VerifyFinding, VerifyProgress, VerifyReport } from '../../src/api/client/index.ts';
import { tableText } from '../agreement-text.ts';
import { asciiJson, harmlessJson, jsonText } from '../controls.ts';
import { EXIT, Failure, usageFailure } from '../failure.ts';
import { bytesText, sentence, shellWord } from '../format.ts';
import { Sheet, type SheetItem } from '../import/sheet.ts';
import { isTerminal, note, oneLine, print, printJson, valueCell } from '../output.ts';
import { isRecoded, ownCommand } from '../platform.ts';
import { Progress } from '../progress.ts';
import { checkHolder, sourceOf, type NodeOptions } from '../source.ts';
import { counted } from '../spaces-text.ts';
import { syncDirectory } from '../sync-directory.ts';
import { textLines } from '../text.ts';
import { warnOfWildcards } from '../wildcards.ts';

const count = (number: number): string => number.toLocaleString('en-US');

// ---------------------------------------------------------------- verify

export interface VerifyOptions extends NodeOptions {
  readonly dir?: string;
  readonly repair?: boolean;
}

/** The maximum number of findings in the text output. --json has more. */
const FINDINGS_SHOWN = 50;

export async function verify({ json, repair = false, ...options }: VerifyOptions): Promise<void> {
  await using source = await sourceOf(options);
  await checkHolder(source, options.space);
  let before: VerifyReport | undefined;
  let report: VerifyReport | undefined;
  {
    using progress = new Progress('verify', 'records');
    // A repair waits for other members and sends no events in the meantime.
    const events = await source.data.events('POST', '/v1/verify', { body: { repair }, waitMs: 120_000 });
    for await (const { event, data } of events) {
      if (event === 'progress') progress.show((data as unknown as VerifyProgress).records);
      if (event === 'repaired') before = data as unknown as VerifyReport;
      if (event === 'report') report = data as unknown as VerifyReport;
    }
  }
  if (report === undefined)
    throw new Failure(EXIT.failed, 'Unreachable', "Verification did not finish. Check the node's log.");
  if (json) {
    await printJson({ ...report, repaired: before?.findings ?? null });
  } else {
    if (before !== undefined) for (const line of findingLines(before)) await print(line);
    if (before !== undefined)
      await print(`${findingsText(before)}. Fetched the copies that other members have. After the repair:`);
    for (const line of findingLines(report)) await print(line);
    await print(summary(report));
  }
  if (report.isGood) return;
  const corrupt = `${findingsText(report)} in ${count(report.records)} records.`;
  const { notRepaired } = report;
  throw new Failure(
    EXIT.failed,
    'Damaged',
    notRepaired === undefined ? corrupt : `${corrupt} Not repaired: ${sentence(notRepaired)}`,
    {
      hint:
        'file-unreadable' in report.counts
          ? 'Stop the node and run "hearsay compact --salvage" to copy all readable data to a new file. Other members then send the rest.'
          : repair
            ? 'Connect a member that has the data (see "hearsay status") and try again, or restore a backup.'
            : 'With the node running, fetch the corrupt data from other members: hearsay verify --repair',
    },
  );
}

const findingsText = ({ counts }: VerifyReport): string => {
  const all = Object.values(counts).reduce((sum, each) => sum + each, 0);
  return `${count(all)} ${all === 1 ? 'finding' : 'findings'}`;
};

function* findingLines({ findings, counts }: VerifyReport): Generator<string> {
  for (const finding of findings.slice(0, FINDINGS_SHOWN))
    yield `${finding.space === undefined ? '' : `space ${jsonText(finding.space)}: `}${placeText(finding)}: ${finding.means} [${finding.what}]`;
  const all = Object.values(counts).reduce((sum, each) => sum + each, 0);
  if (all > FINDINGS_SHOWN) yield `… and ${count(all - FINDINGS_SHOWN)} more`;
}

function placeText({ key, fields = [], type, element, about, bytes, dot }: VerifyFinding): string {
  const event = dot === undefined ? '' : `, event ${dot}`;
  if (bytes !== undefined) return `bytes ${bytes}${event}`;
  if (about !== undefined) return `${about}${event}`;
  if (typeof key !== 'string') return 'the store';
  const location = [key, ...fields].map(jsonText).join(' › ');
  return `${type ?? ''} ${location}${element === undefined ? '' : ` ${valueCell(element as never)}`}${event}`;
}

const summary = ({ isGood, records, dots, ghosts, bytes, spaces, fingerprint }: VerifyReport): string =>
  `${isGood ? 'No problems found' : 'Corruption found'}: ${count(records)} records (${bytesText(bytes)})${spaces === undefined ? '' : ` with ${counted(spaces, 'space')}`}, ${count(dots)} events, ` +
  `${count(ghosts)} of them tombstones; fingerprint ${fingerprint}`;

// ---------------------------------------------------------------- backup and restore

export interface BackupOptions extends NodeOptions {
  readonly dir?: string;
  readonly since?: string;
  readonly cluster?: boolean;
}

export async function backup(file: string, { json, since, cluster, ...options }: BackupOptions): Promise<void> {
  if (cluster && options.space)
    throw usageFailure('--cluster cannot be used with a space.', 'Omit --space, and unset HEARSAY_SPACE.');
  const target = file === '-' ? file : await targetOf(file);
  const body = since === undefined ? {} : { since: await backupSince(since) };
  if (since !== undefined && (await realpath(since)) === target)
    throw new Failure(EXIT.usage, 'Usage', `Cannot overwrite ${file}: it is the base of this incremental backup.`, {
      hint: 'Choose another file name. A restore needs both the earlier backup and the new one.',
    });
  await using source = await sourceOf(options);
  if (!cluster && !options.space && !json) await reportMissingSlots(source.client);
  const chunks = await source.data.backup({ ...body, cluster });
  let bytes = 0;
  using progress = new Progress('backup', '', { textOf: bytesText });
  const stream = Readable.from(
    counting(chunks, (length) => {
      bytes += length;
      progress.show(bytes);
    }),
  );
  if (file === '-') return await pipeline(stream, process.stdout, { end: false });
  await whole(target, async (part) => {
    await pipeline(stream, createWriteStream(part));
    // Check that the file starts and ends as a backup does before it replaces an older one.
    await backupSince(part);
  });
  progress.end();
  if (json) return await printJson({ file, bytes, since: since ?? null });
  note(`${file}: ${bytesText(bytes)}${since === undefined ? '' : `, changes since ${since}`}`);
  if (options.space) return note(`It has only the space ${jsonText(options.space)}.`);
  // An older node has no such route.
  const agreement = await source.client.agreement.status().catch(() => undefined);
  if (agreement === undefined || agreement.state === 'off') return;
  note(`It has this node's view of agreement (${tableText(agreement)}), but no voting state.`);
}

async function reportMissingSlots(client: Client): Promise<void> {
  const { node, spaces } = await client.status();
  const own = spaces?.members.find((member) => member.node === node);
  if (spaces === undefined || own === undefined || own.ready + own.draining === spaces.slots) return;
  note(
    `This node holds ${count(own.ready + own.draining)} of ${count(spaces.slots)} slots, so the backup lacks the spaces in the others. For all spaces, add --cluster.`,
  );
}

async function* counting(chunks: AsyncIterable<Uint8Array>, add: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    add(chunk.length);
    yield chunk;
  }
}

/** Writes a file under a temporary name, and renames it once it is complete and synced to disk. */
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

/** Returns the path to replace, following symbolic links. Throws if it is a directory, a device or a pipe. */
async function targetOf(file: string): Promise<string> {
  const target = await realpath(file).catch(() => file);
  const found = await stat(target).catch(() => null);
  if (found === null || found.isFile()) return target;
  const what = found.isDirectory() ? 'a directory' : 'a device or a pipe';
  throw new Failure(EXIT.failed, 'OutputFailed', `Cannot write ${file}: it is ${what}.`, {
    hint: 'Pass a regular file. To write to standard output, use "hearsay backup -", or "hearsay export" without --out.',
  });
}

function systemFailure(file: string, error: unknown): unknown {
  const { syscall, message } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error;
  return new Failure(EXIT.failed, 'OutputFailed', `Cannot write ${file} (${message}).`, { cause: error });
}

export interface RestoreOptions {
  readonly dir: string;
  readonly keepId?: boolean;
  readonly part?: readonly [i: number, n: number];
  readonly json?: boolean;
}

export async function restoreFiles(
  files: readonly string[],
  { dir, keepId, part, json }: RestoreOptions,
): Promise<void> {
  using progress = new Progress('restore', '', { textOf: bytesText });
  const restored = await restore({
    dir,
    files,
    keepId,
    part,
    onProgress: ({ bytes, bytesTotal }) => progress.show(bytes, bytesTotal),
  });
  progress.end();
  if (json) return await printJson({ dir, ...restored });
  const { of, node, createdMs, dots } = restored;
  const who =
    keepId === true
      ? `restored ${oneLine(of.name)} with its original id`
      : `restored ${oneLine(of.name)} as new node ${node.slice(0, 8)}`;
  await print(`${dir}: ${who}, as of ${new Date(createdMs).toISOString()}, ${count(dots)} events`);
  const { start } = ownCommand();
  note(
    `Start it with: ${start} --dir ${shellWord(dir)} --join URL`,
    'Add --key-file FILE if the cluster has a key. The node catches up with another member before it sends anything. If all other members are permanently gone, add --alone.',
  );
  if (restored.spaces !== undefined) reportSpaces(restored.spaces);
  if (restored.hasAgreementView !== true) return;
  note(
    'It has a view of agreed keys, leases and queues, but no vote. To make it a voter: hearsay agreement voters',
    'If most voters are permanently gone: hearsay agreement recover',
  );
}

function reportSpaces({ count: spaceCount, copies, missingSlots }: RestoredSpaces): void {
  const enable = `hearsay spaces enable${copies === null ? '' : ` --copies ${copies}`}`;
  note(
    `It has ${counted(spaceCount, 'space')} to hand over to the cluster that it joins. If all old members are gone, remove them and run: ${enable}`,
  );
  if (missingSlots.length > 0)
    note(`The backup lacks the spaces of ${counted(missingSlots.length, 'slot')}, which other members held.`);
}

// ---------------------------------------------------------------- export

export interface ExportOptions extends NodeOptions {
  readonly dir?: string;
  readonly out?: string;
  readonly format?: 'jsonl' | 'csv';
}

export async function exportValues(prefix: string, { out, json, format, ...options }: ExportOptions): Promise<void> {
  const target = out === undefined ? out : await targetOf(out);
  await using source = await sourceOf(options);
  const chunks = await source.data.export(prefix);
  if (format === 'csv') return await exportCsv(chunks, prefix, target, { out, json });
  // The name cannot choose the format: CSV leaves data out, and existing scripts expect JSON Lines under any name.
  if (format === undefined && json !== true && /\.csv$/i.test(out ?? ''))
    note('Writing JSON Lines. For CSV, add --format csv.');
  let lines = -1;
  let tail = '';
  using progress = new Progress('export', 'items');
  const seen = Readable.from(
    (async function* () {
      const decoder = new TextDecoder();
      const safe = target === undefined && isRecoded(isTerminal) ? asciiJson : harmlessJson;
      for await (const chunk of chunks) {
        for (const byte of chunk) if (byte === 0x0a) lines++;
        const text = safe(decoder.decode(chunk, { stream: true }));
        tail = (tail + text).slice(-LAST_LINE_CHARS);
        // A progress bar would mix with an export that is printed to the terminal.
        if (target !== undefined || !isTerminal) progress.show(lines);
        yield Buffer.from(text);
      }
    })(),
  );
  if (target === undefined) await pipeline(seen, process.stdout, { end: false });
  else await whole(target, (part) => pipeline(seen, createWriteStream(part)));
  progress.end();
  reportMissing(tail);
  if (lines === 1 && !json) warnOfWildcards(prefix, 'hearsay export');
  if (target === undefined) return;
  if (json) await printJson({ file: out, items: lines - 1 });
  else note(`${out}: ${count(lines - 1)} items`);
}

async function exportCsv(
  chunks: AsyncIterable<Uint8Array>,
  prefix: string,
  target: string | undefined,
  { out, json }: { readonly out: string | undefined; readonly json: boolean | undefined },
): Promise<void> {
  const sheet = new Sheet();
  let itemCount = 0;
  let last = '';
  using progress = new Progress('export', 'items');
  for await (const lines of textLines(chunks, true)) {
    for (const line of lines) {
      // Each line is parsed once another follows it, because the last one may be truncated.
      if (last.startsWith('{"key"')) {
        sheet.add(JSON.parse(last) as SheetItem);
        progress.show(++itemCount);
      }
      last = line;
    }
  }
  progress.end();
  const { text, rowCount } = sheet.finish();
  if (target === undefined) await pipeline(Readable.from([text]), process.stdout, { end: false });
  else await whole(target, (part) => writeFile(part, text));
  for (const warning of sheet.warnings()) note(warning);
  reportMissing(`${last}\n`);
  if (itemCount === 0 && !json) warnOfWildcards(prefix, 'hearsay export');
  if (target === undefined) return;
  if (json) await printJson({ file: out, rows: rowCount, leftOut: sheet.leftOutCount });
  else note(`${out}: ${count(rowCount)} ${rowCount === 1 ? 'row' : 'rows'}`);
}

/** The end line can be long, because it lists some of the keys that have corrupt records. */
const LAST_LINE_CHARS = 64 * 1024;

function reportMissing(tail: string): void {
  const last = JSON.parse(tail.slice(tail.lastIndexOf('\n', tail.length - 2) + 1)) as {
    readonly missing?: { readonly damaged: number; readonly keys: readonly string[] };
  };
  if (last.missing === undefined) return;
  const { damaged, keys } = last.missing;
  const more = keys.length < damaged ? ', …' : '';
  note(
    `${count(damaged)} left out because ${damaged === 1 ? 'it is' : 'they are'} corrupt on disk: ${keys.map(jsonText).join(', ')}${more}`,
    'Run "hearsay verify" for details.',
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
      hint: 'Stop the node, run compact, then start the node again.',
      cause: error,
    });
  });
  const bytesSaved = bytesBefore - bytesAfter;
  if (json) return printJson({ dir, bytesBefore, bytesAfter, bytesSaved, ...(lost !== undefined && { lost }) });
  await print(
    `${bytesText(bytesBefore)} before, ${bytesText(bytesAfter)} after: ${bytesText(Math.max(0, bytesSaved))} saved`,
  );
  if (lost !== undefined) for (const line of lostLines(lost)) await print(line);
}

/** The maximum number of keys in the text output. --json has more. */
const KEYS_SHOWN = 20;

function* lostLines({ records, isAtLeast, keys, isIdentityLost }: Lost): Generator<string> {
  const shown = keys.slice(0, KEYS_SHOWN).map(jsonText).join(', ') + (keys.length > KEYS_SHOWN ? ', …' : '');
  if (records === 0 && !isAtLeast) yield 'No records were lost.';
  else {
    yield `Lost: ${isAtLeast ? 'at least ' : ''}${count(records)} ${records === 1 ? 'record' : 'records'}${keys.length === 0 ? '' : `, under ${shown}`}`;
    yield 'Members that have them will send them again once the node is started. Otherwise, restore them from a backup.';
  }
  if (isIdentityLost)
    yield "The node's identity was also lost, so it will start under a new id. Remove the old id: hearsay members remove NODE";
}
