/** Turns the schema of a collection into a write rule for members. */
import { type ProposedWrite, type Rule, numberedRule } from '../../../core/replica/rules/validation/rule.ts';
import { isPosition } from '../../../../crdts/lists/positions.ts';
import { EDITED, ID, ORDER, PURGED, TRASHED } from '../../../../crdts/rows/row-layout.ts';
import { type Definition, isDefinition } from '../schema/definition.ts';
import { describeCollection } from '../schema-description/describe.ts';
import { describe, type Issue, validate } from '../schema/validation.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';

export interface SchemaRuleOptions {
  /** Also checks the rows of `definition.under(prefix)`, for every prefix that ends with a slash. Default: true. */
  readonly isUnderAnyPrefix?: boolean | undefined;
  /**
   * Also refuses the fields that the schema lacks, and so the writes of every version of the app that has other fields.
   * Default: false.
   */
  readonly isStrict?: boolean | undefined;
}

/**
 * Returns a rule that refuses values that do not fit the schema. It allows deletes, and all writes to other keys. It
 * checks one field at a time, so it does not notice that a row lacks a required field.
 *
 * It allows fields that the schema lacks, which no row shows. An older device still writes a field that was removed, a
 * newer one writes an added field, and the undo of a delete restores both. A field is a name and a type, so a register
 * with the name of a counter or set is such a field too. The name of a stock takes no other type, because sales that
 * were counted there would bypass the stock.
 *
 *     await open({ dir, validate: [schemaRule(todos), ownerRule] });
 */
export function schemaRule(
  definition: Definition,
  { isUnderAnyPrefix = true, isStrict = false }: SchemaRuleOptions = {},
): Rule {
  if (!isDefinition(definition))
    throw new HearsayError('InvalidOption', 'schemaRule() takes the result of defineCollection().');
  const { name } = definition;
  const rule: Rule = (write) => {
    const slash = write.key.lastIndexOf('/');
    const collection = write.key.slice(0, Math.max(0, slash));
    if (collection !== name && !(isUnderAnyPrefix && collection.endsWith(`/${name}`))) return true;
    // A value that the schema has come to reject must not keep its row in the trash.
    if (write.isReturning) return true;
    if (write.newValue === undefined && write.type !== 'document' && !write.type.endsWith('wins')) return true;
    const issues = issuesOf(definition, write.key.slice(slash + 1), write, isStrict);
    return issues.length === 0 || `Invalid row for ${name}: ${describe(issues)}.`;
  };
  return numberedRule(
    Object.assign(rule, {
      describeCollections: () => [describeCollection(definition, { isUnderAnyPrefix, isStrict })],
    }),
  );
}

function issuesOf(
  { columns, trash }: Definition,
  id: string,
  { fields, type, element, newValue }: ProposedWrite,
  isStrict: boolean,
): Issue[] {
  const [field] = fields;
  if (field === undefined)
    return [{ field: 'row', message: `a row is a map, not a ${type}. Write its fields, or over HTTP use type=map` }];
  if (fields.length > 1) return [{ field, message: 'expected a field of a row' }];
  const unless = (isValid: boolean, message: string): Issue[] => (isValid ? [] : [{ field, message }]);
  if (field === ID) return unless(type === 'register' && newValue === id, 'expected the id of the row');
  if (field === EDITED) return unless(type === 'flag', 'expected a flag');
  if (field === ORDER) return unless(typeof newValue === 'string' && isPosition(newValue), 'expected a position');
  if (field === PURGED && trash !== undefined) return unless(type === 'flag', 'expected a flag');
  if (field === TRASHED)
    return unless(
      type === 'register' && (newValue === false || (trash !== undefined && Number.isFinite(newValue))),
      'expected a time or false',
    );
  const column = [...columns.values()].find((each) => each.storedName === field && each.type === type);
  if (column === undefined) {
    const isOfOtherVersion = !field.startsWith('~') && ['register', 'counter', 'stock', 'set'].includes(type);
    const expected = [...columns.values()].find((each) => each.storedName === field)?.type;
    if (expected === 'stock') return [{ field, message: `it is a stock, not a ${type}. Add to it or take from it` }];
    if (isOfOtherVersion && !isStrict) return [];
    const advice =
      expected === 'counter' || expected === 'set'
        ? `. It is a ${expected}: over HTTP, omit its type, or POST to the field with type=${expected}`
        : '';
    return [{ field, message: `no such field of type ${type}${advice}` }];
  }
  const issues: Issue[] = [];
  validate(column, type === 'set' ? element : newValue, issues);
  return issues;
}
