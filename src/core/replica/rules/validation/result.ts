/** A leaf's batch as it has arrived, and what batch-validator.ts has decided about it. */
import type { Clock, DotSet } from '../../../../../crdts/causality/clock.ts';
import type { Edit } from '../../../../../crdts/engine/engine.ts';
import type { WideContext } from '../../../../../crdts/engine/wide-context.ts';
import type { SentRecord } from '../../../../../crdts/records/record.ts';
import type { Change, Refusal } from './rule.ts';

/** A record of a batch. The leaf's clock moves on, so what it covered on arrival is kept with it. */
export interface Arrival {
  readonly record: SentRecord;
  /** The dots that the leaf covered and this member lacked. */
  readonly ahead: Clock;
  /** The dots that the leaf covered and this member knew. */
  readonly covered: DotSet;
  /** Set if `ahead` is too wide to copy for each record of the message. */
  readonly wide?: WideContext | null;
}

export interface ValidationResult {
  /** Every record that arrived for the batch. */
  readonly all: readonly Arrival[];
  /** Those of `all` that change a record. */
  readonly batch: readonly Arrival[];
  /** Each affected record before and after the batch, as the rules see it. */
  readonly changed: readonly Change[];
  /** Null if the batch is allowed. */
  readonly refusal: Refusal | null;
  /** Edits to apply before an allowed batch is joined. They remove the expired values that it would bring back. */
  readonly revivals: readonly Edit[];
}
