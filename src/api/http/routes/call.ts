/** The route that runs one of the app's server functions for the user of the token. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { fromJson, toJson } from '../json.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { object, TEXT } from '../schema.ts';

/**
 * The errors of a function that reach its caller, without their facts. Many other codes, such as `NotReady`, tell a
 * client that the request has not run and may be repeated, but the function may already have written.
 */
const REFUSALS: readonly string[] = ['InvalidRequest', 'NotFound', 'NotPermitted'];

export const CALL_ROUTE: Route = {
  method: 'POST',
  path: '/v1/call',
  /** It needs a user token. See [server functions](docs/backend/BACKEND.md). */
  summary: "Run one of the app's server functions as the token's user",
  // The function decides who may do what, so the token needs no keys.
  scope: 'spaces',
  needs: 'read',
  body: object({ name: { ...TEXT, maxLength: 200 }, 'input?': { description: 'Any value, in tagged JSON.' } }),
  answer: json(object({ 'result?': { description: 'What the function has returned, in tagged JSON.' } })),
  codes: ['InvalidValue', 'NotFound', 'ValueTooDeep'],
  handle: run,
};

async function run({ body, caller: { token }, context: { functions = {} }, signal }: Call): Promise<Answer> {
  if (token?.user === undefined)
    throw new HearsayError('NotPermitted', 'A server function needs a user. Send a user token.');
  const name = body['name'] as string;
  const called = Object.hasOwn(functions, name) ? functions[name] : undefined;
  if (called === undefined) {
    const text = `This member has no function ${JSON.stringify(name)}. Check the name, and the option functions.`;
    throw new HearsayError('NotFound', text);
  }
  const input = body['input'] === undefined ? undefined : fromJson(body['input']);
  const call = { user: token.user, claims: token.claims ?? {}, input, signal: signal() };
  try {
    const result = await called(call);
    return { json: result === undefined ? {} : { result: toJson(result as Value) } };
  } catch (cause) {
    if (cause instanceof HearsayError && REFUSALS.includes(cause.code))
      throw new HearsayError(cause.code, cause.message);
    call.signal.throwIfAborted();
    throw new Error(`The function ${name} failed: ${String(cause)}`, { cause });
  }
}
