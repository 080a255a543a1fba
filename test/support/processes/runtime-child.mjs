/** Uses each feature that depends on the runtime's sockets, files or ciphers, and prints what it reads. See runtimes.test.ts. */
import { join } from 'node:path';
import { Client } from '../../../dist/node/client.js';
import { filesOf } from '../../../dist/node/files.js';
import { open } from '../../../dist/node/index.js';

const [dir, key, peer] = process.argv.slice(2);
const report = (name, value) => console.log(JSON.stringify([name, value]));
const timeoutMs = 20_000;

// This member dials one on Node, and is dialled by a leaf and a client.
const member = await open({ dir: join(dir, 'member'), key, listen: { port: 0 }, join: [peer] });
await member.synced({ timeoutMs });
report('joined', member.register('greeting').get());
await member.with({ w: 'all', timeoutMs }).register('answer').set('hello, Node');

const token = await member.createToken({ name: 'device', mode: 'write' });
const leaf = await open({ dir: join(dir, 'leaf'), role: 'leaf', token, join: [member.address] });
await leaf.register('large').set('x'.repeat(900_000));
await leaf.synced({ timeoutMs });
report('leaf', member.register('large').get().length);

await filesOf(leaf).put('photo', new Uint8Array(3_000_000).fill(7), { timeoutMs });
report('file', (await filesOf(member).get('photo')).size);

await member.agreement.init();
report('lock', await leaf.lock('report', () => 'held', { timeoutMs }));

await member.spaces.enable({ copies: 'all', timeoutMs });
const teamToken = await member.issueToken({ user: 'ann', spaces: [{ name: 'team', mode: 'write' }] });
const team = await open({ storage: 'memory', role: 'leaf', space: 'team', token: teamToken, join: [member.address] });
await team.counter('visits').add(2);
await team.synced({ timeoutMs });

const client = new Client(member.address, { token: await member.createToken({ name: 'admin', mode: 'admin' }) });
report('space', await client.space('team').counter('visits').get({ r: 'all' }));
for (const transport of ['events', 'websocket']) {
  for await (const item of client.watch('greeting', { since: 'start', transport })) {
    if (item.event !== 'change') continue;
    report(transport, item.value);
    break;
  }
}
report('refused', await client.request('GET', '/v1/nothing').catch((error) => error.code));

await Promise.all([team.close(), leaf.close(), member.close()]);
const reopened = await open({ dir: join(dir, 'member'), key });
report('reopened', reopened.register('answer').get());
await reopened.close();
