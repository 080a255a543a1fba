/**
 * Applies an `upload` message on a member: one batch after the other, each whole or not at all.
 *
 * ⚑ upload-later: the leaf's clock has its later events too. They are no part of a batch's coverage, or the member would
 * take them for replaced when they arrive.
 * ⚑ upload-order: the first batch that cannot be taken ends the message. Messages that the leaf sent before it heard of
 * that are refused too.
 */
import { refuseUnless } from '../../../../crdts/encoding/bytes.ts';
import { isWellFormed } from '../../../../crdts/records/check.ts';
import { Clock, type DotSet } from '../../../../crdts/causality/clock.ts';
import { withChainContext } from '../../../../crdts/types/counter.ts';
import { writeIds } from '../../protocol/ids.ts';
import { LINKED_MAX, type Upload } from '../../protocol/messages.ts';
import type { Core } from '../core.ts';
import { checkNewRange } from '../clocks/leaf-clocks.ts';
import { type Link, readClock } from '../link.ts';
import type { Seen, Trust } from '../validation/trust.ts';
import { checkWeight } from '../validation/decoded-size.ts';
import { encodeClock } from '../clocks/wire-clock.ts';
import { type Batch, readBatches } from './format.ts';

export interface UploadParts {
  readonly core: Core;
  readonly link: Link;
  readonly trust: Trust;
  readonly hasRules: boolean;
  /** Joins or reverts a batch. Returns false if it is postponed. With `isOneOfMany`, a later one may be. */
  readonly take: (batch: Batch, seen: Seen, isOneOfMany: boolean) => boolean;
  /** Adds the dots to the local clock. */
  readonly complete: (dots: Clock, isOneOfMany: boolean) => void;
}

/** Returns false if the message is refused, in whole or from some batch on. Throws what `Trust` throws. */
export function receiveUpload(parts: UploadParts, message: Upload): boolean {
  const { core, link, trust, take, complete } = parts;
  const { engine } = core;
  const refuse = (what: string): false => {
    core.count(`refused: ${what}`);
    // A budget recovers, but a record may never be valid.
    return what !== 'record' && sendPostponed(core, link, new Clock());
  };
  if (message.acked < link.refused) return false;
  checkWeight(message.records, trust.causalContextBytesMax);
  const { batches, copiedBytes, shortened } = readBatches(message);
  if (copiedBytes > 0 && link.rewrites?.chargeForPayloads(copiedBytes) === false)
    return refuse('large record changed too often');
  const unsent = readClock(link, message.unsent);
  const later = unsent.clone();
  const { peer } = link;
  const covered: DotSet = { has: (actor, n) => !later.has(actor, n) && (peer.has(actor, n) || unsent.has(actor, n)) };
  const seen = { covered, later, ahead: peer.ahead.minus(unsent) };
  const all = batches.flatMap(({ records }) => records);
  if (!all.every(isWellFormed)) return refuse('record');
  if (!trust.isWithinBudget(all)) return refuse('large record changed too often');
  trust.checkRecords(all);
  const heldCount = parts.hasRules ? 0 : null;
  const isOneOfMany = batches.length > 1;
  return batches.every((batch, index) => {
    const { actor, from, to, isSplit } = batch;
    // This only asks whether another member has events of the actor, which may be unknown here (upload.ts).
    if (isSplit && batch.records.length === 0 && !isOneOfMany) return take(batch, seen, false);
    const records = batch.records.map((each) => (each.isPartial ? withChainContext(each) : each));
    later.remove(actor, 1, to);
    refuseUnless(new Set(records.map(({ path }) => path)).size === records.length, 'a repeated path');
    if (!trust.isWithinBudget(records)) return refuse('large record changed too often');
    if (!batch.records.every((each) => trust.mayKeep(each, heldCount, covered, shortened.get(each))))
      return refuse('record');
    // Each batch stores its own copy of what the leaf had seen. As in any message, one copy is free.
    if (index > 0 && link.rewrites?.chargeForCopy(seen.ahead.intervalCount) === false)
      return refuse('too many causal contexts');
    if (trust.recordsWithinBudget(records, seen.ahead).length < records.length)
      return sendPostponed(core, link, new Clock());
    const range = new Clock();
    range.add(actor, from, to);
    // The first event of an actor writes the node record that makes it the leaf's own.
    if (from > 1 && link.rights?.ownOf(range).isEmpty) return false;
    checkNewRange(engine.clock, actor, from);
    if (!take({ ...batch, records }, seen, isOneOfMany)) return false;
    link.rights?.checkOwn(range);
    // The other events of the batch were replaced within it.
    if (!isSplit && !engine.clock.contains(range)) complete(range, isOneOfMany);
    return true;
  });
}

/** Tells a leaf that the batch with these events has no validation result yet, and which members that waits for. */
export function sendPostponed(core: Core, link: Link, events: Clock, members: readonly string[] = []): false {
  const fields = { dots: encodeClock(events), members: writeIds(members, LINKED_MAX) };
  if (link.info?.keepsRefusals) link.send({ type: 'postponed', shard: core.engine.shard, ...fields }, core.batch());
  return false;
}
