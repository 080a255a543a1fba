/**
 * `hearsay demo`: runs three temporary members in this process and opens their console. The data is deleted when the
 * process exits.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { EXIT } from '../output/failure.ts';
import { note, paint, print, printJson } from '../output/output.ts';
import { ownCommand } from '../system/platform.ts';
import { onStopSignal } from '../system/stop-signal.ts';
import { DEMO_IDS } from './demo-cluster.ts';
import { startDemo } from './demo-server.ts';

export interface DemoOptions {
  readonly open: boolean;
  readonly json?: boolean;
}

export async function demo(options: DemoOptions): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-demo-'));
  process.on('exit', () => rmSync(dir, { recursive: true, force: true, maxRetries: 3 }));
  let close = async (): Promise<void> => {};
  const exit = (): never => process.exit(EXIT.ok);
  // Windows cannot delete open files, so the stores are closed first. A second signal does not wait for that.
  onStopSignal(() => void close().finally(exit), exit);
  const running = await startDemo({ dir });
  close = () => running.close();
  const { origin, url } = running;
  const nodes = DEMO_IDS.map((id) => `${origin}/${id}`);
  if (options.json) await printJson({ event: 'listening', url, nodes, dir, pid: process.pid });
  else {
    await print(`${paint('hearsay demo', 'bold')}: three members on this machine`);
    await print(`  ${paint('console', 'dim')}  ${url}`);
    await print(`  ${paint('try    ', 'dim')}  ${ownCommand().client} get shop:cart --url ${nodes[1]}`);
    await print('Press Ctrl-C to stop. The data is then deleted.');
  }
  if (options.open) openBrowser(url);
}

function openBrowser(url: string): void {
  const openers: Partial<Record<NodeJS.Platform, string>> = { darwin: 'open', win32: 'explorer.exe' };
  // Detached, so that Ctrl-C does not close the browser.
  const child = spawn(openers[process.platform] ?? 'xdg-open', [url], { stdio: 'ignore', detached: true });
  const warnNoBrowser = (): void => note('Could not open a browser. Open the address of the console in one.');
  child.on('error', warnNoBrowser);
  // explorer.exe exits with 1 even if it succeeds.
  child.on('exit', (code) => code !== 0 && process.platform !== 'win32' && warnNoBrowser());
  child.unref();
}
