/**
 * Applies a leaf's `upload` message on a member (upload.ts). The batches are taken one after the other, and each is
 * taken whole or not at all. To *take* a batch is to join its records, or to revert it if the write rules refuse it. If
 * the member cannot take a batch yet, it refuses the message, and the leaf sends the batch again.
 *
 * ⚑ upload-later: a batch is joined as if the leaf had not yet written its later events. Suppose that the leaf has
 * advertised the clock a1–a9, and that the first batch is a7–a8. If the member stored a9 as causal context of that
 * batch's records, it would take a9 for overwritten when it arrives, and drop it. So the batch's coverage ends at a8.
 *
 * ⚑ upload-order: the first batch that cannot be taken ends the message. The member also refuses the messages that the
 * leaf sent before it learned of that. Otherwise a task could be validated before the project that it belongs to.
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
  /**
   * Joins or reverts a batch. Returns false if it is postponed. `isOneOfMany` says that the message has other batches,
   * so the member may still refuse the message after it has taken this one.
   */
  readonly take: (batch: Batch, seen: Seen, isOneOfMany: boolean) => boolean;
  /** Adds the dots to the member's clock, as events that need no record. */
  readonly complete: (dots: Clock, isOneOfMany: boolean) => void;
}

/**
 * Returns false if the message is refused. The batches before the one that caused this stay applied. Throws `Malformed`
 * for an invalid message, and whatever the checks of `Trust` throw.
 */
export function receiveUpload(parts: UploadParts, message: Upload): boolean {
  const { core, link, trust, take, complete } = parts;
  const { engine } = core;
  const refuse = (what: string): false => {
    core.count(`refused: ${what}`);
    // A budget recovers with time, so `postponed` tells the leaf to keep retrying. A refused record may never become
    // valid, so the leaf gets no such message, and falls back to anti-entropy in the end (backoff.ts).
    return what !== 'record' && sendPostponed(core, link, new Clock());
  };
  // The leaf sent this message before it had seen the acknowledgement of the last refused one.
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
    // A message with just an empty split batch is a question: does another member have more events of this actor? The
    // leaf asks that at a gap in its history (upload.ts). The checks below are skipped, because the actor may be
    // unknown here.
    if (isSplit && batch.records.length === 0 && !isOneOfMany) return take(batch, seen, false);
    const records = batch.records.map((each) => (each.isPartial ? withChainContext(each) : each));
    later.remove(actor, 1, to);
    refuseUnless(new Set(records.map(({ path }) => path)).size === records.length, 'a repeated path');
    if (!trust.isWithinBudget(records)) return refuse('large record changed too often');
    if (!batch.records.every((each) => trust.mayKeep(each, heldCount, covered, shortened.get(each))))
      return refuse('record');
    // Each batch stores the dots that the leaf has and this member lacks as causal context. Any message may store one
    // such copy for free, so only the further batches are charged to the leaf's budget.
    if (index > 0 && link.rewrites?.chargeForCopy(seen.ahead.intervalCount) === false)
      return refuse('too many causal contexts');
    if (trust.recordsWithinBudget(records, seen.ahead).length < records.length)
      return sendPostponed(core, link, new Clock());
    const range = new Clock();
    range.add(actor, from, to);
    // A leaf may upload only its own events. An actor's event 1 writes the node record that makes the actor the leaf's
    // own. So a batch that starts there can be checked only after it is taken.
    if (from > 1 && link.rights?.ownOf(range).isEmpty) return false;
    checkNewRange(engine.clock, actor, from);
    if (!take({ ...batch, records }, seen, isOneOfMany)) return false;
    link.rights?.checkOwn(range);
    // Events that were overwritten within the batch are in none of its records, but the clock must have them too.
    if (!isSplit && !engine.clock.contains(range) && !link.held.overlaps(range)) complete(range, isOneOfMany);
    return true;
  });
}

/**
 * Tells a leaf that the batch with these events is postponed, and which members this one is waiting for. Both may be
 * empty. Always returns false, for the caller to pass on.
 */
export function sendPostponed(core: Core, link: Link, events: Clock, members: readonly string[] = []): false {
  const fields = { dots: encodeClock(events), members: writeIds(members, LINKED_MAX) };
  link.send({ type: 'postponed', ...fields }, core.batch());
  return false;
}
