/**
 * Warns of a collection whose delete erases more than its row, although the app has not chosen that. Such a delete acts on one
 * device's view, so it and its undo can lose concurrent work. A trash cannot be the default, because members must know the schema.
 */
import type { Definition } from './definition.ts';

/** Returns one text for each collection that needs the option `trash`. */
export const erasingWarnings = (definitions: readonly Definition[]): string[] => [
  ...new Set(definitions.flatMap(({ withoutChoiceOfTrash: each }) => (each && warningOf(each)) ?? [])),
];

function warningOf({ name, referrers, documents, files, columns }: Definition): string | undefined {
  const children = referrers.filter(({ onDelete }) => onDelete === 'cascade').map(({ child }) => child.name);
  const erased = [
    ...(children.length > 0 ? [`children in ${[...new Set(children)].join(', ')}`] : []),
    ...(documents.length > 0 ? ['documents'] : []),
    ...(files.length > 0 ? ['files'] : []),
    ...([...columns.values()].some(({ type }) => type === 'stock') ? ['stock'] : []),
  ];
  if (erased.length === 0) return undefined;
  return (
    `A delete in ${name} also erases the row's ${erased.join(' and ')}, which can lose work that others did offline. ` +
    'Define the collection with trash: { retentionMs: 30 * 86_400_000 }, or with trash: false to keep erasing.'
  );
}

const printed = new Set<string>();

/** Prints each text once per process. */
export function printErasingWarnings(warnings: readonly string[]): void {
  for (const text of warnings.filter((each) => !printed.has(each))) {
    printed.add(text);
    console.warn(`hearsay: ${text}`);
  }
}
