/** The rules of spaces (docs/internals/RULES.md), each left out of the source. The named scenario has to notice. */
import type * as simulation from '../../../src/testing/spaces/simulate.ts';
import { bundleMutants, type Patch } from './bundled-mutants.ts';

export interface SpacesMutant {
  readonly rule: string;
  readonly profile: string;
  /** The failure that the scenario must report. */
  readonly code: string;
  readonly patches: readonly Patch[];
}

const mutant = (rule: string, profile: string, code: string, ...patches: Patch[]): SpacesMutant => ({
  rule,
  profile,
  code,
  patches,
});

export const SPACES_MUTANTS: readonly SpacesMutant[] = [
  mutant('same-list', 'outdated-writer', 'Stale', ['core/spaces/lists', '!isSameList(slot.list, list)', 'false']),
  mutant('same-list', 'outdated-writer', 'Stale', ['core/spaces/copies', 'copy.holdersChanged()', 'null']),
  mutant('fresh-channel', 'stalled-backup', 'Stale', ['core/spaces/copy', 'earlier.has(attached)', 'false']),
  mutant('list-durable', 'forgetful-witness', 'Stale', ['core/spaces/lists', 'context.isForced = true', 'null']),
  mutant('write-all-but', 'forgetful-witness', 'Stale', ['core/spaces/holder-list', 'this.listed.size - (n - w)', 'w']),
  mutant('write-serving', 'lone-founder', 'Stale', [
    'core/spaces/holder-list',
    'countIn(this.serving, acknowledged) > 0',
    'true',
  ]),
  mutant('read-serving', 'lagging-source', 'Stale', [
    'core/spaces/space-holders',
    'quorums.isRead(level, answered)',
    'countIn(listed, answered) >= Math.min(count, listed.size)',
  ]),
  mutant('catch-up', 'lagging-source', 'Stale', [
    'core/spaces/hand-over',
    "quorums.isRead('quorum', new Set([context.node, ...slot.fetched]))",
    'slot.fetched.size > 0',
  ]),
  mutant('drain-first', 'both-step-down', 'Stale', ['core/spaces/hand-over', "state === 'ready'", 'false']),
  mutant('joint-write', 'half-lowered', 'Stale', [
    'core/spaces/holder-list',
    'Math.max(...this.counts.map((count) => this.#writeCountFor(count, level)))',
    'Math.min(...this.counts.map((count) => this.#writeCountFor(count, level)))',
  ]),
  mutant('joint-read', 'lowered-alone', 'Stale', [
    'core/spaces/holder-list',
    'Math.max(...sizes)',
    'Math.min(...sizes)',
  ]),
  mutant('change-catch-up', 'lowered-alone', 'Stale', [
    'core/spaces/hand-over',
    'this.#hasCaughtUp(slot, quorums)',
    'true',
  ]),
  mutant('change-first', 'lagging-heir', 'Stale', ['core/spaces/holder-list', 'this.counts.length > 1', 'false']),
  mutant('raise-last', 'raised-without-one', 'Stuck', ['core/spaces/copy-counts', 'quorums.ready.has(node)', 'true']),
  mutant('removal-noted', 'dead-witness', 'Stale', [
    'core/spaces/holder-list',
    '!rest.every(({ noted }) => noted.includes(node))',
    'false',
  ]),
  mutant('slot-verified', 'rolled-back', 'Stale', ['core/spaces/copy', 'lists.isVerified(slot, caughtUp)', 'true']),
  mutant('slot-verified', 'rolled-back', 'Stale', ['core/spaces/lists', 'this.#parts.peers.isAway(node)', 'true']),
  mutant('erase-n', 'hints', 'Lost', ['core/spaces/holder-list', 'Math.min(required, possible)', '1']),
  mutant('erase-covered', 'hints', 'Lost', ['core/spaces/guests', 'running.isContainedBy(node)', 'true']),
  mutant('leave-spaces', 'early-leaver', 'Lost', [
    'core/spaces/spaces',
    'loaded.length === directory.size && loaded.every((copy) => this.#guests.isCovered(copy))',
    'true',
  ]),
  mutant(
    'copy-actor',
    'hints',
    'DotReused',
    [
      'core/spaces/copies',
      'this.#parts.directory.erase(row)',
      '(this.#parts.directory.erase(row), (this.#parts.erased = row.actor))',
    ],
    [
      'core/spaces/copy',
      "row?.run === parts.run && row.actor !== '' ? row.actor : null",
      'row?.actor || parts.erased || null',
    ],
    ['core/spaces/space-identity', 'this.nodeOf(actor) === this.node', 'true'],
  ),
  mutant('reload-durable', 'early-reload', 'Lost', ['core/spaces/space-upkeep', 'parts.touched()', 'null']),
  mutant('stable-listed', 'draining-alone', 'Session', [
    'core/spaces/space-holders',
    'this.#quorums?.listed',
    'this.#quorums?.ready',
  ]),
  mutant('tombstone-round', 'slow-guest', 'Back', ['core/spaces/space-holders', 'sender.hasRound', 'false']),
  mutant('guest-round', 'reading-guest', 'Back', [
    'core/sync/sender',
    'core.space?.postponesRound(this.#link.info?.node)',
    'false',
  ]),
  mutant('late-record', 'late-record', 'Stale', ['core/quorum/requests', 'overtaken.add(node)', 'null']),
  mutant(
    'floors-travel',
    'sleeping-leaf',
    'Back',
    [
      'core/replica/links/comparing',
      'this.#core.engine.raiseWatermarks(watermarks?.entries ?? decodeClock(entries.floors))',
      'null',
    ],
    ['core/sync/receiver', 'this.#trust.watermarksOf(readClock(this.#link, message.floors))', 'new Clock()'],
  ),
  mutant('lost-delete', 'lost-removal', 'Back', [
    'core/sync/rounds/round',
    'isBelow(link.related(target), engine.watermarks)',
    'actors === null && isBelow(link.related(target), engine.watermarks)',
  ]),
  mutant('leaf-serving', 'forgotten-delete', 'Back', [
    'core/spaces/spaces',
    'this.quorumsOf(name)?.serving.has(this.#parts.context.node)',
    'this.quorumsOf(name)?.listed.has(this.#parts.context.node)',
  ]),
  mutant('leaf-reports', 'leaf-of-lone-holder', 'Stale', [
    'core/replica/leaves/leaf-quorums',
    'dots.intersect(core.engine.clock).minus(peer.behind)',
    'dots.intersect(core.engine.clock)',
  ]),
  mutant(
    'leaf-reports',
    'leaf-of-lagging-holder',
    'Stale',
    ['core/replica/leaves/leaf-quorums', 'result.acknowledged', '[...this.#parts.core.holders.listed()]'],
    ['core/replica/leaves/leaf-quorums', 'now.monoMs + READ_MS', 'now.monoMs + 100'],
    ['core/replica/leaves/leaf-quorums', '!result.isReached', 'false'],
  ),
  mutant('leaf-list', 'outdated-leaf', 'Stale', [
    'core/spaces/space-replica',
    '[...links.all.values()]',
    "[...links.all.values()].filter(({ info }) => info?.role !== 'leaf')",
  ]),
  mutant('guest-heard', 'counting-guest', 'Miscounted', [
    'core/spaces/space-holders',
    'quorums.listed.has(node)',
    'true',
  ]),
];

/** Returns a function that activates one mutant, or none, and returns the simulation. */
export const loadMutants = (): Promise<(mutant?: SpacesMutant) => typeof simulation> =>
  bundleMutants('src/testing/spaces/simulate.ts', SPACES_MUTANTS);
