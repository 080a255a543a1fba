/** The demo, run in the test process. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DemoClusterOptions } from '../../../bin/commands/demo-cluster.ts';
import { type Demo, startDemo } from '../../../bin/commands/demo-server.ts';
import { later } from '../stores.ts';

/** It is closed after the test. */
export async function openDemo(names?: DemoClusterOptions['names']): Promise<Demo> {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-demo-test-'));
  const demo = await startDemo({ dir, names });
  later(async () => {
    await demo.close();
    rmSync(dir, { recursive: true, force: true });
  });
  return demo;
}
