/**
 * Generates the OpenAPI 3.1 document from the route table: paths, parameters, bodies, responses and error codes.
 * Nothing is written twice, so the document cannot go out of date.
 */
import { STATUS_CODES } from 'node:http';
import { statusOfCode } from './problem.ts';
import type { Parameters } from './request.ts';
import type { AnswerShape, Route } from './route.ts';
import { object, type Schema, table, TEXT } from './schema.ts';

/** Increase it when the API gains a feature. The major version is the prefix of the routes. */
const VERSION = '1.4';

/** Descriptions of the path parameters. */
const PATH_PARAMETERS: Parameters = {
  key: {
    schema: { ...TEXT, minLength: 1 },
    description:
      'A key, which may contain slashes. A leading ~ is dropped, so `~.` is the key `.` and `~` is the empty key.',
  },
  name: {
    schema: { ...TEXT, minLength: 1 },
    description: 'The name of a space, as one segment: write / as %2F and % as %25.',
  },
  node: { schema: TEXT, description: 'A node id: 32 hexadecimal digits.' },
  session: { schema: TEXT, description: 'The id of a feed session: 64 hexadecimal digits.' },
  id: { schema: TEXT, description: 'A token id: 16 hexadecimal digits, or 24 for a user token.' },
};

/** Error codes that any request can return. */
export const COMMON_CODES = ['InvalidRequest', 'RequestTimeout', 'HeadersTooLarge', 'Internal'];
/** Error codes of routes that need authentication. */
export const ADMISSION_CODES = [
  'Closing',
  'ForeignHost',
  'ForeignPage',
  'NotPermitted',
  'Overloaded',
  'StorageClosed',
  'StorageCleared',
  'StorageFailed',
  'TokenExpired',
  'TokenRefused',
  'TokenRequired',
  'TokenRevoked',
];
/** Error codes of routes that take a body. */
export const BODY_CODES = ['BodyNotJson', 'BodyTooLarge', 'InvalidJson', 'InvalidValue'];

const PROBLEM = object(
  {
    title: TEXT,
    status: { type: 'integer' },
    code: { ...TEXT, description: 'A stable error code. See docs/reference/ERRORS.md.' },
    detail: { ...TEXT, description: 'A human-readable message. Its wording may change.' },
    'facts?': table({}),
  },
  { title: 'Problem', description: 'RFC 9457.' },
);

const RANGE_RESPONSES = {
  206: { description: 'The requested range.', content: { '*/*': { schema: {} } } },
  304: { description: 'The ETag in if-none-match is current.' },
};

type Node = Readonly<Record<string, unknown>>;

/** Returns all error codes of a route, sorted and without duplicates. */
export function codesOf({ needs, body, path, codes = [] }: Route): string[] {
  const all = [
    ...COMMON_CODES,
    ...codes,
    // A member that has not caught up with its cluster cannot give these answers yet.
    ...(codes.includes('SpacesOff') || codes.includes('MemberUnknown') ? ['NotReady'] : []),
    // Neither can a member take a write if it lacks the rules of its cluster.
    ...(needs === 'write' ? ['NotReady'] : []),
    ...(needs === 'nobody' ? [] : ADMISSION_CODES),
    ...(body === undefined ? [] : BODY_CODES),
    // A path with an empty parameter matches no route.
    ...(path.includes('{') ? ['RouteUnknown'] : []),
  ];
  return [...new Set(all)].toSorted();
}

export function documentOf(routes: readonly Route[]): object {
  const components = new Components();
  const paths: Record<string, Record<string, unknown>> = {};
  for (const route of routes) {
    const operations = (paths[route.path] ??= {});
    operations[route.method.toLowerCase()] = operationOf(route, components);
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'hearsay',
      version: VERSION,
      description: 'The HTTP API of a node of hearsay, a replicated key-value store. See docs/reference/HTTP.md.',
      license: { name: 'MIT', identifier: 'MIT' },
    },
    servers: [{ url: '/' }],
    paths,
    components: {
      schemas: components.schemas,
      securitySchemes: {
        bearer: {
          type: 'http',
          scheme: 'bearer',
          description: 'A token from `hearsay token create` or `issue`. Programs on the machine of the node need none.',
        },
      },
    },
  };
}

function operationOf(route: Route, components: Components): Node {
  const { method, path, summary, needs, query = {}, headers = {}, body, answer, rawMedia = [] } = route;
  const raw = Object.fromEntries(rawMedia.map((media) => [media, { schema: {} }]));
  const inPath = Object.fromEntries(
    Array.from(path.matchAll(/\{(\w+)\}/g), ([, part = '']) => [
      part,
      PATH_PARAMETERS[part] ?? { schema: TEXT, description: part },
    ]),
  );
  const parameters = [
    ...parametersOf('path', inPath, components),
    ...parametersOf('query', query, components),
    ...parametersOf('header', headers, components),
  ];
  return {
    operationId: operationId(method, path),
    summary,
    ...(needs === 'nobody'
      ? { security: [] }
      : {
          description: `Requires a token with ${needs} permission, unless the node has no cluster key.`,
          security: [{ bearer: [] }, {}],
        }),
    ...(parameters.length > 0 && { parameters }),
    ...(body && {
      requestBody: { required: true, content: { 'application/json': { schema: components.request(body) }, ...raw } },
    }),
    ...(route.hasUpload && { requestBody: { required: true, content: { '*/*': { schema: {} } } } }),
    responses: {
      200: successOf(answer, body ? {} : raw, components),
      ...('hasRanges' in answer && RANGE_RESPONSES),
      ...problemsOf(codesOf(route), components),
    },
  };
}

/**
 * `GET /v1/keys/{key}` is `getKeysKey`. These ids are public, because generated clients name their methods after them.
 */
function operationId(method: string, path: string): string {
  const words = path.replace(/^\/(v1\/)?/, '').split(/[^a-zA-Z]+/);
  return method.toLowerCase() + words.map((word) => word.charAt(0).toUpperCase() + word.slice(1)).join('');
}

function parametersOf(place: 'path' | 'query' | 'header', parameters: Parameters, components: Components): Node[] {
  return Object.entries(parameters).map(([name, { schema, description, isJson }]) => ({
    name,
    in: place,
    description,
    ...(place === 'path' && { required: true }),
    ...(isJson === true
      ? { content: { 'application/json': { schema: components.answer(schema) } } }
      : { schema: components.answer(schema) }),
  }));
}

function successOf(answer: AnswerShape, raw: Node, components: Components): Node {
  switch (answer.type) {
    case 'json':
      return {
        description: 'OK',
        ...(answer.headers && { headers: headersOf(answer.headers, components) }),
        content: { 'application/json': { schema: components.answer(answer.schema) }, ...raw },
      };
    case 'events': {
      const names = Object.keys(answer.events);
      const events = Object.entries(answer.events).map(([event, data]) => [event, components.answer(data)]);
      return {
        description: `Server-sent events: ${names.join(', ')}. Each event's data is JSON, with the schema given in x-events.`,
        content: { 'text/event-stream': { schema: TEXT, 'x-events': Object.fromEntries(events) as Node } },
      };
    }
    case 'bytes':
    case 'text':
      return {
        description: answer.description,
        content: Object.fromEntries(
          [answer.media, ...(answer.otherMedia ?? [])].map((media) => [
            media,
            { schema: answer.type === 'text' ? TEXT : {} },
          ]),
        ),
      };
  }
}

function headersOf(headers: Parameters, components: Components): Node {
  return Object.fromEntries(
    Object.entries(headers).map(([name, { schema, description }]) => [
      name,
      { description, schema: components.answer(schema) },
    ]),
  );
}

/** Returns one response per HTTP status, listing its error codes. */
function problemsOf(codes: readonly string[], components: Components): Node {
  const byStatus = new Map<number, string[]>();
  for (const code of codes) {
    const status = statusOfCode(code);
    byStatus.set(status, [...(byStatus.get(status) ?? []), code]);
  }
  const responses = [...byStatus].map(([status, those]) => {
    const schema = { allOf: [components.answer(PROBLEM), { properties: { code: { enum: those } } }] };
    const description = `${STATUS_CODES[status] ?? 'Error'}: ${those.join(', ')}`;
    return [status, { description, content: { 'application/problem+json': { schema } } }];
  });
  return Object.fromEntries(responses) as Node;
}

/** Converts schemas for the document. A schema with a title is defined once and referenced. */
class Components {
  readonly schemas: Record<string, unknown> = {};

  answer(schema: Schema): Node {
    return this.#of(schema, {});
  }

  /** Request schemas reject unknown fields. */
  request(schema: Schema): Node {
    return this.#of(schema, { additionalProperties: false });
  }

  #of(schema: Schema, forObjects: Node): Node {
    const { title } = schema;
    if (title === undefined) return this.#inline(schema, forObjects);
    this.schemas[title] ??= this.#inline(schema, forObjects);
    return { $ref: `#/components/schemas/${title}` };
  }

  #inline(schema: Schema, forObjects: Node): Node {
    const { items, properties, additionalProperties, anyOf, ...rest } = schema;
    const of = (each: Schema): Node => this.#of(each, forObjects);
    const inside = Object.entries(properties ?? {}).map(([name, each]) => [name, of(each)]);
    return {
      ...rest,
      ...(items && { items: of(items) }),
      ...(properties && { properties: Object.fromEntries(inside) as Node, ...forObjects }),
      ...(additionalProperties && { additionalProperties: of(additionalProperties) }),
      ...(anyOf && { anyOf: anyOf.map(of) }),
    };
  }
}
