/** The route that runs one of the app's server functions for the user of the token. */
import { HearsayError } from '../../../../crdts/error.ts';
import type { Value } from '../../../../crdts/value.ts';
import { fromJson, toJson } from '../json.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { object, TEXT } from '../schema.ts';

export const CALL_ROUTE: Route = {
  method: 'POST',
  path: '/v1/call',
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
  const result = await called({ user: token.user, claims: token.claims ?? {}, input, signal: signal() });
  try {
    return { json: result === undefined ? {} : { result: toJson(result as Value) } };
  } catch (cause) {
    // `InvalidValue` would tell the caller that the request was wrong and has not run.
    throw new TypeError(`The function ${name} has returned a value that is not storable.`, { cause });
  }
}
