/** Certificates from mkcert, as docs/lan/TABLETS.md makes them. The authority stays in a directory, and nothing is installed. */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';

/** Paths of PEM files. */
export interface Certificates {
  readonly authority: string;
  readonly cert: string;
  readonly key: string;
}

/** Makes a certificate for `hosts`, which are names or addresses. Calls with the same `dir` share one authority. */
export function mkcert(dir: string, hosts: readonly string[]): Certificates {
  mkdirSync(dir, { recursive: true });
  const [cert, key] = [join(dir, `${hosts[0]}.pem`), join(dir, `${hosts[0]}.key`)];
  execFileSync('mkcert', ['-ecdsa', '-cert-file', cert, '-key-file', key, ...hosts], {
    env: { ...process.env, CAROOT: dir },
    stdio: 'pipe',
  });
  return { authority: join(dir, 'rootCA.pem'), cert, key };
}
