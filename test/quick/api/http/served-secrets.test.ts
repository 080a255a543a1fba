/** What a listening node keeps from visitors with its default settings. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { generateKey, issueToken, open } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

test('a served directory hands out no store, key, token or backup', async () => {
  const [app, key] = [temporaryDir(), generateKey()];
  const store = await openStore({ dir: join(app, 'data'), key, alone: true, listen: { port: 0, serve: app } });
  const { privateKey } = generateKeyPairSync('ed25519');
  const pem = privateKey.export({ type: 'pkcs8', format: 'pem' });
  const secrets = {
    'key.txt': `${key.text()}\n`,
    'windows.txt': Buffer.from(`\ufeff${key.text()}\r\n`, 'utf16le'),
    token: issueToken(key, { user: 'ann' }),
    'both.pem': `-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n${String(pem)}`,
    nightly: store.backup(),
  };
  const pages = { 'index.html': '<title>shop</title>', 'data.txt': 'hearsay backup is a command' };
  for (const [name, content] of Object.entries({ ...secrets, ...pages })) await writeFile(join(app, name), content);
  symlinkSync(join(app, 'data'), join(app, 'linked'));
  symlinkSync(join(app, 'key.txt'), join(app, 'linked.js'));
  writeFileSync(join(app, 'data', 'index.html'), '');

  const stored = readdirSync(join(app, 'data')).flatMap((name) => [`data/${name}`, `linked/${name}`]);
  const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${store.port}/${path}`);
  for (const path of [...Object.keys(secrets), ...stored, 'linked.js', 'data/'])
    expect((await get(path)).status, path).toBe(404);
  for (const [path, text] of Object.entries(pages)) expect(await (await get(path)).text()).toBe(text);
  expect(await (await get('hearsay-sw.js')).text()).not.toMatch(/data\.mdb|key\.txt/);
});

test('the served directory cannot be the data directory or hold the backups, even through a link', async () => {
  const [app, link] = [join(temporaryDir(), 'app'), join(temporaryDir(), 'link')];
  mkdirSync(app);
  symlinkSync(app, link);
  const listen = { port: 0, serve: app };
  await expect(open({ dir: link, listen })).rejects.toMatchObject({ facts: { option: 'listen.serve' } });
  await expect(open({ storage: 'memory', listen, backups: { dir: join(link, 'new') } })).rejects.toMatchObject({
    facts: { option: 'backups.dir' },
  });
});

test('a program that joins a node without a key under another name learns why it is refused', async () => {
  const { port } = await openStore({ storage: 'memory', listen: { port: 0 } });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [`http://0.0.0.0:${port}`] });
  await eventually(() => expect(leaf.status().peers.targets[0]?.lastError).toContain('syncs only at localhost'));
});

test.each(['127.lab.example', '127.0.0.1.example', '127.0.0.256'])('listening on %s needs a key', async (host) => {
  await expect(open({ storage: 'memory', listen: { port: 0, host } })).rejects.toMatchObject({ code: 'KeyRequired' });
});
