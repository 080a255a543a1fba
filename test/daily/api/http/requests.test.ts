/**
 * Fuzzes the API with valid and invalid requests. Each response matches the OpenAPI document, each refusal has a code
 * from docs/reference/ERRORS.md, none is a server error, and the node stays healthy.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { Agent, type IncomingMessage, request as httpRequest } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { Contract, type Document, type JsonSchema, type Operation } from '../../../support/api/contract.ts';
import { type Components, namedValues, othersThan, resolved, valuesOf } from '../../../support/api/from-schema.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { defineCollection, pushSchema } from '../../../../src/app/collections/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { nextSeed } from '../../../support/seeds.ts';
import { ownerHeaders } from '../../../support/api/owner.ts';

/** Of each operation. */
const RUNS = 40;
/** Of an answer that goes on: so much of it is taken. */
const STREAM_BYTES = 2_000;

let dir: string;
let store: Store;
let owner: Record<string, string>;
let components: Components;
let contract: Contract;
const agent = new Agent({ keepAlive: true, maxSockets: 4 });
const failures: object[] = [];

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'hearsay-requests-'));
  const noted = (fields: object, message: string): void => void failures.push({ ...fields, message });
  const logger = { debug() {}, info() {}, warn() {}, error: noted };
  store = await open({
    dir: join(dir, 'data'),
    durability: 'relaxed',
    key: generateKey(),
    listen: { port: 0, serve: 'docs' },
    backups: { dir: join(dir, 'backups') },
    logger,
  });
  owner = await ownerHeaders(store.address ?? '');
  await store.agreement.init();
  await store.spaces.enable();
  await store.agreed('a').set(1);
  await store.lease('a').acquire({ ttlMs: 600_000 });
  const space = await store.space('user:1');
  await space.agreed('a').set(1);
  await space.lease('a').acquire({ ttlMs: 600_000 });
  for (const place of [store, space]) await place.stock('teapot').add(5);
  const { id: backup } = await store.backups.take();
  const document = (await (await fetch(`${store.address}/v1/openapi.json`)).json()) as Document;
  const { clock } = (await (await fetch(`${store.address}/v1/clock`)).json()) as { clock: string };
  const known = {
    key: ['a', 'user:1', 'user:2'],
    prefix: ['', 'user:'],
    name: ['user:1'],
    collection: ['notes'],
    type: ['counter', 'set'],
    'hearsay-session': ['new'],
    clock: [clock],
    backup: [backup],
    since: ['start', clock],
  };
  components = { ...document.components, known };
  contract = new Contract(document);
  for (let i = 0; i < 20; i++) await store.register(`user:${i}`).set({ name: 'x'.repeat(i) });
  await store.set('a').add('milk');
  await store.counter('a').add(5);
  await store.map('a').field('b').register().set(1);
});

afterAll(async () => {
  agent.destroy();
  await store.close();
  rmSync(dir, { recursive: true, force: true });
});

interface Sent {
  /** By its name: failures are told by what a request has. */
  readonly operation: string;
  readonly method: string;
  /** Of the URL. */
  readonly path: string;
  readonly query: readonly (readonly [name: string, value: string])[];
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
  /** What was done to it that the document does not allow; undefined: nothing. */
  readonly fault?: string;
}

const nameOf = ({ method, path }: Pick<Operation, 'method' | 'path'>): string => `${method} ${path}`;

const operationOf = (name: string): Operation => {
  const [method = '', path = ''] = name.split(' ');
  return contract.operationOf(method, path);
};

const isText = (value: unknown): value is string => typeof value === 'string';
const textOf = (value: unknown): string => (isText(value) ? value : (JSON.stringify(value) ?? ''));

/** Requests of one operation as the document has them. */
function requestsOf(operation: Operation, known = components): fc.Arbitrary<Sent> {
  const { method, path, parameters, requestBody } = operation;
  const of = (place: string): fc.Arbitrary<Record<string, unknown>> => {
    const here = parameters.filter(
      (each) => each.in === place && !(waitsForDisk(operation) && each.name === 'timeoutMs'),
    );
    const record = Object.fromEntries(here.map((each) => [each.name, parameterValues(each, known)]));
    // Few at a time: else nothing but refusals would be left, since not all go together.
    const values = fc.record(record, { requiredKeys: place === 'path' ? here.map(({ name }) => name) : [] });
    return fc
      .tuple(values, fc.subarray(here.map(({ name }) => name)))
      .map(([all, kept]) =>
        place === 'path' ? all : Object.fromEntries(Object.entries(all).filter(([name]) => kept.includes(name))),
      );
  };
  const schema = requestBody?.content['application/json']?.schema as JsonSchema | undefined;
  const bodies = schema === undefined ? fc.constant(undefined) : valuesOf(schema, known).map(withShortWait).map(textOf);
  return fc.tuple(of('path'), of('query'), of('header'), bodies).map(([inPath, inQuery, inHeader, body]) => ({
    operation: nameOf(operation),
    method,
    path: path.replaceAll(/\{(\w+)\}/g, (_, name: string) => encodePart(textOf(inPath[name]))),
    query: Object.entries(inQuery).flatMap(([name, value]) =>
      (Array.isArray(value) && isList(operation, name) ? value : [value]).map((each) => [name, textOf(each)] as const),
    ),
    headers: Object.fromEntries(Object.entries(inHeader).map(([name, value]) => [name, headerText(textOf(value))])),
    body,
  }));
}

/** A short timeout of these routes would race with the disk. */
const waitsForDisk = ({ path }: Operation): boolean => /^\/v1\/(agreed|leases|queues|spaces)/.test(path);

/** A request for a held lease or an empty queue would wait for up to a minute. */
function withShortWait(body: unknown): unknown {
  const { waitMs } = body as { waitMs?: number };
  return waitMs === undefined ? body : { ...(body as object), waitMs: waitMs % 3 };
}

/** A random `since` is outside of what the voters remember, so the outcome of its request is unknown. */
function expectNoFailure({ headers }: Sent, status: number, text: string): void {
  if (status !== 520 || headers['idempotency-key'] === undefined) expect(status, text).toBeLessThan(500);
}

const isList = ({ parameters }: Operation, name: string): boolean =>
  parameters.find((each) => each.name === name)?.schema?.['type'] === 'array';

const parameterValues = (
  { name, schema, content }: Operation['parameters'][number],
  known: Components,
): fc.Arbitrary<unknown> =>
  content === undefined
    ? namedValues(name, schema ?? {}, known)
    : fc.oneof(fc.constant('"milk"'), fc.json({ maxDepth: 2 }));

/** As docs/backend/HTTP-API.md says: no segment of a URL is empty, `.` or `..`. */
const encodePart = (text: string): string => encodeURIComponent(/^(\.{0,2}|~.*)$/s.test(text) ? `~${text}` : text);

/** What HTTP lets a header have. */
const headerText = (text: string): string => text.replaceAll(/[^\u0021-\u007e]/g, '_').slice(0, 200);

/** With `raw`, a body is any value, and the schemas of the envelopes do not apply. */
const isRaw = ({ query }: Sent): boolean => query.some(([name, value]) => name === 'raw' && value === 'true');

/** Makes a request one that the document does not allow. */
function broken(request: Sent): fc.Arbitrary<Sent> {
  const { query, headers, body } = request;
  const operation = operationOf(request.operation);
  const inQuery = operation.parameters
    .filter((each) => each.in === 'query' && each.content === undefined)
    .map(({ name, schema = {} }) => ({ name, schema: resolved(schema, components) }));
  const faults: fc.Arbitrary<Sent>[] = [
    fc.string({ minLength: 1 }).map((name) => ({
      ...request,
      query: [...query, [`no-${name}`, '1']] as const,
      fault: 'an unknown parameter',
    })),
    fc.constantFrom('%', '%E9', '%ED%A0%80', '%zz').map((text) => ({
      ...request,
      path: `${request.path}?x=${text}`,
      query: [],
      fault: 'no UTF-8',
    })),
    fc.constantFrom('PATCH', 'TRACE', 'PROPFIND').map((method) => ({ ...request, method, fault: 'an unknown method' })),
  ];
  const strict = inQuery.filter(({ schema }) => schema['type'] !== 'string' || schema['enum'] || schema['pattern']);
  const single = strict.filter(({ schema }) => schema['type'] !== 'array');
  if (single.length > 0) {
    faults.push(
      fc.constantFrom(...single).chain(({ name, schema }) =>
        // As text a number is one.
        othersThan(schema)
          .map(textOf)
          .filter((text) => text !== '' && !isOfSchema(text, schema))
          .map((text) => ({
            ...request,
            query: [...query.filter(([each]) => each !== name), [name, text]] as const,
            fault: `a wrong ${name}`,
          })),
      ),
      fc.constantFrom(...single).chain(({ name, schema }) =>
        valuesOf(schema, components).map((value) => ({
          ...request,
          query: [...query.filter(([each]) => each !== name), [name, textOf(value)], [name, textOf(value)]] as const,
          fault: `${name} twice`,
        })),
      ),
    );
  }
  const schema = operation.requestBody?.content['application/json']?.schema as JsonSchema | undefined;
  if (schema !== undefined && body !== undefined && !isRaw(request)) {
    const json = JSON.parse(body) as Record<string, unknown>;
    const fields = Object.entries((schema['properties'] ?? {}) as Record<string, JsonSchema>);
    const properties = fields.map(([name, each]) => [name, resolved(each, components)] as const);
    const typed = properties.filter(([, each]) => each['type'] !== undefined);
    const withBody = (text: string, fault: string): Sent => ({ ...request, body: text, fault });
    faults.push(
      fc.constant(withBody(JSON.stringify({ ...json, 'no such field': 1 }), 'an unknown field')),
      fc
        .constantFrom('', '{', '[]', 'null', '"x"', '{"a":1,}', `${'['.repeat(50_000)}`)
        .map((text) => withBody(text, 'no object')),
      fc.constant({ ...withBody(body, 'another content type'), headers: { ...headers, 'content-type': 'text/plain' } }),
    );
    if (typed.length > 0) {
      faults.push(
        fc
          .constantFrom(...typed)
          .chain(([name, each]) =>
            othersThan(each).map((value) => withBody(JSON.stringify({ ...json, [name]: value }), `a wrong ${name}`)),
          ),
      );
    }
    const required = (schema['required'] ?? []) as string[];
    if (required.length > 0) {
      faults.push(
        fc.constantFrom(...required).map((name) => {
          const { [name]: _, ...rest } = json;
          return withBody(JSON.stringify(rest), `no ${name}`);
        }),
      );
    }
  }
  return fc.oneof(...faults);
}

/** Of the text of a parameter. */
function isOfSchema(text: string, { type, enum: choices, minimum, maximum, pattern }: JsonSchema): boolean {
  if (Array.isArray(choices)) return choices.includes(text);
  if (type === 'boolean') return text === 'true' || text === 'false';
  if (type === 'string') return new RegExp(pattern as string).test(text);
  const [least, most] = [minimum ?? 0, maximum ?? Number.MAX_SAFE_INTEGER] as [number, number];
  return /^\d+$/.test(text) && Number(text) >= least && Number(text) <= most;
}

interface Taken {
  readonly status: number;
  readonly type: string;
  readonly headers: IncomingMessage['headers'];
  readonly text: string;
}

function send({ method, path, query, headers, body }: Sent): Promise<Taken> {
  const search = query.map(([name, value]) => `${encodeURIComponent(name)}=${encodeURIComponent(value)}`).join('&');
  const url = search === '' ? path : `${path}?${search}`;
  return new Promise((resolve, reject) => {
    const { hostname, port } = new URL(store.address ?? '');
    const content =
      body === undefined ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) };
    const sent = httpRequest({
      hostname,
      port,
      method,
      path: url,
      agent,
      headers: { ...owner, ...content, ...headers },
    });
    sent.once('error', reject);
    sent.once('response', (response) => {
      const { statusCode: status = 0, headers: got } = response;
      const type = got['content-type'] ?? '';
      const isEndless = type === 'text/event-stream';
      let text = '';
      const done = (): void => resolve({ status, type, headers: got, text });
      response.setEncoding('utf8');
      response.on('data', (chunk: string) => {
        text += chunk;
        if (!isEndless || (text.length < STREAM_BYTES && !text.includes('\n\n'))) return;
        done();
        sent.destroy();
      });
      response.once('error', done);
      response.once('end', done);
    });
    sent.end(body);
  });
}

/** It would end the node, and may take long: tested elsewhere. */
const isLeaving = ({ path }: Operation): boolean => path === '/v1/leave';

/** Runs it, and more of it until `isEnough`, within reason: chance may try one operation in vain for a while. */
async function assertUntil<Tried>(
  { path }: Operation,
  isEnough: () => boolean,
  property: fc.IAsyncProperty<Tried>,
): Promise<void> {
  // A space's routes share their handlers with those of the default space.
  const numRuns = path.startsWith('/v1/spaces/{name}/') ? RUNS / 4 : RUNS;
  // Every route may use the same total number of runs.
  for (let i = 0; i === 0 || (i * numRuns < 20 * RUNS && !isEnough()); i++) {
    await fc.assert(property, { seed: nextSeed(), numRuns, endOnFailure: true });
  }
}

/** Of what a token for some keys may ask. */
const PERMITTED = ['GET /v1/keys', 'GET /v1/keys/{key}', 'PUT /v1/keys/{key}', 'GET /v1/watch'];

test('every response matches the OpenAPI document, and no request harms the node', { timeout: 900_000 }, async () => {
  const explained = readFileSync(new URL('../../../../docs/reference/ERRORS.md', import.meta.url), 'utf8');
  const answered = new Map<string, number>();
  // A deleted space refuses all later requests.
  const deletes = (each: Operation): number => Number(nameOf(each) === 'DELETE /v1/spaces/{name}');
  for (const each of contract.operations.toSorted((a, b) => deletes(a) - deletes(b))) {
    // Earlier requests would have overwritten the file.
    if (/^GET .*\/files\/\{key\}$/.test(nameOf(each)))
      for (const place of [store, await store.space('user:1')]) await filesOf(place).put('user:2', new Blob(['tea']));
    // Earlier requests would have withdrawn the schema.
    if (each.path.endsWith('/collection/import'))
      await pushSchema(new Client(store.address ?? ''), defineCollection('notes', { text: '' }));
    // The key of a row needs a slash.
    const rowKeys = each.path.endsWith('/rows/{key}') && { key: ['tasks/1'] };
    const stockKeys = each.path.endsWith('/stocks/{key}') && { key: ['teapot'] };
    const fine = requestsOf(each, { ...components, known: { ...components.known, ...rowKeys, ...stockKeys } });
    const wrong = fine.chain(broken);
    const requests = isLeaving(each)
      ? wrong
      : fc.oneof({ arbitrary: fine, weight: 2 }, { arbitrary: wrong, weight: 1 });
    const isAnswered = (): boolean => answered.has(nameOf(each)) || NEVER_ANSWERED.has(nameOf(each));
    await assertUntil(
      each,
      isAnswered,
      fc.asyncProperty(requests, async (request) => {
        const { operation: name, fault } = request;
        const operation = operationOf(name);
        const { status, type, headers, text } = await send(request);
        expectNoFailure(request, status, text);
        expect(headers['x-request-id']).toBeDefined();
        if (fault !== undefined) expect(status, `${fault}: ${text}`).toBeGreaterThanOrEqual(400);
        if (status < 400) answered.set(name, (answered.get(name) ?? 0) + 1);
        else expect(type).toBe('application/problem+json');
        const json = type.endsWith('json') ? (JSON.parse(text) as { code?: string }) : undefined;
        if (status >= 400) expect(explained).toContain(`\`${json?.code}\``);
        if (json === undefined || (status === 200 && request.method === 'GET' && isRaw(request))) return;
        if (status === 405) expect(json.code).toBe('MethodNotAllowed');
        else expect(contract.mismatchOf(operation, { status, type, json })).toBeUndefined();
      }),
    );
  }
  // What is never answered well was not tried in earnest.
  const never = contract.operations.map(nameOf).filter((name) => !answered.has(name));
  expect(never.filter((name) => !NEVER_ANSWERED.has(name))).toEqual([]);

  expect(failures).toEqual([]);
  expect(store.status()).toMatchObject({ state: 'open', failure: null });
  await store.register('after').set('well');
  const after = await fetch(`${store.address}/v1/keys/after?type=register`);
  expect(await after.json()).toMatchObject({ value: 'well' });
});

test('no request with a prefix token reads or changes other keys', async () => {
  const marker = 'nobody-may-see-this';
  const own = ['user:a', 'user:b', 'user:c', 'user:d', 'user:e', 'user:f'];
  const secrets = ['secret:1', 'secret:2', 'users', 'user'];
  for (const key of own) await store.register(key).set(1);
  for (const key of secrets) {
    await store.register(key).set(marker);
    await store.set(key).add(marker);
    await store.agreed(key).set(marker);
    await store.queue(key).add(marker);
    await store.lease(key).acquire({ owner: marker, ttlMs: 600_000 });
    await store.map(key).field(marker).counter().add(7);
  }
  const token = await store.createToken({ name: 'users', mode: 'write', prefixes: ['user:'] });
  const headers = { authorization: `Bearer ${token}` };
  const known = {
    ...components.known,
    key: [...own, ...secrets],
    name: [...own, ...secrets],
    prefix: ['user:', 'secret:', '', 'user'],
  };
  const before = secrets.map((key) => store.copies(key).events);
  const answered = new Map<string, number>();
  for (const each of contract.operations) {
    const hasPrefix = each.parameters.some(({ name }) => name === 'prefix');
    // Half of those that need a prefix get one that is permitted.
    const requests = fc.tuple(requestsOf(each, { ...components, known }), fc.boolean()).map(([sent, isPermitted]) => ({
      ...sent,
      headers: { ...sent.headers, ...headers },
      query:
        hasPrefix && isPermitted
          ? [...sent.query.filter(([name]) => name !== 'prefix'), ['prefix', 'user:'] as const]
          : sent.query,
    }));
    const isAnswered = (): boolean => answered.has(nameOf(each)) || !PERMITTED.includes(nameOf(each));
    await assertUntil(
      each,
      isAnswered,
      fc.asyncProperty(requests, async (request) => {
        const { status, text } = await send(request);
        expectNoFailure(request, status, text);
        expect(text).not.toContain(marker);
        if (status < 400) answered.set(request.operation, (answered.get(request.operation) ?? 0) + 1);
      }),
    );
  }
  expect(secrets.map((key) => store.copies(key).events)).toEqual(before);
  for (const key of secrets) expect(store.register(key).get()).toBe(marker);
  for (const key of secrets) expect((await store.agreed(key).get()).value).toBe(marker);
  // What it may ask was asked, and what it may not was not answered.
  for (const name of PERMITTED) expect([...answered.keys()]).toContain(name);
  for (const name of ['GET /v1/tokens', 'POST /v1/tokens', 'GET /v1/clock', 'POST /v1/leave']) {
    expect([...answered.keys()]).not.toContain(name);
  }
});

/** They need what chance does not find: the id of another member, an invitation, a ticket, a token; and nobody is to leave. */
const NEVER_ANSWERED = new Set([
  // Only a member knows a session's id: test/full/runtime/feed/http.test.ts.
  'POST /v1/feed-sessions/{session}/next',
  'POST /v1/feed-sessions/{session}/ack',
  'POST /v1/feed-sessions/{session}/renew',
  'DELETE /v1/feed-sessions/{session}',

  'DELETE /v1/members/{node}',
  'POST /v1/leave',
  'DELETE /v1/tokens/{id}',
  'POST /v1/invitations/redeem',
  'POST /v1/invitations/revoke',
  'POST /v1/sign-in',
  'POST /v1/call',
  'POST /v1/compare',
  'POST /v1/spaces/{name}/compare',
  'GET /v1/backup-download',
  'POST /v1/token-exchange',
  'POST /v1/agreement/init',
  'PUT /v1/agreement/voters',
  'POST /v1/agreement/recover',
]);
