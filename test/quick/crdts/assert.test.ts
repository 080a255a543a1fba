/** A bug that would give one dot to two events stops the write. */
import { expect, test } from 'vitest';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { StrictStore } from '../../support/storage/strict-store.ts';
import { setRegister } from '../../../crdts/types/register.ts';

test('an observer that writes during a write fails an assert', () => {
  const [outer, inner] = [typed(keyPrefix('a'), 'register'), typed(keyPrefix('b'), 'register')];
  const engine: Engine = new Engine(new StrictStore(), {
    changed: ({ map }) => void (map === outer && engine.apply(setRegister(inner, 2, 0), 2)),
  });
  engine.begin('a'.repeat(8) as Actor);
  expect(() => engine.apply(setRegister(outer, 1, 0), 1)).toThrow('Assertion failed: a dot is used once.');
});
