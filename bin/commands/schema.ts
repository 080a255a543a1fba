/** `hearsay schema`: prints the published schema, publishes one from a file, and checks a new version against it. */
import { toJson } from '../../src/api/client/index.ts';
import { counted } from '../../src/api/diagnosis/text.ts';
import {
  checkSchema,
  formatSchema,
  type PublishedCollection,
  pushSchema,
  readSchema,
  type SchemaChange,
} from '../../src/app/collections/index.ts';
import { connect } from '../access/client.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { note, oneLine, print, printJson, visible } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import { collectionsIn } from '../input/rules-file.ts';
import { type NodeOptions, sourceOf } from '../access/source.ts';

export interface PushOptions extends NodeOptions {
  readonly anyPrefix?: boolean;
}

const printAsJson = (collections: readonly PublishedCollection[]): Promise<void> | undefined =>
  printJson({ collections: collections.map(toJson) });

const namesOf = (collections: readonly PublishedCollection[]): string =>
  oneLine(collections.map(({ name }) => name).join(', '));

export async function show(options: NodeOptions): Promise<void> {
  await using source = await sourceOf(options);
  const collections = await readSchema(source.client);
  if (options.json) return await printAsJson(collections);
  if (collections.length === 0)
    note('No schema is published. Start the members with rules, or run: hearsay schema push FILE');
  else await print(visible(formatSchema(collections)));
}

export async function push(file: string, options: PushOptions): Promise<void> {
  const all = await pushSchema(connect(options), await collectionsIn(file), { isUnderAnyPrefix: options.anyPrefix });
  if (options.json) return await printAsJson(all);
  const pushed = all.filter(({ source }) => source === 'push');
  const ruled = all.filter(({ hasCode }) => hasCode);
  const partial = pushed.flatMap(({ name, fields }) =>
    fields.filter(({ isPartial, shows }) => isPartial || shows !== undefined).map((field) => `${name}.${field.name}`),
  );
  if (pushed.length > 0) await print(`Published ${counted(pushed.length, 'collection')}: ${namesOf(pushed)}.`);
  if (ruled.length > 0)
    note(`The member's rules decide about ${namesOf(ruled)}. To change those, restart it with new rules.`);
  if (partial.length > 0)
    note(
      `The validators of ${oneLine(partial.join(', '))} may run code, which only members with rules can. Others may confirm a value that the app rejects or changes.`,
    );
}

export async function clear(options: NodeOptions): Promise<void> {
  const client = connect(options);
  await client.request('DELETE', '/v1/schema');
  const left = await readSchema(client);
  if (options.json) return await printAsJson(left);
  await print(
    left.length === 0
      ? 'No schema is published now.'
      : `Only the collections of the member's rules stay: ${namesOf(left)}.`,
  );
}

export async function check(file: string, options: NodeOptions): Promise<void> {
  const result = await compare(file, options);
  const breakingCount = result.changes.filter(({ isBreaking }) => isBreaking).length;
  if (options.json) await printJson(result);
  else {
    if (!result.isPublished)
      note("No schema is published, so this checks the stored rows, but not an older app's writes.");
    for (const change of result.changes) await print(visible(changeText(change)));
    if (breakingCount === 0) await print(`No breaking change. Checked ${counted(result.rowCount, 'row')}.`);
  }
  if (breakingCount === 0) return;
  throw new Failure(EXIT.failed, 'SchemaIncompatible', `Found ${counted(breakingCount, 'breaking change')}.`, {
    hint: 'docs/apps/VERSIONS.md has a safe way for each change.',
  });
}

async function compare(file: string, options: NodeOptions): ReturnType<typeof checkSchema> {
  const schema = await collectionsIn(file);
  await using source = await sourceOf(options);
  using progress = new Progress('check', 'rows');
  return await checkSchema(source.client, schema, { onProgress: (rowCount) => progress.show(rowCount) });
}

function changeText({ collection, field, isBreaking, message, rowCount, example }: SchemaChange): string {
  const place = field === undefined ? collection : `${collection}.${field}`;
  const space = example?.space === undefined ? '' : ` in ${oneLine(example.space)}`;
  const rows =
    example === undefined ? 'no stored row' : `${counted(rowCount, 'row')}, such as ${oneLine(example.key)}${space}`;
  return `${isBreaking ? 'breaking' : 'warning '}  ${place}: ${rows}\n          ${message}`;
}
