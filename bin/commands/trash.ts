/** `hearsay trash`: lists, restores and purges the deleted rows of a collection. */
import { sendInGroups } from '../../src/api/text/purge-groups.ts';
import { counted } from '../../src/api/diagnosis/text.ts';
import { TRASHED } from '../../src/api/text/internal-fields.ts';
import { confirm } from '../input/confirm.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { type Json, note, oneLine, print, printJson, valueCell } from '../output/output.ts';
import { rowsText } from '../formats/records.ts';
import { type NodeOptions, type Source, sourceOf } from '../access/source.ts';
import { collectionAt, collectionsFor, collectionsOfAllSpaces } from './described-rows.ts';
import { checkFreshness } from '../access/freshness.ts';

interface Row {
  readonly key: string;
  readonly fields: readonly { readonly field: string; readonly value?: Json }[];
  readonly isDamaged?: true;
}

export interface PurgeOptions extends NodeOptions {
  readonly force?: boolean;
}

export interface EmptyOptions extends PurgeOptions {
  readonly yes?: boolean;
}

/** A node lists the deleted rows of any collection, also of one that its schema lacks. */
async function prefixOfTrash(name: string, options: NodeOptions): Promise<string> {
  const prefix = `${name.replace(/\/$/, '')}/`;
  const isHere = collectionAt(await collectionsFor(options), prefix) !== undefined;
  if (isHere || collectionAt(await collectionsOfAllSpaces(options), prefix) === undefined) return prefix;
  throw new Failure(EXIT.failed, 'NotFound', `The collection ${jsonText(name)} is only in named spaces.`, {
    hint: 'Choose one with --space NAME. See: hearsay spaces list',
  });
}

/** Throws if the node has neither the collection nor any key of it, which is likely a typing mistake. */
async function checkKnown(source: Source, prefix: string, options: NodeOptions): Promise<void> {
  if (collectionAt(await collectionsFor(options), prefix) !== undefined) return;
  const { items } = await source.ask<{ items: unknown[] }>('GET', '/v1/keys', { prefix, limit: 1 });
  if (items.length > 0) return;
  throw new Failure(EXIT.failed, 'NotFound', `The node knows no collection ${jsonText(prefix.slice(0, -1))}.`, {
    hint: 'See: hearsay schema',
  });
}

export async function list(name: string, options: NodeOptions): Promise<void> {
  const prefix = await prefixOfTrash(name, options);
  await using source = await sourceOf(options);
  await checkFreshness(source, options);
  const lines: string[][] = [];
  let count = 0;
  for await (const row of trashedRows(source, prefix)) {
    count++;
    if (options.json) await printJson(row);
    else lines.push(cellsOf(row));
  }
  if (count === 0) await checkKnown(source, prefix, options);
  for (const line of rowsText(['KEY', 'DELETED', 'ROW'], lines)) await print(line);
  if (lines.length === 0 && !options.json) note('The trash is empty.');
}

async function* trashedRows(source: Source, prefix: string): AsyncGenerator<Row, void> {
  let after: string | undefined;
  do {
    const query = { prefix, shallow: true, trashed: true, limit: 1_000, after };
    const page = await source.ask<{ items: Row[]; next: string | null }>('GET', '/v1/rows', query);
    yield* page.items;
    after = page.next ?? undefined;
  } while (after !== undefined);
}

function cellsOf({ key, fields, isDamaged }: Row): string[] {
  if (isDamaged) return [oneLine(key), '', '(damaged)'];
  // Any writer may have stored a number that is no time.
  const time = new Date(Number(fields.find(({ field }) => field === TRASHED)?.value)).toJSON() ?? '';
  const own = fields.filter(({ field }) => field !== 'id' && !field.startsWith('~'));
  return [oneLine(key), time, valueCell(Object.fromEntries(own.map(({ field, value = null }) => [field, value])))];
}

/** Each key is a batch of its own, and the first error ends the command. */
export async function change(op: 'restore' | 'purge', keys: readonly string[], options: PurgeOptions): Promise<void> {
  await using source = await sourceOf(options);
  for (const key of keys) {
    type Written = { readonly dots: readonly string[]; readonly warnings?: readonly string[] };
    const answer = await source.ask<Written>(
      'POST',
      '/v1/batch',
      {},
      { operations: [{ key, type: 'row', op, force: options.force }] },
    );
    if (options.json) await printJson({ key, ...answer });
    else if (answer.dots.length === 0) note(`Nothing to ${op}: ${jsonText(key)} is not in the trash.`);
    else for (const warning of answer.warnings ?? []) note(`Restored, but not shown: ${warning}.`);
  }
}

/** Purges the rows that `list` shows before the confirmation. The first error ends the command, which is safe to repeat. */
export async function empty(name: string, options: EmptyOptions): Promise<void> {
  const prefix = await prefixOfTrash(name, options);
  await using source = await sourceOf(options);
  const keys: string[] = [];
  for await (const { key } of trashedRows(source, prefix)) keys.push(key);
  if (keys.length === 0) await checkKnown(source, prefix, options);
  const rows = `${counted(keys.length, 'row')} of ${jsonText(name)}`;
  if (keys.length > 0 && !options.yes) {
    note(`This erases ${rows} for good, with their children, documents and files.`);
    await confirm(`Purging ${rows}`, 'purge');
  }
  await sendInGroups(keys, (group) =>
    source.ask(
      'POST',
      '/v1/batch',
      {},
      { operations: group.map((key) => ({ key, type: 'row', op: 'purge', force: options.force })) },
    ),
  );
  if (options.json) await printJson({ rowCount: keys.length });
  else note(keys.length === 0 ? 'The trash is empty.' : `Purged ${rows}.`);
}
