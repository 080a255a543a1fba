/**
 * The rules of agreement (`agreed-…` in docs/internals/RULES.md), each left out of the source. The simulation has to
 * notice within `RUNS_MAX` seeds of the named profile. Many seeds notice, so a change of timing does not lose a mutant.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compileFunction } from 'node:vm';
import { build } from 'esbuild';
import type * as simulation from '../../../src/testing/agreement/simulate.ts';

export const RUNS_MAX = 12;

type Patch = readonly [file: string, find: string, replace: string];

export interface AgreementMutant {
  /** Without `agreed-`. */
  readonly rule: string;
  readonly profile: string;
  readonly patches: readonly Patch[];
}

const mutant = (rule: string, profile: string, ...patches: Patch[]): AgreementMutant => ({ rule, profile, patches });

export const AGREEMENT_MUTANTS: readonly AgreementMutant[] = [
  mutant('ballot', 'split-vote', ['core/agreement/terms', ' || (a.run === b.run ? 0 : a.run < b.run ? -1 : 1)', '']),
  mutant('newest', 'stale-candidate', [
    'core/agreement/election',
    'compareStamps(this.#member.voter.stamp, stamp) > 0',
    'false',
  ]),
  mutant('promise', 'deposed-leader', [
    'core/agreement/voter',
    'compareBallots(head.stamp, this.promised) < 0',
    'false',
  ]),
  mutant('order', 'late-table', [
    'core/agreement/voter',
    'compareStamps(head.stamp, this.stamp) <= 0',
    'compareStamps(head.stamp, this.stamp) === 0',
  ]),
  mutant('base', 'diverged-voter', [
    'core/agreement/voter',
    'compareStamps(base, this.stamp) !== 0',
    'base.revision !== this.stamp.revision',
  ]),
  mutant('sync', 'power-cut', [
    'core/agreement/voter',
    'if (this.#synced === this.#written) action();',
    'if (true) action();',
  ]),
  mutant('alone', 'deposed-leader', [
    'core/agreement/leader',
    'this.#inbox.set(pending, call.request);',
    `if (call.request.operation.type === 'read') return pending.answer(this.#member.voter.table.execute(call.request));
     this.#inbox.set(pending, call.request);`,
  ]),
  mutant('wipe', 'wipe', ['core/agreement/voter', 'id: hex(randomBytes(12))', 'id: node']),
  mutant('runs', 'rollback', ['core/agreement/quorum', 'trustDisks ? majority : voters.length', 'majority']),
  mutant('joint', 'new-voters', ['core/agreement/leader', '[sets[0]!, ready]', '[ready]']),
  mutant('first', 'interrupted-change', [
    'core/agreement/leader',
    'const sets = proposal.sets;',
    'const sets = proposal.sets.slice(-1);',
  ]),
  mutant('init', 'two-inits', ['core/agreement/bootstrap-plan', '[everyone, {', '[{ voters, isBootstrap: true }, {']),
  mutant('epoch', 'minority-recovers', [
    'core/agreement/leader',
    'this.ballot.epoch * EPOCH_REVISIONS',
    'table.revision',
  ]),
  mutant('renumber', 'minority-recovers', ['core/agreement/table', 'this.#set(row, renumbered(row, revision))', '']),
  mutant('version', 'retries', [
    'core/agreement/table-operations',
    "kind: 'key', name, version: revision",
    "kind: 'key', name, version: (row?.version ?? 0) + 1",
  ]),
  mutant('once', 'retries', [
    'core/agreement/table',
    'const known = this.#outcomes.get(id);',
    'const known = undefined;',
  ]),
  mutant('floor', 'retries', ['core/agreement/table', 'since < this.#floor', 'false']),
  mutant('ahead', 'minority-recovers', ['core/agreement/table', 'since > this.#revision', 'false']),
  mutant('token', 'sleeping-holders', ['core/agreement/table-operations', 'row.token === token', 'row.token > 0']),
  mutant('timer', 'sleeping-holders', [
    'core/agreement/timers',
    'const dueMs = nowMs + timeoutMs;',
    'const dueMs = row.token > 0 && before?.row.token === row.token ? before.dueMs : nowMs + timeoutMs;',
  ]),
  mutant('sent', 'offline-holders', [
    'runtime/coordination/call',
    'this.#isOver = true;\n        return answer;',
    'this.stopwatch = new Stopwatch(this.#caller.environment);\n this.#isOver = true;\n return answer;',
  ]),
  mutant('margin', 'offline-holders', ['runtime/coordination/hold', 'TRUSTED_SHARE = 0.9', 'TRUSTED_SHARE = 1']),
  mutant('sleep', 'sleeping-holders', ['runtime/coordination/stopwatch', 'Math.max(monoMs, wallMs)', 'monoMs']),
  mutant('early', 'deposed-leader', [
    'core/agreement/leader',
    'this.#step = step;',
    'this.#step = step; if (this.#member.view.head) this.#moveView(step.head);',
  ]),
  mutant(
    'back',
    'older-view',
    ['core/agreement/view', 'this.revision < head.stamp.revision', 'this.revision !== head.stamp.revision'],
    ['core/agreement/view-feed', '?? 0) >= view.revision', '?? 0) === view.revision'],
  ),
  mutant('dead', 'sleeping-holders', ['core/agreement/table-operations', 'job.attempts >= job.attemptsMax', 'false']),
  mutant('late', 'late-acks', [
    'core/agreement/table-operations',
    'expiredTokenOf(job) === token',
    'expiredTokenOf(job) !== null',
  ]),
  mutant('room', 'backlog', [
    'core/agreement/table',
    'roomFor(next, row === null, queueBytes, this.#bytesMax)',
    'this.#bytesMax',
  ]),
  mutant('delay', 'long-delay', ['core/agreement/expiries', '.earliestMs', '.latestMs']),
  mutant('delay', 'long-delay', ['core/agreement/expiries', 'Math.min(nowMs + leftMs, timer.dueMs)', 'timer.dueMs']),
  mutant('turn', 'lock-line', [
    'core/agreement/leader',
    'if (this.#leaseWaiters.defers(request, table))',
    'if (false)',
  ]),
  mutant('suspect', 'crashing-job', ['runtime/coordination/worker', 'error === CLAIM_EXPIRED', 'false']),
  mutant('epoch', 'recovery-above', ['core/agreement/bootstrap-plan', 'Math.floor(above / EPOCH_REVISIONS) + 1', '0']),
  mutant('back', 'lagging-member', ['runtime/coordination/leaf/views', 'if (viewed.revision < (', 'if (false && (']),
];

const root = fileURLToPath(new URL('../../..', import.meta.url));

/** The source of each file that the mutant changes, by its path. Throws if a patch does not apply exactly once. */
export function patchedSources({ rule, patches }: AgreementMutant): Map<string, string> {
  const sources = new Map<string, string>();
  for (const [name, find, replace] of patches) {
    const path = join(root, 'src', `${name}.ts`);
    const parts = (sources.get(path) ?? readFileSync(path, 'utf8')).split(find);
    if (parts.length !== 2) throw new Error(`The patch for agreed-${rule} applies ${parts.length - 1} times: ${find}`);
    sources.set(path, parts.join(replace));
  }
  return sources;
}

/** The simulation and the code below it, with the rule left out. */
export async function loadMutant(mutated: AgreementMutant): Promise<typeof simulation> {
  const sources = patchedSources(mutated);
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: ['src/testing/agreement/simulate.ts'],
    bundle: true,
    write: false,
    platform: 'node',
    format: 'cjs',
    target: 'node20',
    logLevel: 'silent',
    plugins: [
      {
        name: 'mutant',
        setup: (bundler) =>
          bundler.onLoad({ filter: /(agreement|coordination|leaf).[a-z-]+\.ts$/ }, ({ path }) => {
            const contents = sources.get(path);
            return contents === undefined ? undefined : { contents, loader: 'ts' };
          }),
      },
    ],
  });
  const module = { exports: {} };
  compileFunction(`'use strict';${outputFiles[0]?.text}`, ['module', 'require'])(
    module,
    createRequire(import.meta.url),
  );
  return module.exports as typeof simulation;
}
