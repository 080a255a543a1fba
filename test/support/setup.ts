/** Runs before every test file: properties and fixtures draw from the seed of the run. */
import fc from 'fast-check';
import { beforeEach } from 'vitest';
import { SEED } from './effort.ts';
import { restartSeeds } from './seeds.ts';

fc.configureGlobal({ seed: SEED });
restartSeeds('');
beforeEach(({ task }) => restartSeeds(task.fullTestName));
