/** `hearsay backup`: writes a full or incremental backup of a node, a space or the cluster to a file. */
import { createWriteStream } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { backupSince } from '../../src/index.ts';
import type { Client } from '../../src/api/client/index.ts';
import { tableText } from '../formats/agreement-text.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { bytesText, exactCountText } from '../formats/format.ts';
import { note, printJson } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import { type Earlier, privateStdout, replaceFile, sizeOf, targetOf } from '../output/output-file.ts';
import { noteLeafSpaces, sourceOf, type NodeOptions, warnOfEmptySpace } from '../access/source.ts';
import { checkCompleteness } from '../access/freshness.ts';

export interface BackupOptions extends NodeOptions {
  readonly dir?: string;
  readonly since?: string;
  readonly cluster?: boolean;
  readonly allowEmpty?: boolean;
}

export async function backup(
  file: string,
  { json, since, cluster, allowEmpty, ...options }: BackupOptions,
): Promise<void> {
  if (cluster && options.space)
    throw usageFailure('--cluster cannot be used with a space.', 'Omit --space, and unset HEARSAY_SPACE.');
  const target = file === '-' ? file : await targetOf(file, 'pass - as the file');
  const body = since === undefined ? {} : { since: await backupSince(since) };
  if (since !== undefined && (await realpath(since)) === target)
    throw new Failure(EXIT.usage, 'Usage', `Cannot overwrite ${file}: it is the base of this incremental backup.`, {
      hint: 'Choose another file name. A restore needs both the earlier backup and the new one.',
    });
  await using source = await sourceOf(options);
  await checkCompleteness(source, options);
  await noteLeafSpaces(source, options);
  await warnOfEmptySpace(source, options);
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
  if (file === '-') return await pipeline(stream, privateStdout(), { end: false });
  await replaceFile(target, async (part) => {
    await pipeline(stream, createWriteStream(part));
    // Check that the file starts and ends as a backup does before it replaces an older one.
    await backupSince(part);
    return earlierBackup(target, part, allowEmpty);
  });
  progress.end();
  if (json) return await printJson({ file, bytes, since: since ?? null });
  note(`${file}: ${bytesText(bytes)}${since === undefined ? '' : `, changes since ${since}`}`);
  if (options.space) return note(`It has only the space ${jsonText(options.space)}.`);
  // The backup is complete, so a failure of this request is no error.
  const agreement = await source.client.agreement.status().catch(() => undefined);
  if (agreement === undefined || agreement.state === 'off') return;
  note(`It has this node's view of agreement (${tableText(agreement)}), but no voting state.`);
}

/** A file that cannot be read as a backup is kept too, because nothing shows that it can go. */
async function earlierBackup(file: string, part: string, allowEmpty = false): Promise<Earlier | undefined> {
  // With a static import, every command would load this (bundling/).
  const { isEmptyBackup, lacksDataOf } = await import('../../src/runtime/backup/coverage.ts');
  const covers = async (later: string, earlier: string): Promise<boolean> =>
    !(await lacksDataOf(later, earlier).catch(() => true));
  if ((await sizeOf(file)) === 0 || (await covers(part, file))) return undefined;
  const isEmpty = await isEmptyBackup(part);
  if (isEmpty && allowEmpty) return undefined;
  const reason = isEmpty ? 'There is nothing to back up' : 'The backup lacks data of the file that it replaces';
  return { reason, isEmpty, supersedes: (kept) => covers(file, kept) };
}

async function reportMissingSlots(client: Client): Promise<void> {
  const { node, spaces } = await client.status();
  const own = spaces?.members.find((member) => member.node === node);
  if (spaces === undefined || own === undefined || own.ready + own.draining === spaces.slots) return;
  note(
    `This node holds ${exactCountText(own.ready + own.draining)} of ${exactCountText(spaces.slots)} slots, so the backup lacks the spaces in the others. For all spaces, add --cluster.`,
  );
}

async function* counting(chunks: AsyncIterable<Uint8Array>, add: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    add(chunk.length);
    yield chunk;
  }
}
