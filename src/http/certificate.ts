/**
 * The certificate and key of an https server, read and checked before the server is made: TLS libraries report the same
 * mistakes in their own words, some of them only when the first client comes.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { HearsayError } from '../../crdts/error.ts';
import { asciiOf } from '../system/ascii.ts';

/** What `createHttpServer` takes to speak TLS. */
export interface Certificate {
  /** PEM: the server's certificate, then those that lead to a root. */
  readonly cert: string;
  /** PEM. */
  readonly key: string;
  /** Wall time from which clients will refuse it. */
  readonly expiresMs: number;
}

/**
 * Reads both files (PEM). Throws `InvalidCertificate`: unreadable, no certificate, no key, an encrypted key, or one that is
 * not the certificate's. One that has expired is not refused, since a node behind it should still start: look at `expiresMs`.
 */
export function readCertificate(certFile: string, keyFile: string): Certificate {
  const cert = read(certFile);
  const key = read(keyFile);
  const parsed = parseCertificate(cert, certFile);
  if (!parsed.checkPrivateKey(parseKey(key, keyFile))) {
    throw invalid(keyFile, `it is not the key of the certificate in ${certFile}`);
  }
  return { cert, key, expiresMs: Date.parse(parsed.validTo) };
}

/** The certificates that `dialWebSocket` trusts, from a file (PEM). Throws `InvalidCertificate`. */
export function readAuthority(file: string): string {
  const text = read(file);
  parseCertificate(text, file);
  return text;
}

function read(file: string): string {
  try {
    return asciiOf(readFileSync(file));
  } catch (error) {
    throw invalid(file, `it cannot be read: ${(error as Error).message}`, error);
  }
}

function parseCertificate(text: string, file: string): X509Certificate {
  try {
    return new X509Certificate(text);
  } catch (error) {
    throw invalid(file, 'there is no certificate in it (PEM: -----BEGIN CERTIFICATE-----)', error);
  }
}

function parseKey(text: string, file: string): KeyObject {
  if (text.includes('ENCRYPTED'))
    throw invalid(file, 'the key is encrypted: store it without a passphrase, of mode 600');
  try {
    return createPrivateKey(text);
  } catch (error) {
    throw invalid(file, 'there is no private key in it (PEM: -----BEGIN PRIVATE KEY-----)', error);
  }
}

function invalid(file: string, why: string, cause?: unknown): HearsayError {
  return new HearsayError('InvalidCertificate', `${file} cannot be used for TLS: ${why}`, { file }, cause);
}
