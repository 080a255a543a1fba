/**
 * The routes about why things are as they are: `store.inspect()` over HTTP. Answers are its plain values, with users' values
 * in the tagged form of json.ts.
 */
import { kindOfName } from '../../../crdts/map-kinds.ts';
import type { Value } from '../../../crdts/value.ts';
import { toJson } from '../json.ts';
import { type AskedType, isInMap, storedType } from '../kinds.ts';
import { limitOf, PAGE_PARAMETERS } from '../listing.ts';
import type { Parameters, Query } from '../request.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, ID, integer, list, NUMBER, object, oneOf, orNull, type Schema, TEXT } from '../schema.ts';
import { TYPES, VALUE } from '../values.ts';
import { PLACE_PARAMETERS } from './keys.ts';

const NEXT: Schema = { ...orNull(TEXT), description: 'The `after` of the next page; null on the last one.' };
const TIME: Schema = { ...NUMBER, description: 'Wall time, milliseconds since 1970.' };
const ACTOR: Schema = { type: 'string', pattern: '^[0-9a-f]{16}$', description: '16 hexadecimal digits' };
const DOT: Schema = { ...TEXT, description: 'An event, `actor:n`.' };
const DIGEST: Schema = { type: 'string', pattern: '^[0-9a-f]{32}$' };
const SENTENCE: Schema = { ...TEXT, description: 'For people.' };

/** A record. Those of the store itself have no key, and say what they are about. */
const RECORD = {
  key: orNull(TEXT),
  'fields?': list(TEXT),
  type: oneOf(...TYPES.filter((type) => type !== 'map'), 'system'),
  'element?': VALUE,
  'about?': TEXT,
};

const NAMED_DOT = {
  dot: DOT,
  actor: ACTOR,
  n: COUNT,
  node: orNull(ID),
  name: orNull(TEXT),
  timeMs: TIME,
  'isAhead?': { ...BOOLEAN, description: "Its writer's clock was more than a minute ahead of this node's." },
};

const VALUE_OR_SIZE = {
  'value?': VALUE,
  'valueBytes?': { ...COUNT, description: 'In place of a value for which the answer has no room.' },
};

const KIND = oneOf('value', 'ghost', 'mark');
const MEMBERS: Schema = orNull(list(ID));

const EXPLANATION = object(
  {
    key: TEXT,
    items: list(
      object({
        ...RECORD,
        'partOf?': { ...oneOf('list', 'document'), description: 'Of a record that stores a part of one.' },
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
              object({ actor: ACTOR, node: orNull(ID), name: orNull(TEXT), added: COUNT, subtracted: COUNT }),
            ),
            'expiresMs?': TIME,
            outcome: oneOf('wins', 'loses', 'counts', 'expired', 'remembered'),
            why: SENTENCE,
            holders: MEMBERS,
            missing: MEMBERS,
            unknown: MEMBERS,
          }),
        ),
        residue: COUNT,
        replaced: list(
          object({
            dot: DOT,
            node: orNull(ID),
            name: orNull(TEXT),
            timeMs: TIME,
            ...VALUE_OR_SIZE,
            replacedBy: orNull(DOT),
            replacedByName: orNull(TEXT),
            atMs: TIME,
          }),
        ),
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
        waitsFor: orNull(list(object({ for: TEXT, node: orNull(ID), name: orNull(TEXT), why: SENTENCE }))),
        hasResidue: BOOLEAN,
      }),
    ),
    next: NEXT,
    count: COUNT,
    isMore: { ...BOOLEAN, description: 'There are more than were counted.' },
  },
  { title: 'Pending' },
);

const CLOCK_TOKEN: Schema = {
  ...TEXT,
  description: 'All that was seen, as text: for /v1/differences, and `since` of a watch.',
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
        events: COUNT,
        ranges: list(list(COUNT, { minItems: 2, maxItems: 2 })),
        isEnded: BOOLEAN,
      }),
    ),
    next: NEXT,
  },
  { title: 'Clock' },
);

const DIFFERENCES = object(
  {
    items: list(
      object({
        path: TEXT,
        ...RECORD,
        isDeleted: BOOLEAN,
        dots: list(object({ ...NAMED_DOT, kind: KIND, ...VALUE_OR_SIZE })),
      }),
    ),
    next: NEXT,
    events: COUNT,
    mayMissDeletes: BOOLEAN,
  },
  { title: 'Differences' },
);

const BUCKET: Schema = integer(0, 255);

const DIGESTS: Schema = {
  title: 'Digests',
  anyOf: [
    object(
      { buckets: list(DIGEST), before: TEXT, after: TEXT },
      { description: 'Without `buckets`: of each of the 256, and the hash of the clock before and after.' },
    ),
    object(
      { items: list(object({ path: TEXT, ...RECORD, digest: DIGEST, dots: COUNT })), next: NEXT, scanned: COUNT },
      { description: 'With `buckets`: a page of their records.' },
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
    summary: 'Why a key has its value: every concurrent event, who wrote it, which one wins and why',
    needs: 'read',
    query: { ...PLACE_PARAMETERS, ...PAGE_PARAMETERS },
    answer: json(EXPLANATION),
    codes: [...CURSOR_CODES, 'InvalidValue', 'PathTooLong'],
    handle: explain,
  },
  {
    method: 'GET',
    path: '/v1/pending',
    summary: 'What each delete and reset is still remembered for, and for whom',
    needs: 'admin',
    query: PAGE_PARAMETERS,
    answer: json(PENDING),
    codes: CURSOR_CODES,
    handle: async ({ store, query }) => answer(await store.inspect().pending(pageIn(query))),
  },
  {
    method: 'GET',
    path: '/v1/clock',
    summary: 'What this node has seen, by actor and node',
    needs: 'admin',
    query: PAGE_PARAMETERS,
    answer: json(CLOCK),
    codes: ['InvalidCursor'],
    handle: async ({ store, query }) => answer(await store.inspect().clock(pageIn(query))),
  },
  {
    method: 'POST',
    path: '/v1/differences',
    summary: 'What this node has seen, and a holder of the clock has not',
    needs: 'admin',
    body: object({ clock: CLOCK_TOKEN, ...PAGE_BODY }),
    answer: json(DIFFERENCES),
    codes: [...CURSOR_CODES, 'InvalidClock'],
    handle: async ({ store, body }) =>
      answer(await store.inspect().differences(body['clock'] as string, pageInBody(body))),
  },
  {
    method: 'POST',
    path: '/v1/digests',
    summary: 'Digests of the contents, by reading all of them: where clocks are equal and contents are not',
    needs: 'admin',
    body: object({ 'buckets?': list(BUCKET, { minItems: 1, maxItems: 256 }), ...PAGE_BODY }),
    answer: json(DIGESTS),
    codes: CURSOR_CODES,
    handle: digests,
  },
  {
    method: 'GET',
    path: '/v1/find',
    summary: 'Records with conflicts, large ones, or those that expire soon',
    needs: 'read',
    query: {
      what: { schema: oneOf('conflicts', 'large', 'expiring'), description: 'Default: conflicts.' },
      prefix: { schema: TEXT, description: 'With what the keys begin.' },
      bytes: { schema: COUNT, description: 'Of what is large: from how many bytes on; default 65,536.' },
      withinMs: { schema: COUNT, description: 'Of what expires: within how many milliseconds; default an hour.' },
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

/** Plain values, and users' values among them. */
const answer = (plain: object): Answer => ({ json: toJson(plain as Value) });

/** With `type=list` or `document`, the other records of the map are left out, so a page may be short or empty and still have a `next`. */
async function explain({ store, part, query }: Call): Promise<Answer> {
  const [fields, type] = [query.all('field'), query.text<AskedType>('type')];
  const page = await store.inspect().explain(part, { fields, type: type && storedType(type), ...pageIn(query) });
  const { items } = page as { readonly items: readonly { readonly fields?: readonly string[] }[] };
  const named = items.flatMap((item) => {
    const kinds = (item.fields ?? []).map(kindOfName);
    if (isInMap(type) && kinds[fields.length] !== type) return [];
    const partOf = kinds.findLast(isInMap);
    return [{ ...item, ...(partOf && { partOf }) }];
  });
  return answer({ ...page, items: named });
}
