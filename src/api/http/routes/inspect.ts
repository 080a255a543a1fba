/**
 * Diagnostic routes: `store.inspect()` over HTTP. Responses are its plain values, with user values in the tagged form
 * of json.ts.
 */
import { kindOfName } from '../../../../crdts/handles/map-kinds.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { toJson } from '../json.ts';
import { type AskedType, isInMap, storedType } from '../data/kinds.ts';
import { limitOf, PAGE_PARAMETERS } from '../data/listing.ts';
import type { Parameters, Query } from '../request.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import {
  BOOLEAN,
  COUNT,
  DEVICE_NAME,
  ID,
  integer,
  list,
  NUMBER,
  object,
  oneOf,
  orNull,
  type Schema,
  TEXT,
} from '../schema.ts';
import { TYPES, VALUE } from '../data/values.ts';
import { PLACE_PARAMETERS } from './keys.ts';

const NEXT: Schema = { ...orNull(TEXT), description: 'The `after` value for the next page, or null on the last page.' };
const TIME: Schema = { ...NUMBER, description: 'Wall-clock time in milliseconds since 1970.' };
const ACTOR: Schema = { type: 'string', pattern: '^[0-9a-f]{16}$', description: '16 hexadecimal digits' };
const DOT: Schema = { ...TEXT, description: 'The id of an event, as `actor:n`.' };
const DIGEST: Schema = { type: 'string', pattern: '^[0-9a-f]{32}$' };
const SENTENCE: Schema = { ...TEXT, description: 'A human-readable explanation.' };

/** Identifies a record. System records have no key and are described by `about`. */
const RECORD = {
  key: orNull(TEXT),
  'fields?': list(TEXT),
  type: oneOf(...TYPES.filter((type) => type !== 'map'), 'stock', 'system'),
  'element?': VALUE,
  'about?': TEXT,
};

const NAMED_DOT = {
  dot: DOT,
  actor: ACTOR,
  n: COUNT,
  node: orNull(ID),
  name: orNull(TEXT),
  'deviceName?': DEVICE_NAME,
  timeMs: TIME,
  'isAhead?': { ...BOOLEAN, description: "The writer's wall clock was more than a minute ahead of this node's." },
};

const VALUE_OR_SIZE = {
  'value?': VALUE,
  'valueBytes?': { ...COUNT, description: 'The size of a value that was too large to include.' },
};

const KIND = oneOf('value', 'ghost', 'mark');
const MEMBERS: Schema = orNull(list(ID));

const ACCOUNT = object(
  {
    holder: TEXT,
    name: orNull(TEXT),
    'deviceName?': DEVICE_NAME,
    added: NUMBER,
    taken: NUMBER,
    given: NUMBER,
    received: NUMBER,
    reclaimed: NUMBER,
    lost: { ...NUMBER, description: 'What was reclaimed from it.' },
    paid: { ...NUMBER, description: "What it has paid of other holders' overdrafts." },
    overdrawn: NUMBER,
    share: NUMBER,
    lastMs: orNull(TIME),
  },
  { title: 'StockAccount', description: 'The totals of one holder of a stock.' },
);

const EXPLANATION = object(
  {
    key: TEXT,
    items: list(
      object({
        ...RECORD,
        'partOf?': {
          ...oneOf('list', 'document', 'stock'),
          description: 'Present if the record is part of a list, a document or a stock.',
        },
        isPresent: BOOLEAN,
        'value?': VALUE,
        rule: SENTENCE,
        'expiresMs?': TIME,
        dots: list(
          object({
            ...NAMED_DOT,
            kind: KIND,
            ...VALUE_OR_SIZE,
            'added?': COUNT,
            'subtracted?': COUNT,
            'seen?': list(
              object({
                actor: ACTOR,
                node: orNull(ID),
                name: orNull(TEXT),
                'deviceName?': DEVICE_NAME,
                added: COUNT,
                subtracted: COUNT,
              }),
            ),
            'seenCount?': { ...COUNT, description: 'The number of chains, if `seen` lists only the first.' },
            'expiresMs?': TIME,
            outcome: oneOf('wins', 'loses', 'counts', 'expired', 'hidden', 'remembered'),
            why: SENTENCE,
            holders: MEMBERS,
            missing: MEMBERS,
            unknown: MEMBERS,
          }),
        ),
        'dotCount?': { ...COUNT, description: 'The number of dots, if `dots` lists only the first.' },
        residue: COUNT,
        replaced: list(
          object({
            dot: DOT,
            node: orNull(ID),
            name: orNull(TEXT),
            'deviceName?': DEVICE_NAME,
            timeMs: TIME,
            ...VALUE_OR_SIZE,
            replacedBy: orNull(DOT),
            replacedByName: orNull(TEXT),
            'replacedByDeviceName?': DEVICE_NAME,
            atMs: TIME,
          }),
        ),
        'accounts?': list(ACCOUNT),
      }),
    ),
    next: NEXT,
    journal: orNull(object({ sinceMs: TIME, entries: COUNT })),
  },
  { title: 'Explanation' },
);

const PENDING = object(
  {
    items: list(
      object({
        ...RECORD,
        ...NAMED_DOT,
        kind: oneOf('delete', 'reset'),
        waitsFor: orNull(
          list(object({ for: TEXT, node: orNull(ID), name: orNull(TEXT), 'deviceName?': DEVICE_NAME, why: SENTENCE })),
        ),
        hasResidue: BOOLEAN,
      }),
    ),
    next: NEXT,
    count: COUNT,
    isMore: { ...BOOLEAN, description: 'True if counting stopped early and there are more than `count`.' },
  },
  { title: 'Pending' },
);

const CLOCK_TOKEN: Schema = {
  ...TEXT,
  description: 'The clock (all events seen), encoded as text. Use it for /v1/differences or as `since` in a watch.',
};

const CLOCK = object(
  {
    clock: CLOCK_TOKEN,
    hash: TEXT,
    actors: COUNT,
    events: COUNT,
    residue: COUNT,
    items: list(
      object({
        actor: ACTOR,
        node: orNull(ID),
        name: orNull(TEXT),
        'deviceName?': DEVICE_NAME,
        events: COUNT,
        ranges: list(list(COUNT, { minItems: 2, maxItems: 2 })),
        isEnded: BOOLEAN,
      }),
    ),
    next: NEXT,
  },
  { title: 'Clock' },
);

const DIFFERING = {
  items: list(
    object({
      path: TEXT,
      ...RECORD,
      isDeleted: BOOLEAN,
      'total?': VALUE,
      dots: list(object({ ...NAMED_DOT, kind: KIND, ...VALUE_OR_SIZE })),
    }),
  ),
  next: NEXT,
  mayMissDeletes: BOOLEAN,
};

const DIFFERENCES = object({ ...DIFFERING, events: COUNT }, { title: 'Differences' });

const COMPARED_MEMBER = object({
  node: ID,
  name: orNull(TEXT),
  knowledge: {
    ...oneOf('own', 'live', 'stale', 'none'),
    description: "What this node knows of the member's clock. `stale` is the clock at the last contact.",
  },
  silenceS: { ...orNull(NUMBER), description: 'Seconds since its last sign of life.' },
});

const COMPARISON = object(
  {
    from: COMPARED_MEMBER,
    to: COMPARED_MEMBER,
    ...DIFFERING,
    events: { ...orNull(COUNT), description: 'Null if the clock of either member is unknown.' },
    eventsNotHere: { ...orNull(COUNT), description: 'How many of the events this node lacks too, and cannot list.' },
  },
  { title: 'Comparison' },
);

const BUCKET: Schema = integer(0, 255);

const DIGESTS: Schema = {
  title: 'Digests',
  anyOf: [
    object(
      { buckets: list(DIGEST), before: TEXT, after: TEXT },
      {
        description:
          'Without `buckets` in the request: the digests of all 256 buckets, and the clock hash before and after the scan.',
      },
    ),
    object(
      { items: list(object({ path: TEXT, ...RECORD, digest: DIGEST, dots: COUNT })), next: NEXT, scanned: COUNT },
      { description: 'With `buckets` in the request: a page of the records in those buckets.' },
    ),
  ],
};

const FOUND = object(
  {
    items: list(
      object({
        ...RECORD,
        bytes: COUNT,
        'values?': list(VALUE),
        'versions?': COUNT,
        'dots?': list(object({ ...NAMED_DOT, 'expiresMs?': TIME })),
        'expiresMs?': TIME,
        'isDamaged?': BOOLEAN,
      }),
    ),
    next: NEXT,
    scanned: COUNT,
  },
  { title: 'Found' },
);

const PAGE_BODY = {
  'after?': { ...TEXT, description: PAGE_PARAMETERS.after.description },
  'limit?': PAGE_PARAMETERS.limit.schema,
};

const CURSOR_CODES = ['InvalidCursor', 'RecordDamaged'];

export const INSPECT_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/explain/{key}',
    /**
     * It returns one item per record, with its location (`key`, `fields?`, `type`, `element?`) and state (`isPresent`,
     * `value?`, `expiresMs?`, `rule`). If the node keeps a journal (`hearsay start --journal 1000`), `replaced` lists
     * earlier values and `journal` says since when. `dots` lists the record's concurrent events, the deciding ones
     * first. It has at most 1,000, and fewer with over 100 members. If it leaves some out, `dotCount` is their total
     * number. `seen` and `seenCount` work alike, and `find` lists 1,000 `dots` too.
     *
     * - `dot`, `node`, `name`, `timeMs`: The event, its writer and its time.
     * - `isAhead`: The writer's wall clock was over a minute ahead of this node's.
     * - `kind`: `value`, `ghost` (a tombstone) or `mark` (a counter's reset tombstone).
     * - `value`: The value written.
     * - `added`, `subtracted`: One writer's totals for a counter.
     * - `seen`: What a reset removed.
     * - `outcome`, `why`: `wins`, `loses`, `counts`, `expired` or `remembered`, and the reason.
     * - `holders`, `missing`, `unknown`: Members that have the event, that report lacking it, and that this node has
     *   not met since it started.
     *
     * With a filter, a page may be empty and still have a `next`. Any page of an inspection route ends early if its
     * records are very large.
     */
    summary: 'Explain the value of a key: each concurrent event, its writer, and which one wins and why',
    needs: 'read',
    query: { ...PLACE_PARAMETERS, ...PAGE_PARAMETERS },
    answer: json(EXPLANATION),
    codes: [...CURSOR_CODES, 'InvalidValue', 'PathTooLong'],
    handle: explain,
  },
  {
    method: 'GET',
    path: '/v1/pending',
    /**
     * `waitsFor` lists what blocks pruning, each with `why` and `node`. If that list is empty, the tombstone is pruned
     * within a second.
     */
    summary: 'List the tombstones of deletes and resets, and what each is waiting for',
    needs: 'admin',
    query: PAGE_PARAMETERS,
    answer: json(PENDING),
    codes: CURSOR_CODES,
    handle: async ({ store, query }) => answer(await store.inspect().pending(pageIn(query))),
  },
  {
    method: 'GET',
    path: '/v1/clock',
    summary: 'Get the clock of this node, by actor and node',
    needs: 'admin',
    query: PAGE_PARAMETERS,
    answer: json(CLOCK),
    codes: ['InvalidCursor'],
    handle: async ({ store, query }) => answer(await store.inspect().clock(pageIn(query))),
  },
  {
    method: 'POST',
    path: '/v1/differences',
    /**
     * It takes time proportional to the difference, not to the store. Each item is a record with the `dots` that the
     * given clock lacks, and `isDeleted` if only tombstones remain. `mayMissDeletes` means that this node has pruned
     * deletes that the clock may lack. `hearsay diff` prints both directions. A counter's item has its `total`.
     */
    summary: 'List the changes that this node has seen and the given clock lacks',
    needs: 'admin',
    body: object({ clock: CLOCK_TOKEN, ...PAGE_BODY }),
    answer: json(DIFFERENCES),
    codes: [...CURSOR_CODES, 'InvalidClock'],
    handle: async ({ store, body }) =>
      answer(await store.inspect().differences(body['clock'] as string, pageInBody(body))),
  },
  {
    method: 'POST',
    path: '/v1/compare',
    /**
     * It uses the clocks that the two members reported, and contacts neither. The result is that of `differences`,
     * with `from`, `to` and `eventsNotHere`: how many of the `events` this node lacks too, and therefore cannot list.
     * For each member, `knowledge` is `own` (this node), `live` (connected), `stale` (as of the last contact, at least
     * `silenceS` seconds ago) or `none` (no contact since this node started; `events` is null).
     */
    summary: 'List the changes that one member has and another lacks, by the clocks that they reported to this node',
    needs: 'admin',
    body: object({ from: ID, to: ID, ...PAGE_BODY }),
    answer: json(COMPARISON),
    codes: [...CURSOR_CODES, 'MemberUnknown'],
    handle: async ({ store, body }) =>
      answer(await store.inspect().compare(body['from'] as string, body['to'] as string, pageInBody(body))),
  },
  {
    method: 'POST',
    path: '/v1/digests',
    /**
     * It reads the whole store. It returns one digest for each of 256 buckets or, given `buckets`, a page of their
     * records. A page may be empty and still have a `next`.
     */
    summary: 'Compute digests of all data, to compare nodes that have equal clocks but different contents',
    needs: 'admin',
    body: object({ 'buckets?': list(BUCKET, { minItems: 1, maxItems: 256 }), ...PAGE_BODY }),
    answer: json(DIGESTS),
    codes: CURSOR_CODES,
    handle: digests,
  },
  {
    method: 'GET',
    path: '/v1/find',
    /**
     * Each conflict has its `values` and their `dots`, winner first. Equal values count once. Internal fields and rows in the trash are left out. Each request scans a bounded number of records. A
     * page may be empty and still have a `next`.
     */
    summary: 'Find records that have conflicts, are large or expire soon',
    needs: 'read',
    query: {
      what: { schema: oneOf('conflicts', 'large', 'expiring'), description: 'What to look for. Default: conflicts.' },
      prefix: { schema: TEXT, description: 'Only keys that begin with this prefix.' },
      bytes: { schema: COUNT, description: 'For `large`: the minimum size in bytes. Default: 65,536.' },
      withinMs: { schema: COUNT, description: 'For `expiring`: the time window in milliseconds. Default: one hour.' },
      ...PAGE_PARAMETERS,
    } satisfies Parameters,
    answer: json(FOUND),
    codes: [...CURSOR_CODES, 'InvalidValue', 'PathTooLong'],
    handle: async ({ store, query, signal }) =>
      answer(
        await store.inspect().find({
          what: query.text<'conflicts'>('what') ?? 'conflicts',
          prefix: query.text('prefix'),
          bytes: query.number('bytes'),
          withinMs: query.number('withinMs'),
          signal: signal(),
          ...pageIn(query),
        }),
      ),
  },
];

async function digests({ store, body, signal }: Call): Promise<Answer> {
  const { buckets } = body as { readonly buckets?: readonly number[] };
  const inspector = store.inspect();
  if (buckets === undefined) return answer(await inspector.digests({ signal: signal() }));
  return answer(await inspector.recordDigests(buckets, { ...pageInBody(body), signal: signal() }));
}

interface PageAsked {
  readonly after: string | undefined;
  readonly limit: number;
}

const pageIn = (query: Query): PageAsked => ({ after: query.text('after'), limit: limitOf(query) });

const pageInBody = (body: Readonly<Record<string, unknown>>): PageAsked => ({
  after: body['after'] as string | undefined,
  limit: (body['limit'] as number | undefined) ?? PAGE_PARAMETERS.limit.schema.default,
});

/** Encodes a report, including any user values in it. */
const answer = (plain: object): Answer => ({ json: toJson(plain as Value) });

/** With `type=list`, `document` or `stock`, the other records of the map are left out, so a page may be short or empty and still have a `next`. */
async function explain({ store, part, query }: Call): Promise<Answer> {
  const [fields, type] = [query.all('field'), query.text<AskedType>('type')];
  const page = await store.inspect().explain(part, { fields, type: type && storedType(type), ...pageIn(query) });
  const { items } = page as {
    readonly items: readonly { readonly fields?: readonly string[]; readonly type: string }[];
  };
  const named = items.flatMap((item) => {
    const kinds = (item.fields ?? []).map(kindOfName);
    if (isInMap(type) && (kinds[fields.length] ?? item.type) !== type) return [];
    const partOf = kinds.findLast(isInMap);
    return [{ ...item, ...(partOf && { partOf }) }];
  });
  return answer({ ...page, items: named });
}
