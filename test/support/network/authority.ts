/** Makes certificates for loopback with openssl. */
import { execFileSync } from 'node:child_process';

export interface Pair {
  readonly cert: string;
  readonly key: string;
}

let count = 0;

/** Writes `stem`.pem and `stem`.key, which only its owner can read. Without an issuer, it signs itself. */
export function certify(stem: string, days: number, issuer?: Pair): Pair {
  const pair = { cert: `${stem}.pem`, key: `${stem}.key` };
  const kind = ['-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', String(days)];
  const subject = ['-subj', `/CN=test ${++count}`, '-addext', 'subjectAltName=IP:127.0.0.1'];
  const signer = issuer === undefined ? [] : ['-CA', issuer.cert, '-CAkey', issuer.key];
  execFileSync('openssl', ['req', ...kind, ...subject, ...signer, '-keyout', pair.key, '-out', pair.cert], {
    stdio: 'pipe',
  });
  return pair;
}
