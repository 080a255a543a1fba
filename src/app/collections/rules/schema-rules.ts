/**
 * The write rules of a whole schema (schema.ts). They are closed: each entry needs its rules, and a write that belongs
 * to no entry is refused. A batch is validated in three passes, so that a later one sees only what an earlier one allows:
 *
 *     1. each record    Is its key in the schema, and does it have the declared type?
 *     2. each value     `schemaRule` for the field of a row, or the function of the entry
 *     3. each row       `rowRules`, which also validate the row's documents and files
 *
 * Under a row, the removal of an undeclared key and the undo of that removal pass the first test. Another version of the
 * app may declare the key, and its delete of the row must not fail.
 *
 * Several schemas can share a member. Each space has the one with the longest matching prefix. A space that has none
 * takes no writes, because a misspelt prefix would otherwise turn all rules off without a sign.
 */
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import { nameAt, parsePath } from '../../../../crdts/encoding/path.ts';
import { MARKER_KEY_END } from '../../../../crdts/rows/seed-marker.ts';
import type { AppClaims } from '../../../core/cluster/grants.ts';
import { descriptionIn, type FileDescription } from '../../../core/protocol/files.ts';
import type { SpaceReader } from '../../../core/replica/rules/validation/reader.ts';
import {
  type AnyRule,
  type BatchRule,
  type Change,
  type ProposedBatch,
  type ProposedWrite,
  proposedWrites,
  type Question,
  type Rule,
  numberedRule,
} from '../../../core/replica/rules/validation/rule.ts';
import { writesIn } from '../../../core/replica/stock/stock-validation.ts';
import type { KnownCollection } from '../../../core/schema/description.ts';
import { type Definition, isDefinition } from '../schema/definition.ts';
import type { Fields } from '../schema/fields.ts';
import { keepIndexes } from '../indexes/member-indexes.ts';
import { describeCollection } from '../schema-description/describe.ts';
import type { DeleteRule } from './move-rules.ts';
import { isRemoval } from './proposed-row.ts';
import { type Changed, type RowRules, rowRules, type RowRulesOptions } from './row-rules.ts';
import { schemaRule, type SchemaRuleOptions } from './rule.ts';
import {
  type Area,
  contains,
  isRecord,
  isSchema,
  type RowKey,
  rowKeysOf,
  type Schema,
  type SchemaEntries,
} from '../schema/schema.ts';
import { invalidOption } from '../queries/sorting.ts';

/** A write to an entry that is no collection. */
export interface KeyRequest extends ProposedWrite {
  /** The user that the writer's token names, or null. */
  readonly user: string | null;
  /** The custom claims in the writer's token, or an empty object. */
  readonly claims: AppClaims;
  /** The space before the batch. `reader.after` includes the batch. */
  readonly reader: SpaceReader;
}

export interface FileRequest extends KeyRequest {
  /** The name, type and size of the new file. Undefined for a delete. */
  readonly newValue: FileDescription | undefined;
}

/** It answers like a `Rule`. */
export interface KeyRule<Request = KeyRequest> {
  (request: Request): boolean | string;
  /** Set it to true to get `isRestore`. */
  needsRestores?: boolean;
}

/** The functions of `rowRules`, with its options and those of `schemaRule`. */
export interface CollectionRules<F extends Fields> extends RowRules<F>, RowRulesOptions, SchemaRuleOptions {
  /** Also allows and validates `definition.under(prefix)`, for every prefix that ends with a slash. Default: false. */
  readonly isUnderAnyPrefix?: boolean | undefined;
}

export type RulesOf<E extends SchemaEntries> = {
  readonly [Name in keyof E]: E[Name] extends Definition<infer F>
    ? CollectionRules<F>
    : KeyRule<E[Name] extends { readonly files: string } ? FileRequest : KeyRequest>;
};

export interface RulesOptions {
  /** Leaves the spaces that have no schema to the member's other rules. Default: false, which refuses writes to them. */
  readonly allowsOtherSpaces?: boolean | undefined;
}

/**
 * Returns rules for the option `validate`. A collection takes the functions of `rowRules`, and any other entry one
 * function. Throws `InvalidOption` if an entry has no rules, or a name is not in the schema.
 *
 *     defineRules(team, {
 *       tasks: { insert: ({ user, after }) => after.author === user },
 *       members: {},
 *       note: ({ claims }) => claims.role === 'editor',
 *     });
 */
export function defineRules<E extends SchemaEntries>(
  schema: Schema<E>,
  rules: NoInfer<RulesOf<E>>,
  options: RulesOptions = {},
): BatchRule[] {
  if (!isSchema(schema) || !isRecord(rules))
    throw invalidOption('defineRules() takes a result of defineSchema() and an object with the rules of each entry.');
  if (!isRecord(options) || Object.keys(options).some((name) => name !== 'allowsOtherSpaces'))
    throw invalidOption('The only option of defineRules() is allowsOtherSpaces.');
  checkFlags('defineRules()', { ...options });
  const unknown = Object.keys(rules).find((name) => !Object.hasOwn(schema.entries, name));
  if (unknown !== undefined) throw invalidOption(`There are rules for ${unknown}, but the schema has no such entry.`);
  return [numberedRule(new SchemaChecker(schema, rules, options.allowsOtherSpaces ?? false))];
}

interface ValidatedCollection {
  readonly definition: Definition;
  readonly isUnderAnyPrefix: boolean;
  readonly isStrict: boolean | undefined;
  readonly values: Rule;
  readonly rows: BatchRule;
}

interface ValidatedKeys extends Area {
  readonly rule: KeyRule;
}

const NO_CLAIMS: AppClaims = Object.freeze({});

class SchemaChecker implements BatchRule, DeleteRule {
  readonly needsRestores: boolean;
  readonly definitions: readonly object[];
  readonly keepIndexes = keepIndexes;
  /** The checkers of other schemas read this. */
  readonly scope: { readonly spaces: string | undefined; readonly allowsOtherSpaces: boolean };
  readonly #collections: ValidatedCollection[] = [];
  readonly #keys: ValidatedKeys[] = [];

  constructor(schema: Schema, rules: Readonly<Record<string, unknown>>, allowsOtherSpaces: boolean) {
    const documents = Object.values(schema.entries).flatMap((entry) => (isDefinition(entry) ? entry.documents : []));
    for (const area of schema.areas) {
      const { name } = area;
      const [entry, given] = [schema.entries[name], Object.hasOwn(rules, name) ? rules[name] : undefined];
      if (isDefinition(entry)) this.#collections.push(validatedCollection(name, entry, given, documents));
      else if (typeof given === 'function') this.#keys.push({ ...area, rule: given as KeyRule });
      else
        throw invalidOption(`The entry ${name} needs a function as its rule. To refuse all writes, pass () => false.`);
    }
    const wrapped = [...this.#collections.map(({ rows }) => rows), ...this.#keys.map(({ rule }) => rule)];
    this.needsRestores = wrapped.some(({ needsRestores }) => needsRestores);
    this.definitions = this.#collections.flatMap(({ rows }) => rows.definitions ?? []);
    this.scope = { spaces: schema.spaces, allowsOtherSpaces };
  }

  describeCollections(): KnownCollection[] {
    return this.#collections.map(({ definition, isUnderAnyPrefix, isStrict }) =>
      describeCollection(definition, {
        spaces: this.scope.spaces,
        isUnderAnyPrefix,
        isStrict,
        isClosed: true,
        hasRowRules: true,
      }),
    );
  }

  *questionsAbout(batch: ProposedBatch): Generator<Question> {
    const { changes, space } = batch;
    const scopes = batch.rules.flatMap(scopeOf);
    const best = Math.max(...scopes.map(({ spaces }) => matchLength(spaces, space)));
    if (best < 0) {
      if (scopes.some(({ allowsOtherSpaces }) => allowsOtherSpaces)) return;
      const reason = `The app has no schema for ${space === undefined ? 'the default space' : 'this space'}.`;
      for (const { path } of changes) yield { path, ask: () => reason };
      return;
    }
    if (matchLength(this.scope.spaces, space) < best) return;
    for (const change of changes) yield { path: change.path, ask: () => this.#checkPlace(change, batch) };
    for (const [path, write] of writesIn(batch)) yield { path, ask: () => this.#checkValue(write, batch) };
    for (const { rows } of this.#collections) yield* rows.questionsAbout(batch);
  }

  refusesDelete(...[row, action, batch]: Parameters<DeleteRule['refusesDelete']>): boolean {
    const best = Math.max(0, ...batch.rules.flatMap(scopeOf).map(({ spaces }) => matchLength(spaces, batch.space)));
    if (matchLength(this.scope.spaces, batch.space) < best) return false;
    return this.#collections.some(({ rows }) => (rows as BatchRule & DeleteRule).refusesDelete(row, action, batch));
  }

  #checkPlace(change: Change, batch: ProposedBatch): true | string {
    const key = nameAt(change.path, 0);
    const kind = this.#keysAt(key)?.kind ?? this.#rowKeyAt(key)?.kind;
    if (kind === undefined) return `The schema has no entry for the key ${JSON.stringify(key)}.`;
    if (isRemoval(change) || change.undone !== undefined || (kind === 'undeclared' && this.#isSeedMarker(change)))
      return true;
    if (kind === 'undeclared' && batch.isRestored?.(change.path) !== true)
      return `The collection declares no document or files for the key ${JSON.stringify(key)}.`;
    if (kind === 'document' && !isOfDocument(change)) return `The key ${JSON.stringify(key)} takes only a document.`;
    if (kind === 'files' && !isOfFile(change, batch)) return `The key ${JSON.stringify(key)} takes only a file.`;
    return true;
  }

  #isSeedMarker({ path }: Change): boolean {
    const { key, fields, type } = parsePath(path);
    if (type !== 'register' || fields.length > 0 || !key.endsWith(MARKER_KEY_END)) return false;
    return this.#rowKeyAt(key.slice(0, -MARKER_KEY_END.length))?.kind === 'row';
  }

  #checkValue(write: ProposedWrite, { token, reader }: ProposedBatch): unknown {
    const rule = this.#keysAt(write.key)?.rule;
    // A copy would read `oldValue`, which throws for a corrupt value that this write replaces.
    if (rule !== undefined)
      return rule(Object.assign(write, { user: token?.user ?? null, claims: token?.claims ?? NO_CLAIMS, reader }));
    for (const { values } of this.#collections) {
      const answer = values(write);
      if (answer !== true) return answer;
    }
    return true;
  }

  #keysAt(key: string): ValidatedKeys | undefined {
    return this.#keys.find((area) => contains(area, key));
  }

  /** `tasks/7/comments/8` is undeclared for `tasks`, but may be a row of `comments` under a prefix. */
  #rowKeyAt(key: string): RowKey | undefined {
    const all = this.#collections.flatMap((each) => rowKeysOf(each.definition, key, each.isUnderAnyPrefix));
    return all.find(({ kind }) => kind !== 'undeclared') ?? all[0];
  }
}

function validatedCollection(
  name: string,
  definition: Definition,
  given: unknown,
  documents: readonly string[],
): ValidatedCollection {
  if (!isRecord(given))
    throw invalidOption(
      `The collection ${name} needs rules: { insert, update, delete }. To refuse all writes, pass {}.`,
    );
  const { isUnderAnyPrefix = false, isStrict, allowsInexactRestores, ...functions } = given as CollectionRules<Fields>;
  checkFlags(name, { isUnderAnyPrefix, isStrict, allowsInexactRestores });
  return {
    definition,
    isUnderAnyPrefix,
    isStrict,
    values: schemaRule(definition, { isUnderAnyPrefix, isStrict }),
    rows: rowRules(definition, withCheckedNames(definition, functions, documents), {
      isUnderAnyPrefix,
      allowsInexactRestores,
    }),
  };
}

/**
 * `!changed.includes('/bdy')` is always true, and would let everybody edit the body. Types cannot catch that, so the first
 * such call logs a warning. Plain `rowRules` allow undeclared keys, so any name may be right there.
 *
 * `documents` are those of the whole schema, because collections with different documents may share one rule.
 */
function withCheckedNames(
  definition: Definition,
  rules: RowRules<Fields>,
  documents: readonly string[],
): RowRules<Fields> {
  const { update } = rules;
  if (typeof update !== 'function') return rules;
  let hasWarned = false;
  function includes(this: Changed<Fields>, name: string, start?: number): boolean {
    const isChanged = Array.prototype.includes.call(this, name, start);
    if (!isChanged) hasWarned ||= warnOfDocumentName(definition, name, documents);
    return isChanged;
  }
  return {
    ...rules,
    update: (request) =>
      update({ ...request, changed: Object.defineProperty([...request.changed], 'includes', { value: includes }) }),
  };
}

/** A longer name may be that of a file, or of a row of another collection under this row. Returns whether it has warned. */
function warnOfDocumentName({ name, files }: Definition, changed: string, documents: readonly string[]): boolean {
  const [, document] = /^\/([^/]+)$/.exec(changed) ?? [];
  if (document === undefined || documents.includes(document)) return false;
  const advice = files.includes(document)
    ? `For its files, look for names that start with '${changed}/'.`
    : 'Correct the name, or add it to the option documents.';
  console.warn(`hearsay: a rule asks whether '${changed}' has changed, but ${name} has no such document. ${advice}`);
  return true;
}

function checkFlags(owner: string, flags: Readonly<Record<string, unknown>>): void {
  for (const [name, value] of Object.entries(flags))
    if (value !== undefined && typeof value !== 'boolean')
      throw invalidOption(`The option ${name} of ${owner} must be true or false.`);
}

/** The rule may come from another copy of the package. */
const scopeOf = (rule: AnyRule): SchemaChecker['scope'][] => ('scope' in rule ? [(rule as SchemaChecker).scope] : []);

/** Returns the collections that the rules validate in a space. */
export function validatedIn(rules: readonly AnyRule[], space: string | undefined): Definition[] {
  const best = Math.max(0, ...rules.flatMap(scopeOf).map(({ spaces }) => matchLength(spaces, space)));
  const applying = rules.filter((rule) => scopeOf(rule).every(({ spaces }) => matchLength(spaces, space) === best));
  return applying.flatMap((rule) => ('definitions' in rule && (rule.definitions as Definition[])) || []);
}

/** Returns -1 if the schema is not for this space. A schema for every space has the shortest match. */
function matchLength(spaces: string | undefined, space: string | undefined): number {
  if (spaces === undefined) return 0;
  return space?.startsWith(spaces) ? spaces.length + 1 : -1;
}

const isOfDocument = ({ path }: Change): boolean => documentsAt(path) !== null && parsePath(path).fields.length === 1;

const isOfFile = (change: Change, batch: ProposedBatch): boolean =>
  proposedWrites(change, batch).every(({ fields, newValue }) => fields.length === 0 && descriptionIn(newValue));
