/** Describes only the references and the stored types of a collection. Unlike describe.ts, it needs no code for the libraries of validators. */
import type { CollectionDescription } from '../../../core/schema/description.ts';
import type { Definition } from '../schema/definition.ts';

export const outlineOf = ({
  name,
  trash,
  columns,
  references,
  documents,
  files,
}: Definition): CollectionDescription => ({
  name,
  ...(trash && { trash }),
  fields: Array.from(columns.values(), (column) => {
    const { parent, onDelete } = references.find((each) => each.column === column) ?? {};
    const reference = parent && onDelete && { reference: { collection: parent.name, onDelete } };
    return { name: column.name, storedName: column.storedName, type: column.type, accepts: 'any', ...reference };
  }),
  uniques: [],
  documents,
  files,
});
