/** For the node. A rule gives it the schema, which it needs to purge the trash. This one only checks the types of fields. */
import { schemaRule } from 'hearsay/collections';
import { notes } from './schema.ts';

export default schemaRule(notes);
