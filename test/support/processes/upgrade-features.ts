/**
 * The spaces, files and agreement of a cluster that test/daily/e2e/processes/upgrade.test.ts upgrades. A leaf of each build
 * stays connected throughout.
 */
import { expect } from 'vitest';
import { issueToken, type open, type Space, type Store } from '../../../src/index.ts';
import { eventually } from '../eventually.ts';
import { contentsOf, digestOf } from '../features/files.ts';
import { PATIENT } from '../features/spaces.ts';
import { later, openStore } from '../stores.ts';
import type { tasks } from './upgrade-child.ts';

/** The keys of the files, in the default space. */
export const FILE_PREFIX = 'file/';
const SPACES = ['team:1', 'team:2'] as const;
const WAIT = { timeoutMs: 60_000 } as const;

type Tasks = typeof tasks;

export interface UpgradedNode {
  ask<Name extends keyof Tasks>(
    name: Name,
    ...args: Parameters<Tasks[Name]>
  ): Promise<Awaited<ReturnType<Tasks[Name]>>>;
}

export interface FeatureSetting {
  readonly key: string;
  /** URLs of the members that stay the same over restarts. */
  readonly join: readonly string[];
  /** The URL of the released library. */
  readonly released: string;
}

const fileOf = (step: number): Uint8Array => contentsOf(65_000, step);

/** The manual asks for this wait before the next voter restarts. */
export const votersNamed = (node: UpgradedNode): Promise<void> =>
  eventually(async () => expect(await node.ask('voters')).toEqual(['named', 'named', 'named']));

export class Features {
  readonly #writers: readonly (readonly [string, Space | Store])[];
  #stepCount = 0;

  private constructor(writers: readonly (readonly [string, Space | Store])[]) {
    this.#writers = writers;
  }

  /** Turns the features on, and opens the leaves. */
  static async enable(node: UpgradedNode, { key, join, released }: FeatureSetting): Promise<Features> {
    await node.ask('enableFeatures');
    await votersNamed(node);
    const token = issueToken(key, { user: 'ann', write: ['ann/'], spaces: [{ prefix: 'team:', mode: 'write' }] });
    const asLeaf = { ...PATIENT, storage: 'memory', role: 'leaf', token, join } as const;
    const library = (await import(/* @vite-ignore */ released)) as { open: typeof open };
    const older = await library.open({ ...asLeaf, space: SPACES[0] });
    later(() => older.close());
    const newer = await openStore(asLeaf);
    const spaces = await Promise.all(SPACES.map(async (name) => [name, await newer.space(name)] as const));
    return new Features([[SPACES[0], older], ...spaces]);
  }

  /** Both leaves write on a quorum, and `node` stores a file and an agreed key. */
  async step(node: UpgradedNode): Promise<void> {
    const step = this.#stepCount++;
    const writes = this.#writers.map(([, space], writer) =>
      space
        .with({ w: 'quorum', ...WAIT })
        .set('steps')
        .add(`${step} ${writer}`),
    );
    await Promise.all([
      ...writes,
      node.ask('putFile', `${FILE_PREFIX}${step}`, Buffer.from(fileOf(step)).toString('base64')),
      node.ask('agree', `step ${step}`),
    ]);
  }

  /** Every node has all steps, and so has every leaf. */
  async expectWhole(nodes: readonly UpgradedNode[]): Promise<void> {
    const steps = Array.from({ length: this.#stepCount }, (_, step) => step);
    const elementsOf = (name: string): string[] =>
      this.#writers
        .flatMap(([its], writer) => (its === name ? steps.map((step) => `${step} ${writer}`) : []))
        .toSorted();
    for (const node of nodes) {
      for (const name of SPACES) expect((await node.ask('steps', name)).toSorted()).toEqual(elementsOf(name));
      for (const step of steps) {
        await eventually(async () => expect(await node.ask('digest', FILE_PREFIX + step)).toBe(digestOf(fileOf(step))));
        expect(await node.ask('isAgreed', `step ${step}`)).toBe(true);
      }
    }
    for (const [name, space] of this.#writers)
      await eventually(() => expect(new Set(space.set('steps').values())).toEqual(new Set(elementsOf(name))));
  }
}
