/**
 * Records the messages that a release sends for files, agreement and spaces, in its folder of test/fixtures:
 *
 *     npx tsx test/support/releases/make-feature-messages.ts X.Y.Z
 *
 * It wraps the encoders in a copy of that release's source, runs a cluster on loopback, and keeps the first short message of
 * each kind. Ids and times are random, so run it once per release.
 */
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type * as Files from '../../../src/app/files/index.ts';
import { hex } from '../../../src/core/protocol/terms.ts';
import type * as Hearsay from '../../../src/index.ts';
import { FIXTURES } from './release.ts';
import { extractRelease, type Version } from './released.ts';

/** A file in src/core, its encoder, the name of the protocol, and an expression for the message that was encoded. */
const ENCODERS = [
  ['protocol/file-messages', 'encodeFileMessage', 'files', 'args[0]'],
  ['protocol/spaces', 'encodeSpacesMessage', 'spaces', 'decodeSpacesMessage(bytes)'],
  ['protocol/space-preamble', 'encodeRequest', 'space request', 'decodeRequest(bytes)'],
  ['protocol/space-preamble', 'encodeAccess', 'space access', 'args[0]'],
  ['protocol/space-preamble', 'encodeMembers', 'space members', 'args[0]'],
  ['protocol/space-preamble', 'encodeAnswer', 'space answer', 'args[0]'],
  ['protocol/agreement-leaf', 'encodeLeafMessage', 'agreement from a leaf', 'args[0]'],
  ['protocol/agreement-leaf', 'encodeMemberMessage', 'agreement to a leaf', 'args[0]'],
  ['agreement/wire', 'encode', 'agreement', 'args[0] === globalThis.memberCodec && args[1]'],
] as const;

const BYTES_MAX = 600;

/** Returns the value with bytes in hexadecimal, and bigints as text. */
export function plain(value: unknown): unknown {
  if (typeof value === 'bigint') return `${value}`;
  if (value instanceof Uint8Array) return hex(value);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plain(field)]));
}

/** A message, with the fields that tell its kind. */
interface Typed {
  readonly type?: string;
  readonly call?: Typed;
  readonly result?: Typed;
  readonly request?: Typed;
  readonly operation?: Typed;
}

function kindOf(message: Typed): string {
  const inner = message.call ?? message.result ?? message.request;
  const kind = [message.type, inner?.type, (inner?.request ?? inner)?.operation?.type].filter(Boolean).join(' ');
  return kind || Object.keys(message).join(' ');
}

function wrapEncoders(dir: string): void {
  for (const [file, encoder, protocol, message] of ENCODERS) {
    const path = join(dir, `src/core/${file}.ts`);
    const source = readFileSync(path, 'utf8').replace(
      new RegExp(`export function ${encoder}\\b`),
      `function ${encoder}Itself`,
    );
    const body = `const bytes = ${encoder}Itself(...args); record('${protocol}', ${message}, bytes); return bytes;`;
    writeFileSync(path, `${source}\nexport function ${encoder}(...args) { ${body} }\n`);
  }
}

async function useFeatures({ open, generateKey, issueToken, filesOf }: typeof Hearsay & typeof Files): Promise<void> {
  const key = generateKey();
  const asMember = { storage: 'memory', key, listen: { port: 0, console: false } } as const;
  const ann = await open({ ...asMember, name: 'ann', alone: true });
  await ann.agreement.init();
  await ann.spaces.enable({ copies: 2 });
  await ann.queue('mail').add({ to: 'ann' });
  const join = [ann.address as string];
  const others = [await open({ ...asMember, name: 'bob', join }), await open({ ...asMember, name: 'cy', join })];
  await Promise.all(others.map((store) => store.ready()));
  for (const [i, store] of others.entries()) {
    await store.with({ w: 'all' }).register('joined').set(true);
    await store.agreed('stock').update(() => i);
    for (const name of ['team:7', `team:${i}`, `user:${i}`]) {
      await using space = await store.space(name);
      await space.with({ w: 'all' }).register('by').set(i);
    }
  }
  await ann.agreement.setVoters([ann, ...others].map((store) => store.status().node));
  await ann.spaces.list();

  const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name: 'team:7', mode: 'write' }] });
  const leaf = await open({ storage: 'memory', role: 'leaf', token, join });
  for (const place of [leaf, await leaf.space('team:7')]) {
    await place.synced();
    await place.agreed('stock').update(() => 5);
    await place.agreed('stock').get({ isLocal: true });
    await place.agreed('stock').delete();
    await place.lock('report', () => {});
    await place.queue('mail').add({ to: 'bob' });
    const worker = await new Promise<{ stop(): Promise<void> }>((resolve) => {
      const started = place.queue('mail').work(() => resolve(started));
    });
    await worker.stop();
    await filesOf(place).put('note', new File(['Rice'], 'note.txt'), { w: 'quorum' });
    await filesOf(place).get('note');
  }
  const device = await open({ storage: 'memory', role: 'leaf', space: 'team:7', token, join });
  await device.synced();
  for (const store of [device, leaf, ...others, ann]) await store.close();
}

async function main(version: Version): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-messages-'));
  const load = (file: string): Promise<Record<string, unknown>> => import(pathToFileURL(join(dir, 'src', file)).href);
  const recorded = new Map<string, object>();
  const record = (protocol: string, message: Typed | false, bytes: Uint8Array): void => {
    if (message === false || bytes.length > BYTES_MAX) return;
    const name = `${protocol}: ${kindOf(message)}`;
    if (!recorded.has(name)) recorded.set(name, { name, protocol, bytes: hex(bytes), message: plain(message) });
  };
  try {
    extractRelease(version, dir, ['package.json', 'tsconfig.json', 'crdts', 'src']);
    symlinkSync(fileURLToPath(new URL('../../../node_modules', import.meta.url)), join(dir, 'node_modules'));
    wrapEncoders(dir);
    Object.assign(globalThis, { record, memberCodec: (await load('core/agreement/messages.ts'))['message'] });
    await useFeatures({ ...(await load('index.ts')), ...(await load('app/files/index.ts')) } as never);
  } finally {
    rmSync(dir, { recursive: true });
  }
  const messages = [...recorded.keys()].toSorted().map((name) => recorded.get(name));
  writeFileSync(join(FIXTURES, `v${version}/feature-messages.json`), `${JSON.stringify(messages, null, 1)}\n`);
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) await main(process.argv[2] as Version);
