/**
 * The cluster key: 32 random bytes that every member of a cluster holds, and nobody else. Who proves it is a member.
 *
 * As text it is `hk1_` and 43 characters of base64url. Nothing but `text()` shows it: not a log line, not `JSON.stringify`,
 * not an error message; the bytes themselves leave this file only as what is derived from them, each by HKDF (RFC 5869)
 * under a label of its own, so that none of them tells anything about another:
 *
 *     hearsay seal 1         the pre-shared key of the handshake (transport/seal.ts)
 *     hearsay discovery 1    8 bytes that tell clusters apart in announcements; not secret
 *     hearsay token 1        the key under which the secrets of tokens are made (token.ts)
 */
import { HearsayError } from '../../crdts/error.ts';
import { hide } from './hide.ts';
import { nodePrimitives } from './node-primitives.ts';

export const KEY_BYTES = 32;
export const DISCOVERY_TAG_BYTES = 8;

const PREFIX = 'hk1_';
const NO_SALT = new Uint8Array(0);
const TEXT = /^hk1_[A-Za-z0-9_-]{43}$/;

export class ClusterKey {
  readonly #bytes: Uint8Array;
  /** What both sides of a handshake between members mix in. Secret. */
  readonly sealPsk: Uint8Array;
  /** What the secrets of tokens are made with. Secret. */
  readonly tokenKey: Uint8Array;
  /** Tells clusters apart; whoever has it can do nothing with it. */
  readonly discoveryTag: Uint8Array;

  /** `bytes`: `KEY_BYTES` of them, which are copied. */
  constructor(bytes: Uint8Array) {
    if (bytes.length !== KEY_BYTES) throw invalid(`it has ${bytes.length} bytes and not ${KEY_BYTES}`);
    this.#bytes = bytes.slice();
    this.sealPsk = derive(bytes, 'hearsay seal 1', KEY_BYTES);
    this.tokenKey = derive(bytes, 'hearsay token 1', KEY_BYTES);
    this.discoveryTag = derive(bytes, 'hearsay discovery 1', DISCOVERY_TAG_BYTES);
    hide(this, 'ClusterKey');
  }

  /** The key itself, for a file or a person who asked for it. */
  text(): string {
    return PREFIX + Buffer.from(this.#bytes).toString('base64url');
  }

  toJSON(): string {
    return 'ClusterKey(hidden)';
  }
}

export const generateKey = (): ClusterKey => new ClusterKey(nodePrimitives.randomBytes(KEY_BYTES));

/** White space around the key is ignored. Throws `InvalidKey`, which never quotes what it was given. */
export function parseKey(text: string): ClusterKey {
  const trimmed = text.trim();
  if (trimmed === '') throw invalid('it is empty');
  if (trimmed.startsWith('ht1_'))
    throw invalid('this is a token, as leaves have; the key of the cluster begins with hk1_');
  if (!trimmed.startsWith(PREFIX)) throw invalid(`it does not begin with ${PREFIX}`);
  const length = trimmed.length - PREFIX.length;
  if (length !== 43)
    throw invalid(`${length} characters follow ${PREFIX}, and 43 should: it was cut, or something was added`);
  if (!TEXT.test(trimmed)) throw invalid(`it has characters that are none of A–Z, a–z, 0–9, "-" and "_"`);
  const key = new ClusterKey(Buffer.from(trimmed.slice(PREFIX.length), 'base64url'));
  // The last character has two bits that stand for nothing; other ones are a typing error that would go unnoticed.
  if (key.text() !== trimmed) throw invalid('its last character is wrong');
  return key;
}

/** HKDF-SHA256 without a salt: the input is as good as random already. */
export const derive = (secret: Uint8Array, label: string, byteCount: number): Uint8Array =>
  nodePrimitives.hkdf(secret, NO_SALT, label, byteCount);

function invalid(what: string): HearsayError {
  const how = 'copy it again from "hearsay invite", or from the file that a member has it in';
  return new HearsayError('InvalidKey', `this is not the key of a cluster: ${what}; ${how}`);
}
