/** The survey of the keys that the Redis port takes for plain. other-types.test.ts tests them through commands. */
import { expect, test } from 'vitest';
import { keyPrefix, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { PlainKeys } from '../../../../src/api/redis/data/plain-keys.ts';

const counter = (key: string): Path => `${keyPrefix(key)}c`;

function plainKeysOf(stored: () => readonly Path[]): { keys: PlainKeys; change: (path: Path) => void } {
  const changeListeners = new Set<(path: Path) => void>();
  const storedRows = (start: Path): [Path, null][] => stored().flatMap((path) => (path < start ? [] : [[path, null]]));
  const keys = new PlainKeys({ storedRows, onChange: (listener) => void changeListeners.add(listener) });
  return { keys, change: (path) => changeListeners.forEach((listener) => listener(path)) };
}

/** Asks as two commands in a row would. */
function askTwice(keys: PlainKeys, key: string): boolean[] {
  return [1, 2].map(() => {
    keys.refresh();
    return keys.isPlain(keyPrefix(key));
  });
}

test('the marks of many short-lived keys are cleared, and those of stored keys return', () => {
  const { keys, change } = plainKeysOf(() => [counter('kept')]);
  expect(askTwice(keys, 'gone0')).toEqual([false, true]);
  for (let at = 0; at < 320_000; at++) change(counter(`gone${at}`));
  expect(keys.isPlain(keyPrefix('gone0'))).toBe(false);
  expect(askTwice(keys, 'gone0')).toEqual([false, true]);
  expect(askTwice(keys, 'kept')).toEqual([false, false]);
  expect([counter('gone0'), counter('kept'), `${SYSTEM}x`].map((path) => keys.lacks(path))).toEqual([
    true,
    false,
    false,
  ]);
});

test('a survey that cannot read fails no command, and claims nothing', () => {
  const { keys } = plainKeysOf(() => {
    throw new HearsayError('RecordDamaged', 'A record is corrupt.');
  });
  expect([...askTwice(keys, 'k'), keys.lacks(counter('k'))]).toEqual([false, false, false]);
});
