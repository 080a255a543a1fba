/** Describes only what a purge needs of a collection. Unlike describe.ts, it needs no code for the libraries of validators. */
import type { CollectionDescription } from '../../../core/schema/description.ts';
import type { Definition } from '../schema/definition.ts';

export const outlineOf = ({ name, trash, references, documents, files }: Definition): CollectionDescription => ({
  name,
  ...(trash && { trash }),
  fields: references.map(({ column, parent, onDelete }) => ({
    name: column.name,
    storedName: column.storedName,
    type: 'register',
    accepts: 'any',
    reference: { collection: parent.name, onDelete },
  })),
  uniques: [],
  documents,
  files,
});
