/** A real node's warnings reach every place where an operator looks. */
import { appendFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey } from '../../../../src/index.ts';
import { certify } from '../../../support/network/authority.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { consoleBrowser, hasChromium, openNode, urlOf } from '../../../support/browser/console.ts';
import { later, openStore } from '../../../support/stores.ts';
import { hasTool } from '../../../support/tools.ts';

const browser = consoleBrowser();
const dir = mkdtempSync(join(tmpdir(), 'hearsay-warnings-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));

test.skipIf(!hasChromium || !hasTool('openssl'))(
  'a certificate and its root warn everywhere, until a renewal',
  async () => {
    const root = certify(join(dir, 'root'), 9);
    const middle = certify(join(dir, 'middle'), 999, root);
    const { cert, key } = certify(join(dir, 'own'), 5, middle);
    appendFileSync(cert, readFileSync(middle.cert));
    const flags = ['--dir', join(dir, 'ann'), '--name', 'ann', '--tls-cert', cert, '--tls-key', key];
    const node = await startNode(flags, { env: { NODE_EXTRA_CA_CERTS: root.cert } });
    later(() => node.stop());
    const ask = async (command: string): Promise<string> => (await run([command, '--url', node.url])).out;
    const page = await browser.open(`${node.url}/ui/`, { ignoreHTTPSErrors: true });
    const metrics = (): Promise<string> => page.evaluate(async () => (await fetch('/metrics')).text());

    const log = (await node.errorLine('"certificate"')) + (await node.errorLine('"certificate"'));
    const banner = await page.getByRole('region', { name: 'Warnings' }).innerText();
    for (const shown of [log, banner, await ask('status'), await ask('doctor')]) {
      expect(shown).toContain('The certificate of ann expires in 5 days.');
      expect(shown).toContain('An issuer of the certificate of ann expires in 9 days.');
    }
    expect(await metrics()).toContain('hearsay_warnings{kind="certificate"} 2');
    const expiresS = Number(/^hearsay_certificate_expiry_timestamp_seconds (.*)$/m.exec(await metrics())?.[1]);
    expect((expiresS - Date.now() / 1_000) / 86_400).toBeCloseTo(5, 1);

    rmSync(key);
    await node.errorLine('cannot reload');
    expect(await metrics()).toContain('hearsay_warnings{kind="renewal"} 1');
    certify(join(dir, 'own'), 90);
    await node.errorLine('loaded a new');
    expect(await ask('status')).not.toContain('certificate');
  },
);

test('a leaf without a port warns of its token, and the users of an app see no warnings', async () => {
  const member = await openNode({ key: generateKey() });
  const token = await member.createToken({ name: 'till', mode: 'write', expiresMs: Date.now() + 3 * 86_400_000 });
  const logged: object[] = [];
  const log = (fields: object): void => void logged.push(fields);
  const logger = { debug: () => {}, info: () => {}, warn: log, error: log };
  const leaf = await openStore({ dir: join(dir, 'till'), role: 'leaf', token, logger });
  expect(logged).toContainEqual(expect.objectContaining({ text: "This node's token expires in 3 days." }));
  expect(await leaf.metrics()).toContain('hearsay_warnings{kind="token"} 1');

  expect((await new Client(urlOf(member)).status()).warnings).toEqual([]);
  const user = new Client(urlOf(member), { token: await member.issueToken({ user: 'u', write: ['u/'] }) });
  expect(await user.status()).not.toHaveProperty('warnings');
});
