/** The alerts and probes of one member, with a real detector and stand-ins for its links. */
import { expect, test } from 'vitest';
import { DETECTOR_PRESETS, FailureDetector } from '../../../../src/core/cluster/detector.ts';
import { Suspicion } from '../../../../src/core/replica/members/suspicion.ts';
import type { Core } from '../../../../src/core/sync/core.ts';

/** Nothing is ever heard, so the neighbours are suspect after 4.4 s. `quiet` rests for 25 s. */
function member(neighbours: readonly string[]) {
  const pings: { atS: number; wantsAnswer: boolean }[] = [];
  let nowMs = 0;
  const ping = (wantsAnswer = true) => pings.push({ atS: nowMs / 1_000, wantsAnswer });
  const quiet = { isWatched: false, heartbeat: { isResting: true }, lastReceivedMs: 0, ping };
  const linksTo = (node: string) => [node === 'quiet' ? quiet : { isWatched: true }];
  const core = {
    detector: DETECTOR_PRESETS.lan,
    memberLinks: new Set([quiet]),
    linksTo,
    count() {},
  } as unknown as Core;
  const detector = new FailureDetector('self');
  for (const node of [...neighbours, 'quiet']) detector.watch(node, 0);
  detector.rest('quiet', 25_000, 0);
  const suspicion = new Suspicion(core, detector);
  const now = () => ({ monoMs: nowMs, wallMs: nowMs });
  function runTo(endS: number, atEachTick = () => {}): void {
    while (nowMs < 1_000 * endS) {
      nowMs += 500;
      for (const { peer, state } of detector.tick(now())) if (state === 'suspect') suspicion.suspected(peer);
      atEachTick();
      suspicion.tick(now());
    }
  }
  return { pings, detector, suspicion, now, runTo };
}

test.each([
  [['a'], false],
  [['a', 'b'], true],
])('if the neighbours %j fall silent, the alert wants an answer: %s', (neighbours, wantsAnswer) => {
  const { pings, runTo } = member(neighbours);
  runTo(20);
  expect(pings).toEqual([{ atS: 4.5, wantsAnswer }]);
});

test('[calm-alerts] the time between alerts doubles up to a rest, and starts again after two calm rests', () => {
  const { pings, suspicion, runTo } = member(['a']);
  const suspectAgain = () => suspicion.suspected('a');
  runTo(90, suspectAgain);
  expect(pings.splice(0).map(({ atS }) => atS)).toEqual([4.5, 5.5, 7.5, 11.5, 19.5, 35.5, 60.5, 85.5]);
  runTo(170);
  pings.length = 0;
  runTo(174, suspectAgain);
  expect(pings.map(({ atS }) => atS)).toEqual([170.5, 171.5, 173.5]);
});

test('a member that others suspect is asked once, and is suspect if it has not answered after two seconds', () => {
  const { pings, detector, suspicion, now, runTo } = member([]);
  runTo(10);
  for (let i = 0; i < 6; i++) suspicion.reported(['quiet'], now());
  expect(pings).toEqual([{ atS: 10, wantsAnswer: true }]);
  runTo(11.5);
  expect(detector.stateOf('quiet')).toBe('alive');
  runTo(12);
  expect(detector.statusOf('quiet', 12_000)).toMatchObject({
    state: 'suspect',
    silenceS: expect.closeTo(4.4, 1),
    reason: expect.stringContaining('for 12.0 s'),
  });
});

test('without a probe, a resting member is suspect once its rest and the usual time have passed', () => {
  const { detector, runTo } = member([]);
  runTo(29);
  expect(detector.statusOf('quiet', 29_000)).toMatchObject({
    state: 'alive',
    reason: expect.stringContaining('quiet link'),
  });
  runTo(29.5);
  expect(detector.stateOf('quiet')).toBe('suspect');
});
