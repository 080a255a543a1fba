/** The document at /v1/openapi.json matches the node's routes, parameters and responses. */
import { readFileSync } from 'node:fs';
import { Validator } from '@seriousme/openapi-schema-validator';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { codesOf } from '../../../../src/api/http/openapi.ts';
import { statusOfCode } from '../../../../src/api/http/problem.ts';
import { ROUTES } from '../../../../src/api/http/routes.ts';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { EventReader } from '../../../support/api/http-fake.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';
import { ownerHeaders } from '../../../support/api/owner.ts';

let ann: Store;
let bob: Store;
let cem: Store;
let document: Document;
let contract: Contract;

beforeAll(async () => {
  const key = generateKey();
  ann = await open({ storage: 'memory', name: 'ann', key, listen: { port: 0 } });
  const options = { storage: 'memory', key, listen: { port: 0 }, join: [ann.address as string] } as const;
  [bob, cem] = await Promise.all([open({ ...options, name: 'bob' }), open({ ...options, name: 'cem' })]);
  await Promise.all([bob.ready(), cem.ready()]);
  document = (await (await fetch(`${ann.address}/v1/openapi.json`)).json()) as Document;
  contract = new Contract(document);
});

afterAll(async () => {
  await Promise.all([ann, bob, cem].map((store) => store.close()));
});

test('the document is valid OpenAPI 3.1', async () => {
  expect(await new Validator().validate({ ...document })).toMatchObject({ valid: true });
  expect(document).toMatchObject({ openapi: '3.1.0' });
});

test('the document has exactly the routes and their parameters', () => {
  const told = contract.operations.map(({ method, path, parameters, requestBody }) => ({
    method,
    path,
    parameters: parameters.map((each) => `${each.in} ${each.name}`),
    hasBody: requestBody !== undefined,
  }));
  const routes = ROUTES.map(({ method, path, query = {}, headers = {}, body, hasUpload }) => ({
    method,
    path,
    parameters: [
      ...Array.from(path.matchAll(/\{(\w+)\}/g), ([, name]) => `path ${name}`),
      ...Object.keys(query).map((name) => `query ${name}`),
      ...Object.keys(headers).map((name) => `header ${name}`),
    ],
    hasBody: body !== undefined || hasUpload === true,
  }));
  expect(told.toSorted(byRoute)).toEqual(routes.toSorted(byRoute));
});

interface Named {
  readonly method: string;
  readonly path: string;
}

const byRoute = (a: Named, b: Named): number => (`${a.path} ${a.method}` < `${b.path} ${b.method}` ? -1 : 1);

test('each error code of a route has a status and an explanation', () => {
  const explained = readFileSync(new URL('../../../../docs/reference/ERRORS.md', import.meta.url), 'utf8');
  for (const route of ROUTES) {
    for (const code of codesOf(route)) {
      expect(explained, `${route.method} ${route.path}`).toContain(`\`${code}\``);
      if (code !== 'Internal') expect(statusOfCode(code), code).not.toBe(500);
    }
  }
});

/** Asked in this order, of the first of three members. */
const REQUESTS: readonly (readonly [request: string, status: number, body?: object])[] = [
  ['GET /healthz', 200],
  ['GET /v1/recovery', 200],
  ['PUT /v1/recovery', 400, { users: [''] }],
  ['PUT /v1/recovery', 200, { durationMs: 60_000, users: ['ann'] }],
  ['DELETE /v1/recovery', 200],
  ['POST /v1/recovery/decline', 200],
  ['POST /v1/recovery/resume', 400, { user: '' }],
  ['POST /v1/recovery/resume', 200, { user: 'ann' }],
  ['GET /readyz', 200],
  ['GET /v1/openapi.json', 200],
  ['GET /v1/status', 200],
  ['GET /v1/members', 200],
  ['GET /v1/topology', 200],
  ['GET /v1/doctor', 200],
  ['GET /v1/leaves', 200],
  ['POST /v1/backup-tickets', 200, {}],
  ['GET /v1/backup-download?ticket=a', 401],
  ['GET /v1/usage', 200],
  ['PUT /v1/keys/whole?type=map&merge', 200, { value: { a: 1 }, ttlMs: 60_000 }],
  ['GET /v1/keys/whole?field=a', 200],
  ['PUT /v1/keys/a', 200, { value: { nested: [1, null, 'x'] } }],
  ['PUT /v1/keys/a?type=flag&w=all', 200, { value: true, ttlMs: 60_000 }],
  ['PUT /v1/keys/a?type=flag&w=9', 409, { value: true }],
  ['PUT /v1/keys/a', 400, { value: 1, ttlMs: -1 }],
  ['PUT /v1/keys/a', 400, { valeu: 1 }],
  ['PUT /v1/keys/a', 415],
  ['POST /v1/keys/a?type=counter&field=x&field=y', 200, { op: 'add', amount: 3 }],
  ['POST /v1/keys/a?type=counter', 400, { op: 'add', amount: 0.5 }],
  ['POST /v1/keys/a?type=set&field=tags', 200, { op: 'add', value: { $bigint: '12' } }],
  ['POST /v1/keys/a?type=set', 400, { op: 'jump' }],
  ['GET /v1/keys/a', 200],
  ['GET /v1/keys/a?type=register', 200],
  ['GET /v1/keys/a?type=counter&field=x&field=y&r=all', 200],
  ['GET /v1/keys/a?type=set&field=tags&element=12', 200],
  ['GET /v1/keys/a?type=set&field=tags&limit=1', 200],
  ['GET /v1/keys/a?type=map&values', 200],
  ['GET /v1/keys/a?type=set&element=nonsense', 400],
  ['GET /v1/keys/none', 404],
  ['GET /v1/keys/', 404],
  ['GET /v1/keys?prefix=a&limit=10&values=true&reverse', 200],
  ['GET /v1/keys?limit=0', 400],
  ['GET /v1/copies/a', 200],
  ['GET /v1/documents/a', 200],
  ['GET /v1/documents/a?field=x&r=all', 200],
  ['GET /v1/watch?since=nonsense', 400],
  ['GET /v1/keys?sizes', 200],
  ['DELETE /v1/keys/a?type=flag', 200],
  ['GET /v1/explain/a', 200],
  ['GET /v1/explain/a?type=counter&field=x&field=y', 200],
  ['GET /v1/explain/a?limit=1&after=nonsense', 400],
  ['GET /v1/explain/none', 200],
  ['GET /v1/pending?limit=1', 200],
  ['GET /v1/pending?after=nonsense', 400],
  ['GET /v1/clock?limit=1', 200],
  ['GET /v1/clock?after=0', 400],
  // The clock that has seen nothing.
  ['POST /v1/differences', 200, { clock: 'AQA' }],
  ['POST /v1/differences', 200, { clock: 'AQA', limit: 1 }],
  ['POST /v1/differences', 400, { clock: 'nonsense' }],
  ['POST /v1/differences', 400, {}],
  ['POST /v1/compare', 200, { from: 'BOB', to: 'BOB' }],
  ['POST /v1/compare', 404, { from: 'BOB', to: '0'.repeat(32) }],
  ['POST /v1/resolve/new?field=x', 200, { seen: [], value: 1 }],
  ['POST /v1/resolve/new?field=x', 409, { seen: [], value: 2 }],
  ['POST /v1/rows/t%2F1', 200, { op: 'insert', edits: [{ field: 'a', type: 'set', op: 'add', value: 1 }] }],
  ['POST /v1/rows/t%2F1', 409, { op: 'insert', edits: [] }],
  ['POST /v1/rows/t%2F2?w=all', 200, { op: 'update', edits: [] }],
  ['POST /v1/batch?w=all', 200, { operations: [{ key: 'batch', op: 'delete' }] }],
  ['POST /v1/batch', 409, { operations: [{ key: 't/1', type: 'row', op: 'insert', edits: [] }] }],
  ['POST /v1/keys/cup?type=stock', 200, { op: 'add', amount: 2 }],
  ['POST /v1/keys/cup?type=stock', 409, { op: 'take', amount: 3 }],
  ['GET /v1/explain/cup', 200],
  ['GET /v1/stocks', 200],
  ['GET /v1/stocks/cup', 200],
  ['GET /v1/stocks/none', 404],
  ['POST /v1/reclaim', 200, { holder: 'ab'.repeat(16), dryRun: true }],
  ['GET /v1/rows/t%2F1?field=a', 200],
  ['GET /v1/rows?prefix=t/&shallow', 200],
  ['POST /v1/rows', 200, { keys: ['t/1', 't/9'] }],
  ['POST /v1/index?prefix=t/', 200, { signature: '1,2', ranges: [], reverse: false, limit: 1 }],
  ['POST /v1/digests', 200, {}],
  ['POST /v1/digests', 200, { buckets: Array.from({ length: 256 }, (_, i) => i) }],
  ['POST /v1/digests', 400, { buckets: [256] }],
  ['GET /v1/find', 200],
  ['GET /v1/find?what=large&bytes=1&prefix=a&limit=2', 200],
  ['GET /v1/find?what=expiring&withinMs=120000', 200],
  ['GET /v1/find?what=nothing', 400],
  ['DELETE /v1/keys/a', 200],
  ['POST /v1/import', 200, { items: [{ key: 'b', fields: ['c'], type: 'set', element: 1 }] }],
  ['POST /v1/import', 400, { items: [{ key: 'b', type: 'map' }] }],
  ['POST /v1/import', 400, { items: [{ key: 'b', type: 'counter', value: 'x' }] }],
  ['GET /v1/backup?since=nonsense', 400],
  ['POST /v1/backup', 400, { since: 'nonsense' }],
  ['POST /v1/verify', 400, { repair: 'yes' }],
  ['POST /v1/tokens', 200, { name: 'phone', mode: 'read', prefixes: ['a'], expiresMs: 4e12 }],
  ['POST /v1/tokens', 400, { name: 'phone', mode: 'read', prefixes: [] }],
  ['GET /v1/tokens', 200],
  ['GET /v1/rights', 200],
  ['PUT /v1/schema', 200, { collections: [{ name: 'described', fields: [], uniques: [], documents: [], files: [] }] }],
  ['PUT /v1/schema', 400, { collections: [{}] }],
  ['GET /v1/schema', 200],
  ['DELETE /v1/schema', 200],
  ['DELETE /v1/tokens/0123456789abcdef', 200],
  ['DELETE /v1/tokens/none', 400],
  ['POST /v1/user-tokens', 200, { user: 'ann', write: ['a'], read: ['b'], ttlMs: 60_000, quotaBytes: 1 }],
  ['POST /v1/user-tokens', 400, { user: 'ann', spaces: [{ name: 'a', mode: 'read', keys: [] }] }],
  ['POST /v1/user-tokens/revoke', 200, { user: 'ann' }],
  ['POST /v1/user-tokens/revoke', 400, { user: '' }],
  ['DELETE /v1/members/none', 404],
  ['DELETE /v1/members/BOB', 409],
  ['DELETE /v1/members/BOB?force', 200],
  ['GET /v1/status', 200],
  ['POST /v1/leave', 400, { timeoutMs: 0 }],
  ['POST /v1/leave', 200, {}],
];

/** Answers of bytes. */
const STREAMS = [
  ['GET', '/v1/backup'],
  ['POST', '/v1/backup'],
  ['GET', '/v1/export'],
] as const;

describe('responses match the document', () => {
  test('for every request', async () => {
    const watch = new EventReader(
      { port: ann.port as number },
      '/v1/watch?since=start',
      await ownerHeaders(ann.address as string),
    );
    expect(await watch.status).toBe(200);
    const asked = new Set<string>();
    for (const [request, status, body] of REQUESTS) {
      const [method = '', path = ''] = request.replace('BOB', bob.status().node).split(' ');
      const operation = contract.operationOf(method, path);
      const response = await fetch(`${ann.address}${path}`, {
        method,
        ...(body && {
          body: JSON.stringify(body).replaceAll('BOB', bob.status().node),
          headers: { 'content-type': 'application/json' },
        }),
      });
      const answered = {
        status: response.status,
        type: response.headers.get('content-type') ?? '',
        json: (await response.json()) as unknown,
      };
      expect(contract.mismatchOf(operation, answered), request).toBeUndefined();
      expect(answered.status, `${request}: ${JSON.stringify(answered.json)}`).toBe(status);
      if (status === 200) asked.add(`${method} ${operation.path}`);
    }
    const events = [];
    for (let event = await watch.next(); event !== undefined; event = await watch.next()) events.push(event);
    const operation = contract.operationOf('GET', '/v1/watch');
    for (const { event = '', data } of events) {
      expect(contract.mismatchOfEvent(operation, event, data)).toBeUndefined();
    }
    expect(new Set(events.map(({ event }) => event))).toEqual(new Set(['listing-begins', 'listing-ends', 'change']));
    asked.add('GET /v1/watch');
    // A route that is not asked here is not checked: add a request above, or say where it is checked.
    const routes = contract.operations.map(({ method, path }) => `${method} ${path}`);
    expect(routes.filter((route) => !asked.has(route) && !CHECKED_ELSEWHERE.has(route))).toEqual([]);
  });

  test('for the maintenance streams: verify, backup and export', async () => {
    const json = { 'content-type': 'application/json' };
    const body = JSON.stringify({ repair: true });
    const events = await fetch(`${cem.address}/v1/verify`, { method: 'POST', headers: json, body });
    const verify = contract.operationOf('POST', '/v1/verify');
    expect(events.headers.get('content-type')).toContain('text/event-stream');
    const frames = (await events.text()).split('\n\n').filter((frame) => frame.includes('data: '));
    const told = frames.map((frame) => {
      const [, event = '', data = ''] = /event: (.*)\ndata: (.*)/.exec(frame) ?? [];
      expect(contract.mismatchOfEvent(verify, event, JSON.parse(data))).toBeUndefined();
      return event;
    });
    expect(told.at(-1)).toBe('report');
    for (const [method, path] of STREAMS) {
      const response = await fetch(`${cem.address}${path}`, {
        method,
        ...(method === 'POST' && { headers: json, body: '{}' }),
      });
      expect(response.status).toBe(200);
      const { content } = contract.operationOf(method, path).responses['200'] as { content: object };
      const others = path.startsWith('/v1/export') ? ['application/json', 'text/csv'] : [];
      expect(Object.keys(content)).toEqual([response.headers.get('content-type'), ...others]);
      expect(Buffer.from(await response.arrayBuffer()).toString('latin1')).toMatch(/end\n$|"end":\d+\}\n$/);
    }
  });

  test('the checks detect a mismatch', () => {
    const operation = contract.operationOf('GET', '/healthz');
    const type = 'application/json';
    expect(contract.mismatchOf(operation, { status: 200, type, json: { status: 'ok' } })).toBeUndefined();
    expect(contract.mismatchOf(operation, { status: 200, type, json: { status: 'bad' } })).toBeDefined();
    expect(contract.mismatchOf(operation, { status: 200, type, json: { status: 'ok', more: 1 } })).toBeDefined();
    expect(contract.mismatchOf(operation, { status: 404, type, json: { status: 'ok' } })).toBeDefined();
    const problem = { title: 'Conflict', status: 409, code: 'NotFound', detail: '' };
    const member = contract.operationOf('DELETE', '/v1/members/x');
    const problemType = 'application/problem+json';
    expect(contract.mismatchOf(member, { status: 409, type: problemType, json: problem })).toBeDefined();
  });
});

/** Routes whose answers another test file checks against the document. */
const CHECKED_ELSEWHERE = new Set<string>([
  'GET /metrics',
  'POST /v1/verify',
  // test/full/runtime/keys/rotation.test.ts
  'GET /v1/cluster-key',
  'POST /v1/cluster-key/rotate',
  'POST /v1/cluster-key/retire',
  'POST /v1/cluster-key/replace',
  'POST /v1/token-exchange',
  // test/full/e2e/cli/embedded.test.ts
  'POST /v1/cluster-key/reveal',
  // test/full/api/http/functions.test.ts
  'POST /v1/call',
  // test/full/api/http/invitations.test.ts
  'POST /v1/invitations',
  'POST /v1/invitations/redeem',
  'POST /v1/invitations/revoke',
  // test/full/e2e/cli/collection-files.test.ts
  'POST /v1/collection/import',
  // test/full/e2e/cli/import-other-tools.test.ts
  'POST /v1/import/known',
  // test/full/runtime/leaves/oidc.test.ts
  'POST /v1/sign-in',
  // test/full/api/http/operator.test.ts
  'GET /v1/backup-download',
  // test/full/runtime/backup/undelete.test.ts
  'GET /v1/backups',
  'POST /v1/backups',
  'GET /v1/backup-changes',
  'POST /v1/undelete',
  // test/full/api/http/agreed.test.ts
  ...ROUTES.filter(({ path }) => /^\/v1\/(agree|leases|queues)/.test(path)).map(
    (each) => `${each.method} ${each.path}`,
  ),
  // test/full/app/files/http.test.ts
  ...ROUTES.filter(({ path }) => path.startsWith('/v1/files')).map((each) => `${each.method} ${each.path}`),
  // test/full/runtime/feed/http.test.ts
  ...ROUTES.filter(({ path }) => path.startsWith('/v1/feed')).map((each) => `${each.method} ${each.path}`),
  // test/full/api/http/spaces.test.ts
  ...ROUTES.filter(({ path }) => /^\/v1\/(space|placement|reauthorize)/.test(path)).map(
    (each) => `${each.method} ${each.path}`,
  ),
  ...STREAMS.map((stream) => stream.join(' ')),
]);

test('in-process requests get the same responses', async () => {
  const { createApi, responseOf } = await import('../../../../src/api/http/api.ts');
  const store = await open({ storage: 'memory', name: 'cem' });
  const api = createApi(store);
  const ask = async (method: string, url: string, body?: object): Promise<[number, unknown]> => {
    const response = responseOf(await api.ask({ method, url, body }));
    return [response.status, await response.json()];
  };
  const key = { key: 'a', type: 'register' };
  expect(await ask('PUT', '/v1/keys/a', { value: 7 })).toMatchObject([200, key]);
  expect(await ask('GET', '/v1/keys/a?type=register')).toEqual([200, { ...key, value: 7 }]);
  expect(await ask('GET', '/v1/keys/b')).toMatchObject([404, { code: 'NotFound' }]);
  expect(await ask('PUT', '/v1/keys/a', { vale: 7 })).toMatchObject([400, { code: 'InvalidRequest' }]);
  expect(await ask('PUT', '/v1/keys/a')).toMatchObject([400, { code: 'InvalidRequest' }]);
  expect(await ask('GET', '/v1/nothing')).toMatchObject([404, { code: 'RouteUnknown' }]);
  const reader = responseOf(await api.ask({ url: '/v1/watch?since=start' })).body?.getReader();
  const first = await reader?.read();
  expect(Buffer.from(first?.value ?? []).toString()).toContain('event: listing-begins\n');
  await reader?.cancel();
  await api.close();
  await store.close();
  expect(await ask('GET', '/v1/keys/a')).toMatchObject([503, { code: 'Closing' }]);
});
