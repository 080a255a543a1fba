/**
 * Downloads a provider's public keys (RFC 7517), from a configured URL or by OpenID Connect Discovery 1.0, section 4.
 *
 * Only the configuration and the provider choose what is requested: never a token. Redirects are not followed.
 */
import type { JWK } from 'jose';
import { reasonOf } from '../../../platform/system/network-reason.ts';
import { isSecureUrl, type OidcOptions } from './options.ts';

/** Large providers publish about 20 kB. */
const DOCUMENT_BYTES_MAX = 256 * 1_024;
/** A token without a key id is tried against every key. */
const KEYS_MAX = 100;

type Document = Readonly<Record<string, unknown>>;

/** Throws an error whose message is a sentence for the operator. */
export async function fetchKeys({ issuer, jwksUrl }: OidcOptions, signal: AbortSignal): Promise<JWK[]> {
  const url = jwksUrl ?? (await discover(issuer, signal));
  const { keys } = await fetchDocument(url, signal);
  if (!Array.isArray(keys)) throw new Error(`${url} is not a JSON Web Key Set.`);
  if (keys.length > KEYS_MAX) throw new Error(`${url} has more than ${KEYS_MAX} keys.`);
  return keys.filter(isObject);
}

async function discover(issuer: string, signal: AbortSignal): Promise<string> {
  const url = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`;
  const { issuer: named, jwks_uri: keysUrl } = await fetchDocument(url, signal);
  if (named !== issuer)
    throw new Error(`${url} names the issuer ${quoted(named)}, but ${quoted(issuer)} is configured.`);
  // A remote provider must not point to a port on this machine.
  if (isSecureUrl(keysUrl) && (isHttps(keysUrl) || !isHttps(issuer))) return keysUrl;
  throw new Error(`${url} has the jwks_uri ${quoted(keysUrl)}, which is not an https URL.`);
}

async function fetchDocument(url: string, signal: AbortSignal): Promise<Document> {
  let document: unknown;
  try {
    const headers = { accept: 'application/json, application/jwk-set+json' };
    document = JSON.parse(await textOf(await fetch(url, { headers, redirect: 'manual', signal })));
  } catch (error) {
    const why = error instanceof SyntaxError ? 'the response is not JSON' : (reasonOf(error) ?? 'connection refused');
    throw new Error(`Cannot fetch ${url}: ${why}.`, { cause: error });
  }
  if (isObject(document)) return document;
  throw new Error(`${url} is not a JSON object.`);
}

async function textOf({ status, body }: Response): Promise<string> {
  if (status !== 200) {
    await body?.cancel();
    throw new Error(`status ${status}`);
  }
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of (body ?? []) as AsyncIterable<Uint8Array>) {
    bytes += chunk.length;
    if (bytes > DOCUMENT_BYTES_MAX) throw new Error(`the response is larger than ${DOCUMENT_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

const isHttps = (url: string): boolean => new URL(url).protocol === 'https:';

const isObject = (value: unknown): value is Document =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Shortens a value from a provider or a token for a message. */
export const quoted = (value: unknown): string => (JSON.stringify(value) ?? 'none').slice(0, 200);
