/**
 * Finds when the chain above a certificate expires. Clients refuse a valid certificate whose issuer has expired.
 *
 * It knows the issuers in the certificate's file and in `NODE_EXTRA_CA_CERTS`, which is where a private root is.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';

/** Returns the wall-clock time at which the first issuer expires, or Infinity if none is known. */
export function issuersExpiryOf(pem: string): number {
  const [own, ...chain] = certificatesIn(pem);
  // A renewed authority can keep its name and key. Clients then use the copy that is still valid.
  const known = [...chain, ...certificatesIn(extraAuthorities())].toSorted((a, b) => expiryOf(b) - expiryOf(a));
  const issuers: X509Certificate[] = [];
  let subject = own;
  while (subject !== undefined && subject.issuer !== subject.subject) {
    const issued = subject;
    subject = known.find((each) => !issuers.includes(each) && issued.checkIssued(each));
    if (subject !== undefined) issuers.push(subject);
  }
  return Math.min(...issuers.map(expiryOf));
}

const expiryOf = ({ validTo }: X509Certificate): number => Date.parse(validTo);

/** Leaves out what is malformed. */
function certificatesIn(pem: string): X509Certificate[] {
  return (pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).flatMap((block) => {
    try {
      return [new X509Certificate(block)];
    } catch {
      return [];
    }
  });
}

/** Node itself warns of a file that it cannot read. */
function extraAuthorities(): string {
  const file = process.env['NODE_EXTRA_CA_CERTS'];
  try {
    return file === undefined ? '' : readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}
