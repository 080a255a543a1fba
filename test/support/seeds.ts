/** Seeds for fixtures. They depend on the seed of the run and the name of the test, not on which tests ran before. */
import { Random } from '../../src/testing/kit/random.ts';
import { SEED } from './effort.ts';

let source = Random.of(SEED);

/** setup.ts calls this before each file and each test. */
export function restartSeeds(name: string): void {
  source = Random.of(SEED, ...new TextEncoder().encode(name));
}

/** A different seed at each call. */
export const nextSeed = (): number => source.int(2 ** 32);
