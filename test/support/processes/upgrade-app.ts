/** An app with row rules, installed with any build, for test/daily/e2e/processes/upgrade-rules.test.ts. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Build } from '../releases/released.ts';
import { later, temporaryDir, until } from '../stores.ts';

const RULES = `
import { counter, defineCollection, rowRules, schemaRule } from 'hearsay/collections';
export const notes = defineCollection('notes', { author: '', text: '', votes: counter() });
const isOwn = ({ user, before, after }) => (after ?? before).author === user || 'This is not yours.';
export default [schemaRule(notes), rowRules(notes, { insert: isOwn, update: isOwn, delete: isOwn })];
`;

/** It writes without a pause. A write's outcome is 'saved', or the code of its error. */
const DEVICE = `
import { open } from 'hearsay';
import { collection } from 'hearsay/collections';
import { notes } from './rules.mjs';
const { user, ...options } = JSON.parse(process.argv[2]);
const store = await open({ role: 'leaf', ...options });
const rows = collection(store.with({ w: 'quorum', timeoutMs: 120_000 }), notes);
const outcomeOf = (write) => write.then(() => 'saved', (error) => error.code);
let isOver = false;
process.on('message', () => (isOver = true));
for (let round = 0; !isOver; round++) {
  const [kept, deleted, forged] = ['kept', 'deleted', 'forged'].map((kind) => [kind, user, round].join('-'));
  const outcomes = {
    insert: await outcomeOf(Promise.all([kept, deleted].map((id) => rows.insert({ id, author: user, text: 'first' })))),
    update: await outcomeOf(rows.update(kept, { text: 'second' })),
    vote: await outcomeOf(rows.update(kept, { votes: { add: 1 } })),
    forge: await outcomeOf(rows.insert({ id: forged, author: 'nobody' })),
    delete: await outcomeOf(rows.delete(deleted)),
  };
  process.send({ user, kept, deleted, outcomes });
}
await store.close();
process.disconnect();
`;

export interface Round {
  readonly user: string;
  /** The ids of its rows. */
  readonly kept: string;
  readonly deleted: string;
  readonly outcomes: Readonly<Record<string, string>>;
}

export interface Device {
  readonly rounds: readonly Round[];
  /** Resolves after so many further rounds. */
  more(count: number): Promise<void>;
  /** Lets it finish its round. */
  stop(): Promise<void>;
}

/** Returns the app's folder, which has `rules.mjs`. */
export function appWith({ dir }: Build): string {
  const app = temporaryDir();
  mkdirSync(join(app, 'node_modules'));
  symlinkSync(dir, join(app, 'node_modules/hearsay'), 'junction');
  writeFileSync(join(app, 'rules.mjs'), RULES);
  writeFileSync(join(app, 'device.mjs'), DEVICE);
  return app;
}

/** `options` are those of `open`, and the user. */
export function startDevice(app: string, options: object, env: Readonly<Record<string, string>>): Device {
  const child = fork(join(app, 'device.mjs'), [JSON.stringify(options)], { env: { ...process.env, ...env } });
  later(() => child.kill('SIGKILL'));
  const rounds: Round[] = [];
  child.on('message', (round: Round) => rounds.push(round));
  const exit = once(child, 'exit');
  return {
    rounds,
    more(count) {
      const goal = rounds.length + count;
      return until(() => {
        if (child.exitCode !== null) throw new Error('The device has exited.');
        return rounds.length >= goal;
      });
    },
    async stop() {
      child.send('stop');
      const [code] = await exit;
      if (code !== 0) throw new Error(`The device has exited with ${code}.`);
    },
  };
}
