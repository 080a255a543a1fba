/**
 * The cluster key: 32 random bytes that only the members of a cluster hold. Any peer that proves that it has the key is
 * accepted as a member.
 *
 * The key's text form is `hk1_` followed by 43 base64url characters. Only `text()` reveals it; logs, `JSON.stringify`
 * and error messages do not. Other code uses only keys derived from it. Each comes from HKDF (RFC 5869) with its own
 * label, so none reveals anything about another. The labels, and what they yield:
 *
 *     hearsay seal 1         the pre-shared key of the handshake (transport/seal.ts)
 *     hearsay discovery 1    8 bytes that identify the key, also in announcements; not secret
 *     hearsay cluster 1      from the pre-shared key: the id of a cluster that is bootstrapped with this key
 *     hearsay token 1        the key from which token secrets are derived (token.ts)
 *
 * The labels must not change. Members of different releases must derive the same keys, and issued tokens depend on
 * them.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { hide } from './hide.ts';
import { nodePrimitives } from './node-primitives.ts';

export const KEY_BYTES = 32;
export const DISCOVERY_TAG_BYTES = 8;

const PREFIX = 'hk1_';
const NO_SALT = new Uint8Array(0);
const TEXT = /^hk1_[A-Za-z0-9_-]{43}$/;

export class ClusterKey {
  readonly #bytes: Uint8Array;
  /** Internal: the pre-shared key for handshakes between members. Secret. */
  readonly sealPsk: Uint8Array;
  /** Internal: the key from which token secrets are derived. Secret. */
  readonly tokenKey: Uint8Array;
  /** Internal: identifies the cluster. It is not secret and grants no access. */
  readonly discoveryTag: Uint8Array;
  /** Names the key in `hearsay key status` and in logs: 16 hexadecimal digits. It is not secret. */
  readonly id: string;
  /** Internal: the cluster id that a new member assumes until it meets one of another cluster. It is not secret. */
  readonly foundingId: string;

  /** Copies `bytes`, which must have length `KEY_BYTES`. */
  constructor(bytes: Uint8Array) {
    if (bytes.length !== KEY_BYTES) throw invalid(`it has ${bytes.length} bytes instead of ${KEY_BYTES}`);
    this.#bytes = bytes.slice();
    this.sealPsk = derive(bytes, 'hearsay seal 1', KEY_BYTES);
    this.tokenKey = derive(bytes, 'hearsay token 1', KEY_BYTES);
    this.discoveryTag = derive(bytes, 'hearsay discovery 1', DISCOVERY_TAG_BYTES);
    this.id = Buffer.from(this.discoveryTag).toString('hex');
    this.foundingId = Buffer.from(derive(this.sealPsk, 'hearsay cluster 1', 16)).toString('hex');
    hide(this, 'ClusterKey');
  }

  /** Returns the secret key as text, to save it or show it on request. */
  text(): string {
    return PREFIX + Buffer.from(this.#bytes).toString('base64url');
  }

  toJSON(): string {
    return 'ClusterKey(hidden)';
  }
}

/** Returns a new random cluster key. Its `text()` returns the secret. */
export const generateKey = (): ClusterKey => new ClusterKey(nodePrimitives.randomBytes(KEY_BYTES));

/** Ignores surrounding whitespace. Throws `InvalidKey`, whose message never quotes the input. */
export function parseKey(text: string): ClusterKey {
  const trimmed = text.trim();
  if (trimmed === '') throw invalid('it is empty');
  if (trimmed.startsWith('ht1_')) throw invalid('this is a token for a leaf, and a cluster key begins with hk1_');
  if (!trimmed.startsWith(PREFIX)) throw invalid(`it does not begin with ${PREFIX}`);
  const length = trimmed.length - PREFIX.length;
  if (length !== 43)
    throw invalid(`it has ${length} characters after ${PREFIX} instead of 43, so it is truncated or has extra text`);
  if (!TEXT.test(trimmed)) throw invalid(`it has characters other than A–Z, a–z, 0–9, "-" and "_"`);
  const key = new ClusterKey(Buffer.from(trimmed.slice(PREFIX.length), 'base64url'));
  // The last character has two unused bits. Nonzero ones are a typo that would otherwise go unnoticed.
  if (key.text() !== trimmed) throw invalid('its last character is wrong');
  return key;
}

/** HKDF-SHA256. It needs no salt, because the input is already uniformly random. */
export const derive = (secret: Uint8Array, label: string, byteCount: number): Uint8Array =>
  nodePrimitives.hkdf(secret, NO_SALT, label, byteCount);

function invalid(what: string): HearsayError {
  const how = `Copy it again from "hearsay invite" or from a member's key file.`;
  return new HearsayError('InvalidKey', `Invalid cluster key: ${what}. ${how}`);
}
