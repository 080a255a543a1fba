/**
 * Lists for the operator the devices that keep saved data which the cluster has lost (kept-data.ts).
 *
 * ⚑ lost-everywhere: a device is listed only once every other member has answered that it lacks those events too. So a member
 * that is merely behind never calls for the operator. The list is that of src/core/cluster/turned-away.ts.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type Attempt, editOfList, isListed } from '../../cluster/turned-away.ts';
import { encodeClock } from '../../sync/clocks/wire-clock.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { Inquiries } from '../rules/validation/inquiries.ts';
import type { Writing } from '../writing.ts';

/** A device is listed when it has named the same events for this long. One that can deliver them is faster. */
const STUCK_MS = 3_000;
/** Entries expire, so that of a device which stays connected is written again. */
const RENEWAL_MS = 86_400_000;

export interface KeptReportsParts {
  readonly core: Core;
  readonly now: () => Now;
  readonly inquiries: Inquiries;
  readonly writing: Pick<Writing, 'applyWhole'>;
}

export class KeptReports {
  readonly #parts: KeptReportsParts;
  /** The links whose entry in the list may have to change. */
  readonly #due = new Map<Link, { readonly atMs: number; readonly inquiry: number }>();

  constructor(parts: KeptReportsParts) {
    this.#parts = parts;
  }

  /** Call when a leaf's clock is known. A leaf that keeps nothing any more says nothing. */
  ready(link: Link): void {
    const { core } = this.#parts;
    // A dial to a named space removes the entry by itself (src/runtime/spaces/leaves/history-check.ts).
    if (!core.space && isListed(core.engine, this.#attemptOf(link))) this.#schedule(link);
  }

  /** The leaf keeps these events, and perhaps more. */
  keeping(link: Link, dots: Clock): void {
    if (link.keeps?.equals(dots)) return;
    link.keeps = dots.isEmpty ? null : dots;
    this.#schedule(link);
  }

  #schedule(link: Link): void {
    const { now, inquiries } = this.#parts;
    this.#due.set(link, { atMs: now().monoMs + STUCK_MS, inquiry: inquiries.begin() });
  }

  sweep({ monoMs }: Now): void {
    const { core, inquiries } = this.#parts;
    for (const [link, { atMs, inquiry }] of this.#due) {
      if (link.state !== 'closed' && monoMs < atMs) continue;
      const lacking = link.keeps?.minus(core.engine.clock);
      if (link.state !== 'closed') {
        if (lacking && (lacking.isEmpty || !inquiries.areLost(lacking, inquiry))) continue;
        this.#report(link, lacking !== undefined);
      }
      if (link.state !== 'closed' && lacking) this.#due.set(link, { atMs: monoMs + RENEWAL_MS, inquiry });
      else this.#due.delete(link);
    }
  }

  #report(link: Link, isKeeping: boolean): void {
    const { core, now, writing } = this.#parts;
    const attempt = this.#attemptOf(link);
    if (isKeeping)
      core.log('warn', 'a device has saved data that the cluster lacks; run "hearsay recovery status"', { ...attempt });
    if (link.keeps !== null && link.info?.keepsLost === true) {
      const { keeps, keepsOnlyHidden: isHidden } = link;
      link.send(
        { type: 'keeping', dots: encodeClock(keeps), isHidden, alsoHeld: encodeClock(new Clock()) },
        core.batch(),
      );
    }
    if (core.space) return core.space.deviceKeeps(attempt, isKeeping);
    const edit = editOfList(core.engine, attempt, isKeeping, now().wallMs);
    if (edit !== null) writing.applyWhole([edit]);
  }

  #attemptOf({ rights, info }: Link): Attempt {
    const node = info?.node ?? '';
    return { user: rights?.grant?.user ?? rights?.grant?.id ?? node, space: this.#parts.core.space?.name ?? '', node };
  }
}
