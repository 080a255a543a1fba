/** `hearsay/mirror`: keeps a copy of the cluster's data in Postgres. See docs/backend/MIRROR.md. */
export type { ColumnType } from './cells.ts';
export { mirror } from './mirror.ts';
export type { MirrorOptions, MirrorSource } from './options.ts';
