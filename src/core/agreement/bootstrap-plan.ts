/**
 * Works out from the members' reports what an `init` or a recovery proposes, and who leads it. It changes nothing.
 *
 * terms.ts defines bootstraps, epochs, stamps and heads. The section "Bootstrap and recovery" of
 * docs/internals/AGREEMENT.md has the rules.
 */
import type { Proposal } from './election.ts';
import { Bootstraps, supersededIds } from './bootstraps.ts';
import type { Recovery, Report } from './messages.ts';
import { compareBallots, compareStamps, EPOCH_MAX, EPOCH_REVISIONS, NO_STAMP } from './terms.ts';
import type { Bootstrap, Head, VoterName, VoterSet } from './terms.ts';

export interface Init {
  readonly type: 'init';
  readonly members: readonly string[];
  readonly voters: readonly string[] | null;
  readonly trustDisks: boolean;
}

export type Plan =
  | { readonly type: 'refuse'; readonly message: string }
  /** Another member has the newest table. */
  | { readonly type: 'delegate'; readonly report: Report; readonly from: string | null }
  | { readonly type: 'propose'; readonly proposal: Proposal };

interface TableSource {
  readonly report: Report;
  readonly source: 'table' | 'view';
  readonly head: Head;
}

const VOTERS_DEFAULT = 3;

/** `reports` has one report of each member, and this member's is the first. `id` is the new bootstrap's. */
export function planBootstrap(command: Init | Recovery, reports: readonly Report[], id: string): Plan {
  if (new Set(reports.map(({ voter }) => voter.id)).size < reports.length) {
    return { type: 'refuse', message: 'Two of the members run from copies of one directory. Stop one of them.' };
  }
  const copies = reports.flatMap((report) =>
    (['table', 'view'] as const).flatMap((source): TableSource[] =>
      report[source] ? [{ report, source, head: report[source] }] : [],
    ),
  );
  const decided = new Bootstraps();
  for (const bootstrap of reports.flatMap(({ bootstraps }) => bootstraps)) decided.learn(bootstrap);
  const earlier = [...decided.known, ...copies.map(({ head }) => head.bootstrap)];
  const above = command.type === 'recover' ? command.above : null;
  const epoch = Math.max(
    above === null ? 0 : Math.floor(above / EPOCH_REVISIONS) + 1,
    ...earlier.map((bootstrap) => bootstrap.epoch + 1),
    ...reports.map(({ promised }) => promised.epoch),
  );
  if (epoch > EPOCH_MAX) return { type: 'refuse', message: `Tokens cannot exceed ${EPOCH_MAX * EPOCH_REVISIONS}.` };
  const bootstrap = { id, epoch, supersedes: supersededIds(earlier) };
  if (command.type === 'recover') return planRecovery(command, reports, copies, decided.known, bootstrap);
  if (earlier.length > 0) {
    const message = 'Agreement is already initialized. If it has lost its majority, run `hearsay agreement recover`.';
    return { type: 'refuse', message };
  }
  const sets = setsOf(reports, command.voters, []);
  const origin = { source: 'nothing', abandons: [] } as const;
  return { type: 'propose', proposal: { stamp: NO_STAMP, bootstrap, sets, trustDisks: command.trustDisks, origin } };
}

function planRecovery(
  command: Recovery,
  reports: readonly Report[],
  copies: readonly TableSource[],
  decided: readonly Bootstrap[],
  bootstrap: Bootstrap,
): Plan {
  if (bootstrap.supersedes.length === 0 && command.above === null) {
    return { type: 'refuse', message: 'None of these members has a table or a view. Run `hearsay agreement init`.' };
  }
  const own = reports[0]!;
  const from = command.from ?? (own.view ?? own.table)?.bootstrap.id ?? null;
  const kept = decided.length > 1 ? decided.find((each) => from !== null && isOrSupersedes(each, from)) : decided[0];
  if (kept === undefined && decided.length > 1) {
    const message =
      'There are several tables, and this member has none. Run the recovery on a member with the one to keep.';
    return { type: 'refuse', message };
  }
  const isKept = ({ head }: TableSource): boolean =>
    kept === undefined || isOrSupersedes(kept, head.bootstrap.id) || head.bootstrap.supersedes.includes(kept.id);
  // The sort is stable, so among equals this member comes first, and a table before a view.
  const newest = copies.filter(isKept).toSorted(byNewest)[0];
  if (newest !== undefined && newest.report !== own) return { type: 'delegate', report: newest.report, from };
  const abandons = [
    ...new Set(copies.filter((copy) => copy.source === 'table' && !isKept(copy)).map(({ head }) => head.bootstrap.id)),
  ];
  const { stamp = NO_STAMP, trustDisks = false, sets: former = [] } = newest?.head ?? {};
  const sets = setsOf(reports, command.voters, former.at(-1)?.voters ?? []);
  return {
    type: 'propose',
    proposal: { stamp, bootstrap, sets, trustDisks, origin: { source: newest?.source ?? 'nothing', abandons } },
  };
}

const isOrSupersedes = ({ id, supersedes }: Bootstrap, other: string): boolean =>
  id === other || supersedes.includes(other);

/** A leader that is still running has the newest table of its ballot, whatever it reported a moment ago. */
function byNewest(a: TableSource, b: TableSource): number {
  const leads = ({ report, source }: TableSource): number => Number(report.isLeader && source === 'table');
  return compareBallots(b.head.stamp, a.head.stamp) || leads(b) - leads(a) || compareStamps(b.head.stamp, a.head.stamp);
}

/** Without a choice, former voters come first, then this member, then the others in the order given. */
function setsOf(
  reports: readonly Report[],
  chosen: readonly string[] | null,
  former: readonly VoterName[],
): VoterSet[] {
  const all = reports.map(({ voter }) => voter);
  const wasVoter = ({ node }: VoterName): number => Number(former.some((voter) => voter.node === node));
  const voters =
    chosen === null
      ? all.toSorted((a, b) => wasVoter(b) - wasVoter(a)).slice(0, VOTERS_DEFAULT)
      : all.filter(({ node }) => chosen.includes(node));
  const everyone = { voters: all, isBootstrap: true };
  // ⚑ agreed-init
  return [everyone, { voters, isBootstrap: false }];
}
