/** Calls the functions of server/backend.ts, with their result types. They need a connection. */
import { Client, ClientError } from 'hearsay/client';
import type { Functions } from '../server/backend.ts';
import { auth } from './auth/index.ts';

const client = new Client(location.origin, { token: auth.getToken });

/** A call without a reply may have run. Repeating it sends the same `attempt`, so the server creates nothing twice. */
const attempts = new Map<string, string>();

export async function call<Name extends keyof Functions>(name: Name, input: Record<string, string | string[]>) {
  const key = JSON.stringify([name, input]);
  const attempt = attempts.get(key) ?? crypto.randomUUID();
  attempts.set(key, attempt);
  try {
    const result = await client.call<Awaited<ReturnType<Functions[Name]>>>(name, { ...input, attempt });
    attempts.delete(key);
    return result;
  } catch (error) {
    // Only a function's own refusals are written for the user.
    if (error instanceof ClientError && ['NotPermitted', 'InvalidRequest'].includes(error.code)) throw error;
    console.warn(error);
    throw new Error(
      navigator.onLine ? 'The server could not do this. Try again in a moment.' : 'This needs a connection.',
    );
  }
}
