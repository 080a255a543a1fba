/** `hearsay agreed`: reads and writes agreed keys. */
import { keySegment } from '../../src/api/client/http.ts';
import { toJson } from '../../src/api/client/index.ts';
import { parseValue } from '../input/arguments.ts';
import { connect } from '../access/client.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { type Json, note, oneLine, paint, print, printJson, valueCell, valueText } from '../output/output.ts';
import { dataOf, type NodeOptions } from '../access/source.ts';
import { change, printListing, type VotedOptions } from '../access/voted.ts';
import { onStopSignal } from '../system/stop-signal.ts';

export interface AgreedOptions extends VotedOptions {
  readonly local?: boolean;
  readonly ifVersion?: number;
  readonly create?: boolean;
  readonly string?: boolean;
  readonly encoding?: string;
  readonly count?: number;
}

interface Row {
  readonly name: string;
  readonly version: number;
  /** Absent if it cannot be decoded. */
  readonly value?: Json;
}

const pathOf = (name: string): string => `/v1/agreed/${keySegment(name)}`;

export async function get(name: string, { json, local, timeout, ...options }: AgreedOptions): Promise<void> {
  const query = { local, timeoutMs: timeout };
  const { json: row } = await dataOf(connect(options), options.space).request<Row>('GET', pathOf(name), {
    query,
    waitMs: timeout,
  });
  if (json) return printJson(row);
  if (row.value === undefined) throw new Failure(EXIT.failed, 'RecordDamaged', 'The value cannot be decoded.');
  await print(valueText(row.value));
  if (local) note("This is the node's view, which may be stale.");
}

export async function set(name: string, text: string, options: AgreedOptions): Promise<void> {
  const body = { value: parseValue(text, options), version: options.create ? 0 : options.ifVersion };
  const answer = await change<Row>(options, 'PUT', pathOf(name), { body });
  await (options.json ? printJson(answer) : print(String(answer.version)));
}

export async function remove(name: string, options: AgreedOptions): Promise<void> {
  const answer = await change<{ isMissing?: true }>(options, 'DELETE', pathOf(name), {
    query: { version: options.ifVersion },
  });
  if (options.json) await printJson(answer);
  else if (answer.isMissing) note(`Nothing to delete: there is no agreed key '${oneLine(name)}'.`);
}

export async function list(prefix: string, options: NodeOptions): Promise<void> {
  const count = await printListing<Row>(options, {
    path: '/v1/agreed',
    query: { prefix },
    head: ['NAME', 'VERSION', 'VALUE'],
    rowOf: ({ name, version, value }) => [oneLine(name), String(version), valueCell(value)],
  });
  if (count === 0 && !options.json) note('No agreed keys.');
}

export async function watch(name: string, { json, count = Infinity, ...options }: AgreedOptions): Promise<void> {
  const stopping = new AbortController();
  using _ = onStopSignal(() => stopping.abort());
  let left = count;
  for await (const item of dataOf(connect(options), options.space).agreed(name).watch({ signal: stopping.signal })) {
    const { version } = item;
    const value = item.value === undefined ? undefined : toJson(item.value);
    if (json) await printJson({ name, version, value });
    else await print(`${version}\t${value === undefined ? paint('(absent)', 'dim') : valueCell(value)}`);
    if (--left === 0) return;
  }
}
