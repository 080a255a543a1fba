/** Voters and callers of the previous release work beside those of this one, and each reads what the other has stored. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { loadMutant } from '../../support/mutants/agreement-mutants.ts';
import { runs, SEED } from '../../support/effort.ts';
import { extractRelease, hasRelease, PREVIOUS } from '../../support/releases/released.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

test.skipIf(!hasRelease(PREVIOUS))(
  'every invariant holds if each process starts with either build',
  async () => {
    const dir = temporaryDir();
    extractRelease(PREVIOUS, dir, ['crdts', 'src']);
    const released = (name: string, file: string): string =>
      `import { ${name} as released } from ${JSON.stringify(join(dir, 'src', file))};\n`;
    const [member, workload] = ['testing/agreement/member', 'testing/agreement/workload'];
    const { simulateAgreement, formatAgreementReport } = await loadMutant({
      rule: 'none',
      profile: 'mixed',
      patches: [
        [member, 'export class Member', `${released('Agreement', 'core/agreement/agreement.ts')}export class Member`],
        [member, 'new Agreement(', 'new (this.#random.chance(0.5) ? released : Agreement)('],
        [
          workload,
          'export class Workload',
          `${released('coordinate', 'runtime/coordination/coordination.ts')}export class Workload`,
        ],
        [workload, 'coordinate(client,', '(this.#random.chance(0.5) ? released : coordinate)(client,'],
      ],
    });
    for (const profile of ['mixed', 'leaves', 'sleeping-holders']) {
      const report = await simulateAgreement({ seed: SEED * 1_000, runs: runs(1), profile });
      expect(report.failures, formatAgreementReport(report)).toEqual([]);
    }
  },
  600_000,
);
