/** The cluster key, key files, and tokens. */
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { createToken, pskOfClaims, verifyToken } from '../../../../src/platform/auth/issuer.ts';
import { ClusterKey, derive, generateKey, parseKey } from '../../../../src/platform/auth/key.ts';
import { KEY_VARIABLE, loadKey, loadKeyFile, saveKey } from '../../../../src/platform/auth/key-file.ts';
import { nodePrimitives } from '../../../../src/platform/auth/node-primitives.ts';
import { CLAIMS_BYTES_MAX, decodeClaims, parseToken, type TokenClaims } from '../../../../src/platform/auth/token.ts';

const dir = mkdtempSync(join(tmpdir(), 'hearsay-trust-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));
let fileCount = 0;
const newFile = (): string => join(dir, `key${++fileCount}`);

function errorOf(call: () => unknown): HearsayError {
  try {
    call();
  } catch (error) {
    if (error instanceof HearsayError) return error;
    throw error;
  }
  throw new Error('nothing was thrown');
}

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

describe('a cluster key', () => {
  test('round-trips through its text, even with surrounding white space', () => {
    fc.assert(
      fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), (bytes) => {
        const key = new ClusterKey(bytes);
        expect(key.text()).toMatch(/^hk1_[A-Za-z0-9_-]{43}$/);
        expect(parseKey(` ${key.text()}\r\n`).text()).toBe(key.text());
      }),
    );
    expect(generateKey().text()).not.toBe(generateKey().text());
  });

  test('derives fixed and distinct subkeys', () => {
    const key = new ClusterKey(Uint8Array.from({ length: 32 }, (_, i) => i));
    // RFC 5869 with these labels, computed by openssl: changing one cuts every cluster in two.
    expect([key.sealPsk, key.tokenKey, key.discoveryTag].map(hexOf)).toEqual([
      '2f1e9070b01ae0ba2070c3708d2215a02cd20f782e85e7e108e50fbe19526bc1',
      '0f503b888ddb7982d765a7b539e2761407e4913d4533a722d5fc75fc8221bd84',
      '46df1bf777807012',
    ]);
  });

  test('HKDF matches RFC 5869 (test case 3: no salt, no info)', () => {
    expect(hexOf(derive(new Uint8Array(22).fill(0x0b), '', 42))).toBe(
      '8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d9d201395faa4b61a96c8',
    );
  });

  test.each([
    ['', 'empty'],
    ['  \n', 'empty'],
    ['correct horse battery staple', 'begin with hk1_'],
    [createToken(generateKey(), { mode: 'read', expiresMs: null, prefixes: [''] }).text(), 'token'],
    [`hk1_${'A'.repeat(42)}`, '42 characters'],
    [`hk1_${'A'.repeat(44)}`, '44 characters'],
    [`hk1_${'A'.repeat(42)}+`, 'characters other than'],
    [`hk1_${'A'.repeat(42)}B`, 'last character'],
  ])('is refused, and not echoed, when it is %j', (text, why) => {
    const error = errorOf(() => parseKey(text));
    expect(error.code).toBe('InvalidKey');
    expect(error.message).toContain(why);
    if (text.trim().length > 8) expect(`${inspect(error)}${JSON.stringify(error)}`).not.toContain(text.trim().slice(4));
  });

  test('is hidden when it is printed or serialised', () => {
    const key = generateKey();
    const token = createToken(key, { mode: 'read', expiresMs: null, prefixes: ['a'] });
    const secrets = [key.text().slice(4), hexOf(key.sealPsk), hexOf(key.tokenKey), token.text().slice(-40)];
    for (const each of [key, token, { key, token }, [key, token]]) {
      const shown = `${inspect(each, { depth: 9, showHidden: true })}${JSON.stringify(each)}`;
      expect(secrets.filter((secret) => shown.includes(secret))).toEqual([]);
      expect(shown).not.toContain('Uint8Array');
    }
  });
});

describe('a key file', () => {
  const isPosix = process.platform !== 'win32';

  test('is written atomically, readable only by its owner, and read back', () => {
    const [file, key] = [newFile(), generateKey()];
    saveKey(file, key);
    expect(loadKeyFile(file).text()).toBe(key.text());
    expect(readFileSync(file, 'utf8')).toBe(`${key.text()}\n`);
    if (isPosix) expect(statSync(file).mode & 0o777).toBe(0o600);
    expect(readdirSync(dir).filter((name) => name.endsWith('.tmp'))).toEqual([]);
  });

  test('is not overwritten unless that is requested', () => {
    const [file, old, key] = [newFile(), generateKey(), generateKey()];
    saveKey(file, old);
    expect(errorOf(() => saveKey(file, key))).toMatchObject({ code: 'KeyFileExists', facts: { file } });
    expect(loadKeyFile(file).text()).toBe(old.text());
    saveKey(file, key, { replace: true });
    expect(loadKeyFile(file).text()).toBe(key.text());
    expect(errorOf(() => saveKey(join(dir, 'none', 'key'), key)).code).toBe('KeyFileNotWritable');
    expect(readdirSync(dir).filter((name) => name.endsWith('.tmp'))).toEqual([]);
  });

  test.each([0o640, 0o604, 0o660, 0o610, 0o602])('is refused if others have access: mode %o', (mode) => {
    if (!isPosix) return void process.stdout.write('skipped: files have no POSIX modes on Windows\n');
    const file = newFile();
    saveKey(file, generateKey());
    chmodSync(file, mode);
    const error = errorOf(() => loadKeyFile(file));
    expect(error).toMatchObject({ code: 'KeyFileExposed', facts: { file, mode: mode.toString(8) } });
    expect(error.message).toContain('chmod 600');
  });

  // Windows lets only privileged users create one.
  test.runIf(isPosix)('may be a symlink, lack a newline, and have mode 400', () => {
    const [file, key] = [newFile(), generateKey()];
    writeFileSync(file, key.text(), { mode: 0o400 });
    symlinkSync(file, `${file}-link`);
    expect(loadKeyFile(`${file}-link`).text()).toBe(key.text());
  });

  test('is read as PowerShell and Notepad save it', () => {
    const key = generateKey();
    const file = newFile();
    for (const encoding of ['utf8', 'utf16le'] as const) {
      writeFileSync(file, Buffer.from(`\ufeff${key.text()}\r\n`, encoding), { mode: 0o600 });
      expect(loadKeyFile(file).text()).toBe(key.text());
    }
  });

  test('is refused if it is missing, not a file, too long, or contains no key', () => {
    const [long, wrong, folder] = [newFile(), newFile(), newFile()];
    writeFileSync(long, 'x'.repeat(2000), { mode: 0o600 });
    writeFileSync(wrong, 'secret stuff', { mode: 0o600 });
    mkdirSync(folder, { mode: 0o700 });
    const codes = [newFile(), long, folder, wrong].map((file) => errorOf(() => loadKeyFile(file)).code);
    expect(codes).toEqual(['KeyFileUnreadable', 'KeyFileUnreadable', 'KeyFileUnreadable', 'InvalidKey']);
    expect(errorOf(() => loadKeyFile(wrong)).message).not.toContain('secret stuff');
  });

  test('takes precedence over the environment, and the variable is removed', () => {
    const [file, inFile, inEnv] = [newFile(), generateKey(), generateKey()];
    saveKey(file, inFile);
    const env = { [KEY_VARIABLE]: inEnv.text(), OTHER: 'x' };
    expect(loadKey({ env: { ...env } })?.text()).toBe(inEnv.text());
    expect(loadKey({ file, env })?.text()).toBe(inFile.text());
    expect(env).toEqual({ OTHER: 'x' });
    expect(loadKey({ env })).toBeUndefined();
    expect(loadKey({ env: { [KEY_VARIABLE]: '' } })).toBeUndefined();
    expect(errorOf(() => loadKey({ env: { [KEY_VARIABLE]: 'nonsense' } })).code).toBe('InvalidKey');
    expect(existsSync(file)).toBe(true);
  });
});

const claims: fc.Arbitrary<Omit<TokenClaims, 'id'>> = fc.record({
  mode: fc.constantFrom('read', 'write'),
  expiresMs: fc.option(fc.integer({ min: 1, max: 4_000_000_000 }).map((s) => s * 1000)),
  prefixes: fc
    .uniqueArray(fc.string({ unit: 'grapheme', maxLength: 20 }), { minLength: 1, maxLength: 20 })
    .map((prefixes) => prefixes.toSorted()),
});

const valid = { isRevoked: () => false, nowMs: 0 };

describe('a token', () => {
  test('round-trips through its text, and a member derives its secret from its claims', () => {
    const key = generateKey();
    fc.assert(
      fc.property(claims, (wanted) => {
        const token = createToken(key, wanted);
        const read = parseToken(`\n ${token.text()} `);
        expect(read.claims).toEqual({ ...wanted, id: token.claims.id });
        expect(hexOf(read.sealPsk(nodePrimitives))).toBe(hexOf(pskOfClaims(key, read.claimBytes)));
        expect(verifyToken(token.text(), key, valid)).toEqual(token.claims);
      }),
    );
  });

  test('is valid in only one cluster, and changing any bit invalidates it', () => {
    const key = generateKey();
    const token = createToken(key, { mode: 'read', expiresMs: 9_000, prefixes: ['a', 'b'] });
    expect(errorOf(() => verifyToken(token.text(), generateKey(), valid)).code).toBe('InvalidToken');
    const bytes = Buffer.from(token.text().slice(4), 'base64url');
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const changed = Buffer.from(bytes);
      changed[bit >> 3]! ^= 1 << (bit & 7);
      expect(errorOf(() => verifyToken(`ht1_${changed.toString('base64url')}`, key, valid)).code).toBe('InvalidToken');
    }
  });

  test('becomes invalid at the second of its expiry, or when its id is revoked', () => {
    const key = generateKey();
    const token = createToken(key, { mode: 'write', expiresMs: 1_500, prefixes: [''] }, '00000000000000ff');
    expect(token.claims.expiresMs).toBe(2_000);
    const check = (nowMs: number, revoked = ''): unknown =>
      verifyToken(token.text(), key, { nowMs, isRevoked: (id) => id === revoked });
    expect(check(1_999)).toEqual(token.claims);
    expect(errorOf(() => check(2_000)).code).toBe('TokenExpired');
    expect(errorOf(() => check(0, '00000000000000ff'))).toMatchObject({ code: 'TokenRevoked' });
  });

  test.each([
    ['no prefixes', { prefixes: [] }],
    ['too many prefixes', { prefixes: Array.from({ length: 101 }, (_, i) => `${i}`) }],
    ['too long prefixes', { prefixes: ['x'.repeat(CLAIMS_BYTES_MAX)] }],
    ['a lone surrogate', { prefixes: ['\ud800'] }],
    ['a prefix that is not a string', { prefixes: [7 as unknown as string] }],
    ['an expiry of 0', { expiresMs: 0 }],
    ['an expiry that is not a number', { expiresMs: Number.NaN }],
    ['an expiry that is too large', { expiresMs: Number.MAX_SAFE_INTEGER }],
    ['an unknown mode', { mode: 'all' as 'read' }],
  ])('cannot be created with %s', (_, wrong) => {
    const good = { mode: 'read', expiresMs: null, prefixes: ['a'] } as const;
    expect(errorOf(() => createToken(generateKey(), { ...good, ...wrong })).code).toBe('InvalidToken');
  });

  test('duplicate or reordered prefixes give the same token', () => {
    const key = generateKey();
    const make = (prefixes: string[]) =>
      createToken(key, { mode: 'read', expiresMs: null, prefixes }, 'ab'.repeat(8)).text();
    expect(make(['b', 'a', 'b'])).toBe(make(['a', 'b']));
  });

  test.each([
    '',
    'ht1_',
    'ht1_AAAA',
    'nonsense',
    `ht1_${'A'.repeat(9_000)}`,
    generateKey().text(),
    'ht1_AQ==',
    'ht1_!!',
  ])('is refused and not echoed: %j', (text) => {
    const error = errorOf(() => parseToken(text));
    expect(error.code).toBe('InvalidToken');
    if (text.length > 12) expect(error.message).not.toContain(text.slice(4, 20));
  });

  test('claims are parsed safely from arbitrary bytes, and have one canonical encoding', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
        expect(errorOf(() => decodeClaims(bytes)).code).toBe('InvalidToken');
      }),
      { numRuns: 2_000 },
    );
    // Version 1, an id, read, an expiry of 1 s in two bytes instead of one, one empty prefix.
    const long = [1, ...new Uint8Array(8), 0, 0x81, 0, 1, 0];
    expect(errorOf(() => decodeClaims(Uint8Array.from(long))).code).toBe('InvalidToken');
    expect(decodeClaims(Uint8Array.from([...long.slice(0, 10), 1, 1, 0])).expiresMs).toBe(1_000);
  });
});
