/** Describes a published collection for people, as `hearsay schema` prints it. */
import type { FieldDescription } from '../../../core/schema/description.ts';
import { nameOfType } from '../../../core/schema/value-types.ts';
import { toJson } from '../../../api/http/json.ts';
import type { PublishedCollection } from '../../../api/types/api-schema.ts';

/** Returns the result of `readSchema` as lines of text for people. */
export function formatSchema(collections: readonly PublishedCollection[]): string {
  const lines = collections.flatMap((collection) => {
    const parts = collectionParts(collection);
    const width = Math.max(...parts.map(([name]) => name.length));
    return [collectionTitle(collection), ...parts.map(([name, text]) => `  ${name.padEnd(width)}  ${text}`)];
  });
  return lines.join('\n');
}

/** For example `tasks (from rules, in the spaces team:…, ordered, trash for 30 days)`. */
function collectionTitle({ name, source, spaces, isUnderAnyPrefix, isOrdered, trash }: PublishedCollection): string {
  const notes = [
    source === 'rules' ? 'from rules' : 'pushed',
    spaces !== undefined && `in the spaces ${spaces}…`,
    isUnderAnyPrefix && 'under any prefix',
    isOrdered && 'ordered',
    trash && `trash for ${retentionText(trash.retentionMs)}`,
  ];
  return `${name} (${notes.filter(Boolean).join(', ')})`;
}

const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1_000],
] as const;

/** Uses the largest unit that is exact, as in `36 hours`. */
export function retentionText(retentionMs: number): string {
  const [unit, ms] = UNITS.find(([, each]) => retentionMs % each === 0) ?? ['millisecond', 1];
  return `${retentionMs / ms} ${unit}${retentionMs === ms ? '' : 's'}`;
}

/** Returns the name and a description of each field, unique group, document and folder. */
function collectionParts({ fields, uniques, documents, files }: PublishedCollection): (readonly [string, string])[] {
  const isUnique = ({ name }: FieldDescription): boolean =>
    uniques.some((group) => group.length === 1 && group[0] === name);
  return [
    ...fields.map((field) => [field.name, fieldText(field, isUnique(field))] as const),
    ...uniques.filter(({ length }) => length > 1).map((group) => [group.join(' + '), 'unique'] as const),
    ...documents.map((name) => [`/${name}`, 'document'] as const),
    ...files.map((name) => [`/${name}/`, 'files'] as const),
  ];
}

function fieldText(field: FieldDescription, isUnique: boolean): string {
  const { name, storedName, isRequired, defaultValue, hasVaryingDefault, shows, isConverted } = field;
  const notes = [
    typeText(field),
    isConverted && shows !== undefined && `shown as ${nameOfType(shows)}`,
    isRequired && 'required',
    isUnique && 'unique',
    defaultValue !== undefined && `default ${JSON.stringify(toJson(defaultValue))}`,
    hasVaryingDefault && 'computed default',
    storedName !== name && `stored as ${storedName}`,
  ];
  return notes.filter(Boolean).join('; ');
}

function typeText({ type, accepts, reference }: FieldDescription): string {
  if (reference !== undefined) return `an id of ${reference.collection}; ${reference.onDelete} on delete`;
  if (type === 'set') return `set, each ${nameOfType(accepts)}`;
  return type === 'register' ? nameOfType(accepts) : type;
}
