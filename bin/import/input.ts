/** Opens the input of `hearsay import`, and tells hearsay's own format from others by its first line. */
import { EXIT, Failure } from '../output/failure.ts';
import { shellQuote } from '../formats/format.ts';
import { readChunks } from '../input/text-file.ts';
import { encodingOf, previewOf } from '../input/text.ts';
import { isExportItem } from './json.ts';
import { isKeyName } from './keys.ts';
import { FILE_BYTES_MAX, refusal } from './table.ts';

export interface Input {
  /** `export` has a header or is empty. `items` has no header, and only resembles an export. */
  readonly kind: 'export' | 'items' | 'other';
  /** All of the input. It can be read once. */
  readonly chunks: AsyncIterable<Buffer>;
  close(): Promise<unknown>;
}

/** More than the longest line of an export. */
const START_BYTES_MAX = 16 * 2 ** 20;

/** Reads no further than the first line, so that an export in a pipe is imported as it arrives. */
export async function openInput(file: string, encoding: string | undefined): Promise<Input> {
  const rest = readChunks(file);
  const start: Buffer[] = [];
  let text = '';
  for (let bytes = 0, isEnd = false; !isEnd && !/[^\s{][ \t]*[\r\n]/.test(text); ) {
    const next = await rest.next();
    if (next.done !== true) start.push(next.value);
    bytes += next.value?.length ?? 0;
    isEnd = next.done === true || bytes > START_BYTES_MAX;
    if (!isEnd && !next.value?.includes(0x0a) && !next.value?.includes(0x0d)) continue;
    const all = Buffer.concat(start);
    checkBackup(file, all);
    text = previewOf(all, encodingOf(all, encoding)).replace(/[\0\u001a]/g, ' ');
  }
  return {
    kind: kindOf(text.trim()),
    chunks: (async function* () {
      yield* start;
      yield* rest;
    })(),
    close: () => rest.return(),
  };
}

/** The first line of a backup, as src/runtime/backup/format.ts writes it. */
const BACKUP_START = /^hearsay backup \d+\n/;

function checkBackup(file: string, bytes: Buffer): void {
  if (!BACKUP_START.test(bytes.toString('latin1', 0, 32))) return;
  const [name, argument] = file === '-' ? ['Standard input', 'FILE'] : [file, shellQuote(file)];
  throw new Failure(EXIT.failed, 'InvalidText', `${name} is a backup, not an export.`, {
    hint: `Restore it into a new data directory: hearsay restore ${argument} --dir DIR`,
  });
}

function kindOf(text: string): Input['kind'] {
  const [line = ''] = text.split(/[\r\n]/, 1);
  if (text === '' || text === '{') return 'export';
  if (!line.startsWith('{')) return 'other';
  try {
    const json = JSON.parse(line) as Readonly<Record<string, unknown>>;
    const names = Object.keys(json);
    const isFrame = names.length > 0 && names.every((name) => /^(?:export|createdMs|end|missing)$/.test(name));
    // The header of a later version may have more fields.
    const isHeader = isFrame || (names[0] === 'export' && !names.some((name) => isKeyName(name, undefined)));
    if (isHeader && typeof json['export'] === 'number') return 'export';
    return isFrame || isExportItem(json) ? 'items' : 'other';
  } catch {
    return /^\{\s*["'](?:key|export|end)["']/.test(line) ? 'items' : 'other';
  }
}

export async function readAll({ chunks }: Input): Promise<Buffer> {
  const all: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    if (bytes > FILE_BYTES_MAX)
      throw refusal(
        `The file is larger than ${FILE_BYTES_MAX / 2 ** 20} MiB, the limit for CSV and JSON.`,
        'Split it into several files. The format of "hearsay export" has no limit.',
      );
    all.push(chunk);
  }
  return Buffer.concat(all);
}
