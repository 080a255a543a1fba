/** The interface `page` of the group `calls`. The page is offline, so all its data is unsent. The time is that of its main thread. */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { Profile, serveSite } from '../../test/support/browser/browser.ts';
import { AS_SHIPPED } from '../apps/bundle.ts';
import { ENTRY_POINTS } from './scene.ts';
import type { Plan, Timing } from './timing.ts';

declare const timeHere: (plan: Plan) => Promise<Timing[]>;

const APP = `
  import { open } from 'hearsay';
  import { Doc } from 'yjs';
  import { bindToStore, timeCalls } from './timing.js';
  ${ENTRY_POINTS.map((name, i) => `import * as part${i} from '${name}';`).join('\n')}
  const kit = Object.assign({ Doc }, ${ENTRY_POINTS.map((_, i) => `part${i}`).join()});
  const openScene = async () => ({ store: await open({ name: crypto.randomUUID(), durability: 'relaxed' }) });
  globalThis.timeHere = (plan) => timeCalls({ kit, open: openScene, bind: bindToStore, cpuMs }, plan);`;

/** `browser` is the program to run. */
export async function timeInPage(browser: string, plan: Plan): Promise<Timing[]> {
  const resolveDir = fileURLToPath(new URL('.', import.meta.url));
  const { outputFiles } = await build({ stdin: { contents: APP, resolveDir }, ...AS_SHIPPED });
  const site = await serveSite(undefined, outputFiles[0]?.text);
  const profile = new Profile(browser);
  try {
    const page = await (await profile.start()).newPage();
    const session = await page.context().newCDPSession(page);
    await session.send('Performance.enable');
    await page.exposeFunction('cpuMs', async () => {
      const { metrics } = await session.send('Performance.getMetrics');
      return 1_000 * (metrics.find(({ name }) => name === 'ThreadTime')?.value ?? Number.NaN);
    });
    await page.goto(site.origin);
    return await page.evaluate((given) => timeHere(given), plan);
  } finally {
    site.close();
    await profile.end();
  }
}
