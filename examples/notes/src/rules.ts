/** For the node. This rule only checks the types of fields. */
import { schemaRule } from 'hearsay/collections';
import { notes } from './schema.ts';

export default schemaRule(notes);
