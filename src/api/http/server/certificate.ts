/**
 * Reads and validates the certificate and key before an HTTPS server is created. TLS libraries report the same mistakes
 * less clearly, and some only when the first client connects.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { HearsayError } from '../../../../crdts/error.ts';
import { asciiOf } from '../../../platform/system/ascii.ts';

/** The TLS credentials for `createHttpServer`. */
export interface Certificate {
  /** PEM: the server's certificate, followed by the intermediate certificates. */
  readonly cert: string;
  /** PEM. */
  readonly key: string;
  /** Wall-clock time at which the certificate expires. */
  readonly expiresMs: number;
}

/**
 * Reads both PEM files. Throws `InvalidCertificate` if a file is unreadable, the certificate or key is missing, or the
 * key is encrypted or does not match. An expired certificate is accepted so that the node still starts; check
 * `expiresMs`.
 */
export function readCertificate(certFile: string, keyFile: string): Certificate {
  const cert = read(certFile);
  const key = read(keyFile);
  const parsed = parseCertificate(cert, certFile);
  if (!parsed.checkPrivateKey(parseKey(key, keyFile))) {
    throw invalid(keyFile, `the key does not match the certificate in ${certFile}`);
  }
  return { cert, key, expiresMs: Date.parse(parsed.validTo) };
}

/** Reads the CA certificates for `dialWebSocket` from a PEM file. Throws `InvalidCertificate`. */
export function readAuthority(file: string): string {
  const text = read(file);
  parseCertificate(text, file);
  return text;
}

function read(file: string): string {
  try {
    return asciiOf(readFileSync(file));
  } catch (error) {
    throw invalid(file, `it cannot be read (${(error as Error).message})`, error);
  }
}

function parseCertificate(text: string, file: string): X509Certificate {
  try {
    return new X509Certificate(text);
  } catch (error) {
    throw invalid(file, 'it contains no certificate. Expected PEM (-----BEGIN CERTIFICATE-----)', error);
  }
}

function parseKey(text: string, file: string): KeyObject {
  if (text.includes('ENCRYPTED'))
    throw invalid(file, 'the key is encrypted. Store it without a passphrase, in a file with mode 600');
  try {
    return createPrivateKey(text);
  } catch (error) {
    throw invalid(file, 'it contains no private key. Expected PEM (-----BEGIN PRIVATE KEY-----)', error);
  }
}

function invalid(file: string, why: string, cause?: unknown): HearsayError {
  return new HearsayError('InvalidCertificate', `Cannot use ${file} for TLS: ${why}.`, { file }, cause);
}
