/**
 * `hearsay placement`: each member's share of the slots, and the unfinished moves, grouped by member.
 *
 * OWNED counts the slots that should be on a member. READY, PENDING and DRAINING count its slots by its state as their
 * holder: it has the data, is still fetching it, or is handing it over (src/core/spaces/hand-over.ts). IN PLACE is the
 * part of the owned slots that is no longer moving in. STANDING is an `Eligibility` (src/core/spaces/summary.ts).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, SpacesSummary, Status } from '../../src/api/client/index.ts';
import { connect } from '../access/client.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { namerOf } from '../formats/format.ts';
import { note, oneLine, paint, print, printJson, table } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import type { NodeOptions } from '../access/source.ts';
import { counted, moveCountOf, spacesFacts, spacesProblemLines, unfinishedText } from '../formats/spaces-text.ts';

export interface PlacementOptions extends NodeOptions {
  readonly wait?: boolean;
  /** How long `--wait` waits, in ms. Default: no limit. */
  readonly timeout?: number;
}

export type StatusWithSpaces = Status & { readonly spaces: SpacesSummary };

export const POLL_MS = 250;

export async function placement({ json, wait, timeout, ...options }: PlacementOptions): Promise<void> {
  const client = connect(options);
  const status = await (wait ? settle(client, json, timeout) : statusWithSpaces(client));
  if (json) await printJson(await client.spaces.placement());
  else for (const line of placementLines(status)) await print(line);
  const unfinished = unfinishedText(status.spaces);
  if (!wait || unfinished === undefined) return;
  throw new Failure(EXIT.failed, 'Timeout', `Placement has not settled: ${unfinished}.`, {
    hint: 'Run the command again to keep waiting.',
  });
}

/** Throws `SpacesOff`. */
export async function statusWithSpaces(client: Client, signal?: AbortSignal): Promise<StatusWithSpaces> {
  const status = await client.status({ signal });
  if (status.spaces !== undefined) return { ...status, spaces: status.spaces };
  // This request is made for its error, which says why the node has no spaces. If it succeeds, spaces have been enabled
  // meanwhile, so the status is read again.
  await client.spaces.placement({ signal });
  return (await client.status({ signal })) as StatusWithSpaces;
}

/** Polls until placement has settled or the time is up, and returns the last status. */
async function settle(client: Client, isJson = false, timeoutMs = Number.POSITIVE_INFINITY): Promise<StatusWithSpaces> {
  const endMs = performance.now() + timeoutMs;
  using progress = new MoveProgress('placement', isJson);
  for (;;) {
    const status = await statusWithSpaces(client);
    if (unfinishedText(status.spaces) === undefined || performance.now() >= endMs) return status;
    progress.show(status);
    await sleep(POLL_MS);
  }
}

/** The interval at which problems are reported and, without a terminal, a line of progress is printed. */
const LINE_MS = 10_000;

/** Shows the progress of moves on standard error, and says why if they are stuck. */
export class MoveProgress implements Disposable {
  readonly #bar: Progress;
  readonly #label: string;
  readonly #isQuiet: boolean;
  #total = 0;
  #lineMs = performance.now();
  #reportedProblem = '';

  /** Pass `isQuiet` with `--json`, because standard error must then have only JSON. It omits the lines of text. */
  constructor(label: string, isQuiet = false) {
    this.#bar = new Progress(label, 'moves');
    this.#label = label;
    this.#isQuiet = isQuiet;
  }

  /**
   * `hearsay leave` passes `unsentCount`, the number of writes that the member must still hand over. The bar adds them
   * to the moving slots and the guest copies.
   */
  show(status: Status, unsentCount = 0): void {
    const { spaces } = status;
    const left = unsentCount + (spaces === undefined ? 0 : moveCountOf(spaces) + spaces.local.guests);
    const rest = unsentCount > 0 ? `${counted(unsentCount, 'write')} left to hand over` : 'finishing';
    this.#total = Math.max(this.#total, left);
    this.#bar.show(this.#total - left, this.#total);
    if (this.#isQuiet || performance.now() - this.#lineMs < LINE_MS) return;
    this.#lineMs = performance.now();
    if (process.stderr.isTTY !== true) note(`${this.#label}: ${(spaces && unfinishedText(spaces)) ?? rest}`);
    const [problem = ''] = spacesProblemLines(status);
    if (problem === this.#reportedProblem) return;
    this.#reportedProblem = problem;
    this.#bar.end();
    if (problem !== '') note(problem);
  }

  [Symbol.dispose](): void {
    this.#bar.end();
  }
}

export function placementLines(status: StatusWithSpaces): string[] {
  const { slots, moves } = status.spaces;
  const nameOf = namerOf(status.members);
  const byName = (a: { readonly node: string }, b: { readonly node: string }): number =>
    nameOf(a.node).localeCompare(nameOf(b.node));
  const isSpread = status.spaces.members.some(
    ({ zone, weight }) => typeof zone === 'string' && (zone !== '' || weight !== 1),
  );
  const memberRows = status.spaces.members.toSorted(byName).map((member) => {
    const { node, standing, isReachable, zone, weight, owned, ready, pending, draining } = member;
    const arriving = moves.find((group) => group.node === node && group.direction === 'in')?.slots ?? 0;
    return [
      nameOf(node),
      standing + (isReachable || standing === 'removed' ? '' : ', unreachable'),
      ...(isSpread ? [oneLine(zone ?? ''), String(weight)] : []),
      `${Math.round((100 * owned) / slots)} %`,
      ...[owned, ready, pending, draining].map(String),
      owned === 0 ? '' : `${Math.floor((100 * (owned - arriving)) / owned)} %`,
    ];
  });
  const moveRows = moves
    .toSorted(byName)
    .map((group) => [nameOf(group.node), MOVES[group.direction], String(group.slots), waitsText(group, nameOf)]);
  return [
    ...spacesProblemLines(status).map((text) => paint(`! ${text}`, 'red')),
    ...spacesFacts(status).map(([label, text]) => `${paint(label.padEnd(9), 'dim')} ${text}`),
    '',
    ...table(
      [
        'MEMBER',
        'STANDING',
        ...(isSpread ? ['ZONE', 'WEIGHT'] : []),
        'SHARE',
        'OWNED',
        'READY',
        'PENDING',
        'DRAINING',
        'IN PLACE',
      ],
      memberRows,
    ),
    ...(moves.length === 0 ? [] : ['', ...table(['MEMBER', 'MOVE', 'SLOTS', 'WAITS FOR'], moveRows)]),
  ];
}

const MOVES = { in: 'gains', out: 'gives up', removed: 'was removed', copies: 'changes copies' } as const;

/** Names unreachable members first, because a narrow terminal cuts off the rest. */
const waitsText = ({ waitsFor }: SpacesSummary['moves'][number], nameOf: (node: string) => string): string =>
  waitsFor
    .toSorted((a, b) => Number(a.isReachable) - Number(b.isReachable))
    .map(({ node, slots, isReachable }) => `${nameOf(node)} (${slots}${isReachable ? '' : ', unreachable'})`)
    .join(', ');
