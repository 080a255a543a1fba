/** The times that `--at` accepts. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { parseTime } from '../../../bin/input/times.ts';

/** A Wednesday. */
const NOW = new Date(2030, 0, 16, 15, 0).getTime();
const local = (date: number, hour = 0, minute = 0): number => new Date(2030, 0, date, hour, minute).getTime();

test.each([
  ['now', NOW],
  ['2 hours ago', local(16, 13)],
  [' An  Hour ago', local(16, 14)],
  ['half an hour ago', local(16, 14, 30)],
  ['two days ago', local(14, 15)],
  ['90m', local(16, 13, 30)],
  ['-1h30m', local(16, 13, 30)],
  ['1 day, 6 hours and 5 min ago', local(15, 8, 55)],
  ['2 months ago', NOW - 60 * 86_400_000],
  ['1y', NOW - 365 * 86_400_000],
  ['20300103T143000Z', Date.UTC(2030, 0, 3, 14, 30)],
  ['14:30', local(16, 14, 30)],
  ['12am', local(16)],
  ['noon', local(16, 12)],
  ['yesterday', local(15)],
  ['yesterday at 6:15 PM', local(15, 18, 15)],
  ['last wed 9:00', local(9, 9)],
  ['Monday', local(14)],
  ['2030-01-03', local(3)],
  ['2030/1/3 7:05', local(3, 7, 5)],
  ['2030-01-03T14:30:00.250Z', Date.UTC(2030, 0, 3, 14, 30, 0, 250)],
  ['2030-01-03T14:30:00-05:30', Date.UTC(2030, 0, 3, 20)],
])('%j is understood', (text, ms) => {
  expect(parseTime(text, NOW)).toBe(ms);
});

test.each(['', '5', '2 moons ago', '01/02/2030', '2029-02-30', '25:00', '13pm', 'soon', '1e99 days ago'])(
  '%j is refused with examples',
  (text) => expect(() => parseTime(text, NOW)).toThrow('2 hours ago'),
);

test('a time in the future is refused', () => {
  expect(() => parseTime('18:00', NOW)).toThrow('future');
});

test.each([
  ['Asia/Tokyo', '2030-01-16T21:30Z', '21:00 UTC', '2030-01-16T21:00Z'],
  ['Asia/Tokyo', '2030-01-16T21:30Z', 'today 4pm -05:00', '2030-01-16T21:00Z'],
  ['Asia/Tokyo', '2030-01-16T21:30Z', 'yesterday 21:00 GMT', '2030-01-16T21:00Z'],
  ['America/Los_Angeles', '2030-01-17T02:00Z', '01:00 UTC', '2030-01-17T01:00Z'],
  ['America/Los_Angeles', '2030-01-17T02:00Z', '21:00 UTC', '2030-01-16T21:00Z'],
])('in %s at %s, %j is %s', (zone, now, text, expected) => {
  vi.stubEnv('TZ', zone);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(parseTime(text, Date.parse(now))).toBe(Date.parse(expected));
});
