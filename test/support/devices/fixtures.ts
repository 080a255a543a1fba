/**
 * The fixtures of devices that have been offline with unsent work, in test/fixtures/devices. Each release has a leaf in
 * Node, and from 0.1.0b on a page. A fixture also has the member that the device last synced with.
 */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gunzipSync, gzipSync } from 'node:zlib';
import { RELEASE } from '../../../src/runtime/options/release.ts';
import RELEASED from '../../fixtures/releases.json' with { type: 'json' };
import type { SiteData } from './site-data.ts';

export type Release = keyof typeof RELEASED | typeof RELEASE;
export type Kind = 'leaf' | 'page';

/** Includes the current version, whose commit is listed only after its release. */
export const RELEASES = [...new Set([...Object.keys(RELEASED), RELEASE])] as readonly Release[];

/** The first release with each feature. */
const SINCE = {
  pages: '0.1.0b',
  documents: '0.1.0b',
  /** Tokens of users, write rules, and the lists of unsaved work. */
  accounts: '0.1.0c',
  /** A leaf remembers which of its unsent records were one batch. */
  batches: '0.1.0c',
  files: '0.1.0c',
  /** A closing tab leaves its pending writes in `localStorage`. */
  rescue: '0.1.0c',
  /** `open({ space })`. */
  storeOfSpace: '0.1.0c',
  /** `store.space(name)` on a device, and files in a space. */
  spaces: '0.2.0',
  /** An undo names the write that it reverts. */
  undo: '0.2.0',
  blocks: '0.3.0',
  /** A delete writes a mark, and erases nothing. */
  marks: '0.7.0',
} as const satisfies Record<string, Release>;

export const has = (release: Release, feature: keyof typeof SINCE): boolean =>
  RELEASES.indexOf(release) >= RELEASES.indexOf(SINCE[feature]);

export const kindsOf = (release: Release): Kind[] => (has(release, 'pages') ? ['leaf', 'page'] : ['leaf']);

/** The user's rights since the device went offline. */
export const RIGHTS = {
  user: 'ann',
  write: ['app/', 'files/', 'todos/'],
  spaces: [{ prefix: 'team:', mode: 'write' }],
} as const;

export const SPACES = {
  /** The device has synced it. */
  synced: 'team:1',
  /** It was created offline. */
  unsent: 'team:2',
  /** It has a store of its own. */
  alone: 'team:3',
} as const;

/** The contents of a directory's files in base64, by path. */
export type Directory = Readonly<Record<string, string>>;

export interface DeviceFixture {
  readonly atMs: number;
  /** The cluster key. */
  readonly key: string;
  /** A listed token, for a release without accounts. */
  readonly token?: string;
  readonly member: Directory;
  /** The leaf's directory is `store`, as a crash leaves it. That of `SPACES.alone` is `alone`, and was closed. */
  readonly leaf?: Directory;
  readonly page?: SiteData;
}

export const fileOf = (release: Release, kind: Kind): string =>
  fileURLToPath(new URL(`../../fixtures/devices/${release}-${kind}.json.gz`, import.meta.url));

export const readFixture = (release: Release, kind: Kind): DeviceFixture =>
  JSON.parse(gunzipSync(readFileSync(fileOf(release, kind))).toString());

export const writeFixture = (release: Release, kind: Kind, fixture: DeviceFixture): void =>
  writeFileSync(fileOf(release, kind), gzipSync(JSON.stringify(fixture), { level: 9 }));

/** Leaves out the lock files. */
export function readDirectory(dir: string): Directory {
  const paths = readdirSync(dir, { recursive: true, encoding: 'utf8' });
  const files = paths.filter((path) => statSync(join(dir, path)).isFile() && !/lock/.test(path));
  return Object.fromEntries(files.map((path) => [path, readFileSync(join(dir, path), 'base64')]));
}

export function writeDirectory(dir: string, files: Directory): void {
  for (const [path, contents] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), contents, 'base64');
  }
}
