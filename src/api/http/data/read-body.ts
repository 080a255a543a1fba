/**
 * Lets a PUT take the whole response of a GET as its body. The URL says where to write, so this can also copy a value.
 *
 *     { key, type, value, ttlMs }                  becomes { value, ttlMs }, with that type
 *     { key, values: [{ type, value, ttlMs }] }    the same. Among several, the URL's type chooses.
 */
import { invalidRequest } from '../request.ts';
import type { Body } from '../route.ts';

/** Returns undefined for any other body. Unknown fields are kept, so that validation refuses them. Throws `InvalidRequest`. */
export function unwrapRead(sent: Body, asked: string | undefined): { body: Body; type: string } | undefined {
  if (typeof sent['key'] !== 'string') return undefined;
  const { key: _key, fields: _fields, values, ...outer } = sent;
  const items = values === undefined ? [outer] : values;
  if (!Array.isArray(items) || items.length === 0 || items.some((item) => typeof item?.type !== 'string'))
    return undefined;
  const [beside] = values === undefined ? [] : Object.keys(outer);
  if (beside !== undefined) throw invalidRequest(`The body cannot have '${beside.slice(0, 80)}' beside 'values'.`);
  const [item, other] = (items as Body[]).filter(({ type }) => asked === undefined || type === asked);
  if (item === undefined) throw invalidRequest(`The URL has type=${asked}, but the body has no value of that type.`);
  if (other !== undefined) throw invalidRequest("The body has several values. Choose one with 'type' in the URL.");
  const { type, kinds: _kinds, conflicts: _conflicts, ...body } = item;
  return { body, type: type as string };
}
