/**
 * `hearsay/crdts`: the data model on its own. It has no dependencies, uses no network, disk or timers, and runs in any
 * JavaScript runtime. Start with `Replica`.
 *
 * record.ts defines the join that all types share.
 */
export { HearsayError } from './errors/error.ts';
export { type Actor, actorFrom } from './causality/dot.ts';
export type { Storable, Value } from './encoding/value.ts';
export type {
  BiasOption,
  CounterHandle,
  FlagHandle,
  Handles,
  List,
  ListItem,
  MapHandle,
  Place,
  RegisterHandle,
  ScanItem,
  ScanOptions,
  SetHandle,
  Thing,
  TtlOption,
} from './handles/handles.ts';
export type { StockHandle, TakeOptions } from './stocks/stock.ts';
export { Replica, type ReplicaOptions } from './replica.ts';
