/**
 * Hashes a write request, so that another request under the same idempotency key is refused instead of dropped.
 * Source: draft-ietf-httpapi-idempotency-key-header, which calls this the fingerprint.
 *
 * A retry need not have the same bytes. It may order its fields differently, or wait for another quorum. And a typed
 * collection computes its request from the row that it has just read:
 *
 * - It generates positions and default values anew, so they are not hashed.
 * - It omits the edits that the first attempt has made, and the deletes of children that are gone. Those are *optional*.
 *
 * The digests are stored and replicated (src/core/quorum/attempt-notes.ts), and a retry may reach a member of another
 * release. So the digest of a given request must not change, or that member would refuse the retry.
 */
import { hash } from 'node:crypto';
import type { RequestDigest } from '../../core/quorum/attempt-notes.ts';
import type { Body, Call } from './route.ts';

/** The parameters that say how to wait, and not what to write. */
const WAITING = ['w', 'sloppy', 'timeoutMs'];

/** A body that is nested more deeply could overflow the stack. Its write is refused, because no value may be that deep. */
const DEPTH_MAX = 500;

/** The body must have been validated. */
export function requestDigestOf({
  method,
  part,
  query,
  body,
}: Pick<Call, 'method' | 'part' | 'query' | 'body'>): RequestDigest {
  const fixed: unknown[] = [method, part, query.except(WAITING)];
  const optional: unknown[] = [];
  for (const operation of (body['operations'] ?? [body]) as readonly Body[]) {
    const { edits = [], positions = [], ...rest } = operation as Body & { edits?: Body[]; positions?: Body[] };
    if (rest['op'] === 'delete') optional.push(rest);
    else fixed.push(rest, positions.length > 0);
    for (const edit of edits) if (edit['isDefault'] !== true) optional.push([fixed.length, edit]);
  }
  return { fixed: digestOfJson(fixed), optional: optional.map(digestOfJson) };
}

/** Returns 48 bits that do not depend on the order of an object's fields. */
export function digestOfJson(json: unknown): number {
  const text = JSON.stringify(canonical(json, DEPTH_MAX));
  return Number.parseInt(hash('sha256', text).slice(0, 12), 16);
}

function canonical(json: unknown, depthLeft: number): unknown {
  if (typeof json !== 'object' || json === null) return json;
  if (depthLeft === 0) return null;
  if (Array.isArray(json)) return json.map((item) => canonical(item, depthLeft - 1));
  const names = Object.keys(json).sort();
  return Object.fromEntries(names.map((name) => [name, canonical((json as Body)[name], depthLeft - 1)]));
}
