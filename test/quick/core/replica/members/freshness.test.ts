/** Whether a member is current, and which absent members need attention, as machines go on and off. */
import { expect, test } from 'vitest';
import { diagnose } from '../../../../../src/api/diagnosis/diagnosis.ts';
import { healthText } from '../../../../../src/api/diagnosis/contact.ts';
import type { Status } from '../../../../../src/api/types/responses.ts';
import { findWarnings } from '../../../../../src/api/diagnosis/warnings.ts';
import type { Freshness } from '../../../../../src/core/replica/members/freshness.ts';
import { HOUR_MS, Shifts } from '../../../../support/replicas/shifts.ts';

const freshnessAt = (shifts: Shifts, name: string): Freshness => shifts.at(name).replica.freshness(shifts.world.now())!;

/** `stale: b absent`. */
function summary(shifts: Shifts, name: string): string {
  const { state, unheard } = freshnessAt(shifts, name);
  return [state, ...unheard.map((each) => `${each.name} ${each.reason}`).sort()].join(', ');
}

/** Lets `name` fail to dial the members that are off, until it has marked them down. */
function giveUp(shifts: Shifts, name: string): void {
  const { replica } = shifts.at(name);
  for (let round = 0; round < 4; round++) {
    for (const { node, peer } of replica.status(shifts.world.now()).members)
      if (peer?.link === null) replica.admin.dialFailed(node, shifts.world.now());
    shifts.world.run(5_000);
  }
}

/** What `doctor` and `status` complain of. */
function alarms(shifts: Shifts, name: string): string[] {
  giveUp(shifts, name);
  const now = shifts.world.now();
  const running = { state: 'open', failure: null, listening: null, peers: { targets: [], discovery: null } };
  const own = { ...shifts.at(name).replica.status(now), ...running } as unknown as Status;
  const status = { ...own, warnings: findWarnings({ status: own, disk: null, nowMs: now.wallMs }) };
  return diagnose({ status, disk: null, openFilesMax: null }).flatMap(({ text, todo }) =>
    todo === null ? [] : `${text} ${todo}`,
  );
}

test('a member that sees the others shut down stays current, and raises no alarm', () => {
  const shifts = new Shifts('abc');
  expect(summary(shifts, 'a')).toBe('current');
  shifts.stop('bc');
  expect(alarms(shifts, 'a')).toEqual([]);
  expect(freshnessAt(shifts, 'a')).toMatchObject({ state: 'current', asOfMs: null, isRestSwitchedOff: true });
});

test('the machine that stopped last cannot confirm that the others stayed off', () => {
  const shifts = new Shifts('abc');
  shifts.stop('bc');
  shifts.next('a');
  expect(summary(shifts, 'a')).toBe('unconfirmed, b stopped, c stopped');
  expect(alarms(shifts, 'a')).toEqual([]);
});

test.each([
  ['stop', []],
  ['crash', ['member is down']],
] as const)("after a member's %s, the log has the warnings %j", (how, warnings) => {
  const shifts = new Shifts('ab');
  shifts[how]('b');
  giveUp(shifts, 'a');
  expect(shifts.at('a').warnings).toEqual(warnings);
});

test('a member that was shut down weeks ago never shows as alive', () => {
  const shifts = new Shifts('ab');
  shifts.stop('ba');
  shifts.world.monoMs += 16 * 24 * HOUR_MS;
  shifts.start('a');
  shifts.world.run(1_000);
  const health = (): string[] => {
    const own = shifts.at('a').replica.status(shifts.world.now());
    const status = { ...own, peers: { targets: [], discovery: null } } as unknown as Status;
    return status.members.filter(({ isSelf }) => !isSelf).map((member) => healthText(status, member));
  };
  expect(health()).toEqual(['off']);
  giveUp(shifts, 'a');
  expect(health()).toEqual(['down']);
});

test('a machine that has slept cannot confirm that the others stayed off', () => {
  const shifts = new Shifts('ab');
  shifts.stop('b');
  shifts.world.monoMs += HOUR_MS;
  shifts.world.run(2_000);
  expect(summary(shifts, 'a')).toBe('unconfirmed, b stopped');
});

test('the machine that stopped first is stale as of its stop, without an alarm, until the others are on', () => {
  const shifts = new Shifts('abc');
  const stopMs = shifts.world.now().wallMs;
  shifts.next('a');
  expect(summary(shifts, 'a')).toBe('stale, b absent, c absent');
  expect(freshnessAt(shifts, 'a').asOfMs).toBeLessThanOrEqual(stopMs);
  expect(freshnessAt(shifts, 'a').asOfMs).toBeGreaterThan(stopMs - 10_000);
  expect(alarms(shifts, 'a')).toEqual([]);
  shifts.start('bc');
  expect(summary(shifts, 'a')).toBe('current');
});

test('a member that has vanished is an alarm, also on the next morning', () => {
  const shifts = new Shifts('abc');
  shifts.crash('c');
  expect(alarms(shifts, 'a')).toEqual([expect.stringMatching(/^c does not answer.*members remove/)]);
  expect(summary(shifts, 'a')).toBe('stale, c absent');
  shifts.next('a');
  expect(alarms(shifts, 'a').join()).toMatch(/c does not answer.*c has been away/);
  expect(freshnessAt(shifts, 'a').isRestSwitchedOff).toBe(false);
});

test('a member that was shut down weeks ago gets a warning, but no advice to remove it', () => {
  const shifts = new Shifts('abc');
  shifts.stop('cba');
  shifts.world.monoMs += 15 * 24 * HOUR_MS;
  shifts.start('ab');
  expect(alarms(shifts, 'a')).toEqual([expect.stringMatching(/^c has been away for 15 days(?!.*remove)/)]);
});

test('two members that start together do not vouch for each other while a third sends, or may connect', () => {
  const shifts = new Shifts('abc');
  const { world } = shifts;
  shifts.stop('ab');
  shifts.at('c').data.register('session').set('ended');
  world.settle();
  const [a, b] = ['a', 'b'].map((name) => world.node(name, { store: shifts.at(name).store }));
  const stateOf = (): string | undefined => a!.replica.freshness(world.now())?.unheard[0]?.reason;
  world.connect(a!, b!);
  world.run(1_000);
  expect(stateOf()).toBe('connecting');
  world.connect(a!, shifts.at('c'));
  const seen = new Set<string | undefined>();
  world.tap = ({ bytes }) => {
    if (a!.data.register('session').get() === undefined) seen.add(a!.replica.freshness(world.now())?.state);
    return bytes;
  };
  world.run(1_000);
  expect(seen).toEqual(new Set(['catching up']));
  expect(stateOf()).toBeUndefined();
});

test('the wait for a link ends with a failed dial, or after a few seconds', () => {
  const shifts = new Shifts('abc');
  shifts.next('ab', 1_000);
  shifts.at('a').replica.admin.dialFailed(shifts.at('c').replica.node, shifts.world.now());
  expect([summary(shifts, 'a'), summary(shifts, 'b')]).toEqual(['stale, c absent', 'catching up, c connecting']);
  shifts.world.run(5_000);
  expect(summary(shifts, 'b')).toBe('stale, c absent');
});
