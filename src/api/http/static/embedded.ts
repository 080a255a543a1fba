/** Looks up a file of a build that is embedded in an app's bundle (src/platform/builds.ts). */
import { createHash } from 'node:crypto';
import { gunzipSync } from 'node:zlib';
import type { EmbeddedFiles } from '../../../platform/system/embedded-builds.ts';

export interface EmbeddedFile {
  readonly file: string;
  readonly plain: Buffer;
  readonly gzipped: Buffer;
  readonly etag: string;
}

/** The files that were requested so far. All files together take about 1.2 MB. */
const decoded = new WeakMap<EmbeddedFiles, Record<string, EmbeddedFile>>();

/** `path` may begin with a slash. Returns undefined if the build has no such file. */
export function embeddedAt(files: EmbeddedFiles, path: string): EmbeddedFile | undefined {
  const file = path.replace(/^\//, '') || 'index.html';
  if (!Object.hasOwn(files, file)) return undefined;
  const known = decoded.get(files) ?? {};
  decoded.set(files, known);
  return (known[file] ??= decode(file, Buffer.from(files[file] as string, 'base64')));
}

function decode(file: string, gzipped: Buffer): EmbeddedFile {
  const etag = `W/"${createHash('sha256').update(gzipped).digest('base64url')}"`;
  return { file, plain: gunzipSync(gzipped), gzipped, etag };
}
