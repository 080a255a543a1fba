/**
 * Reads and validates the certificate and key before an HTTPS server uses them. TLS libraries report the same mistakes
 * less clearly, and some only when the first client connects.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { asciiOf } from '../../../platform/system/ascii.ts';
import { issuersExpiryOf } from './issuers.ts';

/** The TLS credentials for `createHttpServer`. */
export interface Certificate {
  /** PEM: the server's certificate, followed by the intermediate certificates. */
  readonly cert: string;
  /** PEM. */
  readonly key: string;
  /** Wall-clock time from which the certificate is valid. */
  readonly startsMs: number;
  /** Wall-clock time at which the certificate expires. */
  readonly expiresMs: number;
  /** The same for the first of its known issuers. Infinity if none is known. */
  readonly issuersExpireMs: number;
}

/**
 * Reads both PEM files. Throws `InvalidCertificate` if a file is unreadable, the certificate or key is missing, or the
 * key is encrypted or does not match. An expired certificate is accepted so that the node still starts; check
 * `expiresMs`.
 */
export function readCertificate(certFile: string, keyFile: string): Certificate {
  return checkPair(read(certFile), read(keyFile), certFile, keyFile);
}

/**
 * Returns `current` if the files have not changed. Throws like `readCertificate`, and also if the new certificate is
 * outside its validity period while `current` is not.
 */
export async function rereadCertificate(certFile: string, keyFile: string, current: Certificate): Promise<Certificate> {
  const cert = await reread(certFile, current.cert);
  const key = await reread(keyFile, current.key);
  if (cert === current.cert && key === current.key) return current;
  const renewed = checkPair(cert, key, certFile, keyFile);
  if (isValidNow(renewed) || !isValidNow(current)) return renewed;
  throw invalid(certFile, renewed.startsMs > Date.now() ? 'it is not valid yet' : 'it has expired');
}

const isValidNow = ({ startsMs, expiresMs }: Certificate): boolean => startsMs <= Date.now() && Date.now() <= expiresMs;

function checkPair(cert: string, key: string, certFile: string, keyFile: string): Certificate {
  const parsed = parseCertificate(cert, certFile);
  if (!parsed.checkPrivateKey(parseKey(key, keyFile))) {
    throw invalid(keyFile, `the key does not match the certificate in ${certFile}`);
  }
  try {
    // Only this finds a truncated chain, or a key that is too weak.
    createSecureContext({ cert, key });
  } catch (error) {
    throw invalid(certFile, `the TLS library rejects it (${(error as Error).message})`, error);
  }
  return {
    cert,
    key,
    startsMs: Date.parse(parsed.validFrom),
    expiresMs: Date.parse(parsed.validTo),
    issuersExpireMs: issuersExpiryOf(cert),
  };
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
    throw unreadable(file, error);
  }
}

/** A pipe can be read only once, and another attempt might never return. It keeps its `known` text. */
async function reread(file: string, known: string): Promise<string> {
  try {
    const stats = await stat(file);
    return stats.isFile() || stats.isDirectory() ? asciiOf(await readFile(file)) : known;
  } catch (error) {
    throw unreadable(file, error);
  }
}

const unreadable = (file: string, error: unknown): HearsayError =>
  invalid(file, `it cannot be read (${(error as Error).message})`, error);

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
