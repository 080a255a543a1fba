/** Turns the definition of a collection into its description (src/core/schema/description.ts), with the code of its fields. */
import { encodeValue } from '../../../../crdts/types/register.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type {
  FieldCode,
  FieldDescription,
  KnownCollection,
  Reading,
  ValueType,
} from '../../../core/schema/description.ts';
import type { Column } from '../schema/column.ts';
import { inForm, storedFor } from '../schema/conversion.ts';
import type { Definition } from '../schema/definition.ts';
import { isPlain, isSame } from '../schema/equality.ts';
import { inputFor } from '../writing/inputs.ts';
import { outputKindsOf } from '../schema/output-kinds.ts';
import { type Issue, isValid, readingOf, validate } from '../schema/validation.ts';
import type { Validator } from '../schema/validator.ts';
import { type Findings, SAFE_INTEGER, unknownType } from './findings.ts';
import { jsonSchemaAccepts } from './json-schema.ts';
import { type Valibot, valibotAccepts } from './valibot.ts';
import { type Zod, zodAccepts } from './zod.ts';

/** Where and how a collection applies. See `CollectionDescription`. */
export interface Usage {
  readonly spaces?: string | undefined;
  readonly isUnderAnyPrefix?: boolean | undefined;
  readonly isStrict?: boolean | undefined;
  readonly isClosed?: boolean | undefined;
  readonly hasRowRules?: boolean | undefined;
}

export function describeCollection(definition: Definition, usage: Usage = {}): KnownCollection {
  const { name, isOrdered, trash, uniqueGroups, documents, files } = definition;
  const columns = [...definition.columns.values()];
  return {
    description: {
      name,
      ...(usage.spaces !== undefined && { spaces: usage.spaces }),
      ...(usage.isUnderAnyPrefix && { isUnderAnyPrefix: true }),
      ...(usage.isStrict && { isStrict: true }),
      ...(usage.isClosed && { isClosed: true }),
      ...(isOrdered && { isOrdered }),
      ...(trash && { trash }),
      fields: columns.map((column) => describeField(definition, column)),
      uniques: uniqueGroups,
      documents,
      files,
    },
    code: new Map(columns.map((column) => [column.name, codeOf(column)])),
    hasRowRules: usage.hasRowRules,
  };
}

function describeField({ references }: Definition, column: Column): FieldDescription {
  const { name, storedName, type } = column;
  const reference = references.find((each) => each.column === column);
  const isAlwaysStored = column.conversion !== undefined && !isValid(inForm('stored', column), undefined);
  return {
    name,
    storedName,
    type,
    ...describeValues(column),
    ...(column.isClearable && { isClearable: true }),
    ...(type === 'register' && isAlwaysStored && { isAlwaysStored }),
    ...(type === 'register' && describeDefault(column)),
    ...(reference && { reference: { collection: reference.parent.name, onDelete: reference.onDelete } }),
  };
}

const WITHOUT_SLASH = [{ source: '^[^/]*$', flags: '' }];

function describeValues(column: Column): Pick<FieldDescription, 'accepts' | 'isPartial' | 'shows' | 'isConverted'> {
  const { type, schema, reference, conversion } = column;
  if (type === 'counter') return { accepts: [{ kind: 'number', ...SAFE_INTEGER }] };
  if (type === 'stock') return { accepts: [{ kind: 'number', ...SAFE_INTEGER, min: 0 }] };
  if (reference !== undefined) {
    const id = { kind: 'string', patterns: WITHOUT_SLASH } as const;
    return { accepts: isValid(column, undefined) ? [id, { kind: 'null' }] : [{ ...id, min: 1 }] };
  }
  const findings: Findings = { isPartial: false, isTransformed: false };
  const accepts = acceptedBy(conversion?.stored ?? schema, findings);
  if (conversion !== undefined)
    return { accepts, isPartial: true, shows: acceptedBy(conversion.shown, findings), isConverted: true };
  return {
    accepts,
    ...(findings.isPartial && { isPartial: true }),
    ...(findings.isTransformed && { shows: outputTypeOf(schema) }),
  };
}

function acceptedBy(schema: Validator, findings: Findings): ValueType {
  try {
    const { vendor } = schema['~standard'];
    // hearsay's own validators return what they accept.
    if (vendor === 'hearsay') return outputTypeOf(schema);
    if (vendor === 'valibot') return valibotAccepts(schema as unknown as Valibot, findings);
    return '_zod' in schema ? zodAccepts(schema as unknown as Zod, findings) : jsonSchemaAccepts(schema, findings);
  } catch {
    // The library cannot describe this validator.
    return unknownType(findings);
  }
}

function outputTypeOf(schema: Validator): ValueType {
  const kinds = outputKindsOf(schema);
  // The kind `object` includes bytes there.
  return kinds.has('object') ? 'any' : Array.from(kinds, (kind) => ({ kind }));
}

function describeDefault(column: Column): Pick<FieldDescription, 'isRequired' | 'defaultValue' | 'hasVaryingDefault'> {
  const reading = readingOf(column, undefined);
  if (reading === undefined) return { isRequired: true };
  const { output } = reading;
  if (output === undefined) return {};
  const isConstant = isStorable(output) && !mayBeNow(output) && isSame(output, readingOf(column, undefined)?.output);
  return isConstant ? { defaultValue: output } : { hasVaryingDefault: true };
}

function isStorable(value: unknown): value is Value {
  try {
    return encodeValue(value as Value).length > 0;
  } catch {
    return false;
  }
}

/** A default such as "in a week" is within this of the current time. */
const NEAR_MS = 400 * 86_400_000;

/** A clock can return the same time twice, so equal results do not prove that a default is constant. */
function mayBeNow(value: unknown): boolean {
  const isNear = (ms: number): boolean => Math.abs(ms - Date.now()) < NEAR_MS;
  if (value instanceof Date) return isNear(value.getTime());
  if (typeof value === 'number') return isNear(value) || isNear(value * 1_000);
  if (typeof value === 'string') return isNear(Date.parse(value));
  return (Array.isArray(value) || isPlain(value)) && Object.values(value).some(mayBeNow);
}

function codeOf(column: Column): FieldCode {
  const toShown = (stored: unknown): Reading => read(column, stored);
  const storedDefault = (): Value | undefined => inputFor(column, undefined, undefined, []) as Value | undefined;
  return { toShown, storedDefault, toStored: column.conversion && ((shown) => convertBack(column, shown)) };
}

function read(column: Column, input: unknown): Reading {
  const issues: Issue[] = [];
  const value = validate(column, input, issues);
  return issues.length === 0 ? { value } : { issue: textOf(column, issues) };
}

/** The caller names the field, so this keeps only the path within the value. */
const textOf = ({ name }: Column, issues: readonly Issue[]): string =>
  issues
    .map(({ field, message }) => (field === name ? message : `${field.slice(name.length + 1)}: ${message}`))
    .join(', ');

function convertBack(column: Column, given: unknown): Reading {
  const shown = read(inForm('shown', column), given);
  if (shown.issue !== undefined) return shown;
  const issues: Issue[] = [];
  const stored = storedFor(column, shown.value, issues);
  if (issues.length > 0) return { issue: textOf(column, issues) };
  return { value: stored === undefined && column.isClearable ? null : stored };
}
