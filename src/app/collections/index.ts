/** `hearsay/collections`: typed rows with live queries. See docs/apps/COLLECTIONS.md. */
export type { PublishedCollection } from '../../api/types/api-schema.ts';
export type { MissingSpace } from '../live/space-state.ts';
export { queryAcross, type RowInSpace, type RowsAcross } from './queries/across.ts';
export { backfill, type BackfillOptions, type BackfillProgress, type Fills } from './writing/backfill.ts';
export type { RowChange } from './reading/changes.ts';
export { seed } from './seeds/seed.ts';
export { type Collection, collection } from './collection.ts';
export type { TrashOptions } from './schema/column.ts';
export type { Range } from './queries/conditions.ts';
export type { Conflicts } from './reading/conflicts.ts';
export { converted, type ConvertedOptions } from './schema/conversion.ts';
export { type DecodedRow, decodeRow } from './reading/decode-row.ts';
export { defineCollection, type Definition, type DefinitionOptions, type RowOf } from './schema/definition.ts';
export {
  type AsInput,
  asInput,
  clearable,
  counter,
  type Editable,
  field,
  type Fields,
  type Input,
  type Patch,
  ref,
  type ReferenceOptions,
  type Row,
  set,
  stock,
  storedAs,
  unique,
} from './schema/fields.ts';
export { anything, type Filter, has, isEmpty, type Match, not, oneOf, startsWith } from './queries/filter.ts';
export {
  childCount,
  children,
  type Include,
  type Including,
  type Inclusion,
  parent,
  type RowWith,
} from './queries/include.ts';
export type { PurgeOptions } from './writing/trash.ts';
export type { Placement } from './writing/order.ts';
export type { Page } from './queries/page-cursor.ts';
export type { Query } from './queries/query.ts';
export type { CountOptions, PageOptions, QueryOptions } from './queries/query-plan.ts';
export { type AgreementCall, allowAgreement } from './rules/agreement-rule.ts';
export { type ReadRows, readRows, type ReadRowsOptions, type RowFilter } from './rules/read-rows.ts';
export type { RemoteCollection } from './remote/remote-collection.ts';
export {
  type Changed,
  type RowDelete,
  type RowInsert,
  type RowRequest,
  type RowRestore,
  type RowRules,
  rowRules,
  type RowRulesOptions,
  type RowUpdate,
} from './rules/row-rules.ts';
export type { Problem, TrashedRow } from './reading/rows.ts';
export { unsentRows } from './reading/unsent-rows.ts';
export { schemaRule, type SchemaRuleOptions } from './rules/rule.ts';
export {
  defineSchema,
  type Schema,
  type SchemaEntries,
  type SchemaEntry,
  type SchemaOptions,
} from './schema/schema.ts';
export {
  checkSchema,
  type CheckSchemaOptions,
  type SchemaChange,
  type SchemaCheck,
} from './schema-description/check.ts';
export { pushSchema, type PushSchemaOptions, readSchema, type SchemaInput } from './schema-description/publish.ts';
export { formatSchema } from './schema-description/text.ts';
export {
  type CollectionRules,
  defineRules,
  type FileRequest,
  type KeyRequest,
  type KeyRule,
  type RulesOf,
  type RulesOptions,
} from './rules/schema-rules.ts';
export type { Duplicate } from './relations/unique.ts';
export type { Issue } from './schema/validation.ts';
