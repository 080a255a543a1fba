/** The rules of change feeds (docs/internals/RULES.md), each left out of the source. The named scenario has to notice. */
import type { Patch } from './bundled-mutants.ts';
import type { SpacesMutant } from './spaces-mutants.ts';

const mutant = (rule: string, profile: string, code: string, ...patches: Patch[]): SpacesMutant => ({
  rule,
  profile,
  code,
  patches,
});

export const FEED_MUTANTS: readonly SpacesMutant[] = [
  mutant('feed-written', 'feed-lone-write', 'WentBack', ['runtime/feed/holder', 'page.needsQuorum', 'false']),
  mutant('feed-read', 'feed-lagging-holder', 'WentBack', [
    'runtime/feed/holder',
    'isUnsure || !hasDelivered(replica.engine, mark)',
    'false',
  ]),
  mutant('feed-read', 'feed-stranded-holder', 'Diverged', [
    'runtime/feed/holder',
    '!isUnsure && row?.digest === mark?.digest',
    'row?.digest === mark?.digest',
  ]),
  mutant('feed-lost', 'feed-rolled-back', 'Diverged', [
    'runtime/feed/holder',
    'hasDelivered(replica.engine, mark) ? mark : undefined',
    'mark',
  ]),
  mutant('feed-pruned', 'feed-pruned-delete', 'NotCaughtUp', [
    'core/feed/page',
    'isBelow(missing, engine.watermarks)',
    'false',
  ]),
  mutant('feed-order', 'feed-quiet-page', 'NotCaughtUp', [
    'runtime/feed/outbox',
    'this.acknowledged === this.taken',
    'true',
  ]),
  mutant('feed-lease', 'feed-paused-session', 'WentBack', [
    'runtime/feed/session',
    '!this.#parts.lease.isHeld()',
    'false',
  ]),
  mutant('feed-backlog', 'feed-steady-writes', 'Stuck', ['runtime/feed/backlog', 'sinceMs <= this.#untilMs', 'true']),
  mutant('feed-backlog', 'feed-steady-writes', 'NotCaughtUp', [
    'runtime/feed/backlog',
    'sinceMs <= this.#untilMs',
    'false',
  ]),
  mutant('feed-relisted', 'feed-second-listing', 'WentBack', [
    'runtime/feed/session',
    'this.#parts.head.isRelisting === true',
    'false',
  ]),
];
