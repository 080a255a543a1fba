/** A member asks a peer for the membership table as soon as they connect. roster.ts explains why it needs the table. */
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { NODES, REMOVALS } from '../../cluster/node-record.ts';
import { bytesOf } from '../../sync/answers.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { type Roster, TABLE_REQUEST } from './roster.ts';

/** Two separate ranges, because the records between them are unrelated and may be many. */
const TABLE: readonly Path[] = [REMOVALS, NODES];

interface Question {
  /** Ranges that are not answered yet. */
  left: number;
  /** The value of `Link.refused` when the request was sent. */
  readonly refused: number;
}

export class TableFetch {
  readonly #core: Core;
  readonly #roster: () => Roster;
  readonly #questions = new Map<Link, Question>();

  constructor(core: Core, roster: () => Roster) {
    this.#core = core;
    this.#roster = roster;
  }

  /** Fetches the table from a peer once clocks have been compared. */
  ready(link: Link, nowMs: number): void {
    const core = this.#core;
    // A space has a holder list instead.
    if (core.space) return;
    if (this.#roster().hasTable || link.info?.role !== 'member' || this.#questions.has(link)) return;
    this.#questions.set(link, { left: TABLE.length, refused: link.refused });
    for (const prefix of TABLE) {
      const advertised = link.takeUnadvertised(nowMs);
      const [start, end] = [bytesOf(prefix), bytesOf(endOfPrefix(prefix))];
      link.send({ type: 'fetch', told: advertised, request: TABLE_REQUEST, start, end }, core.batch());
    }
    core.count('members: table asked for');
  }

  /** Handles the answer for one range. */
  answered(link: Link): void {
    const question = this.#questions.get(link);
    if (question === undefined || --question.left > 0) return;
    // A refused record may belong to the table. In that case, wait for a round to deliver it.
    if (question.refused === link.refused) this.#roster().tableReceived(link);
  }

  closed(link: Link): void {
    this.#questions.delete(link);
  }
}
