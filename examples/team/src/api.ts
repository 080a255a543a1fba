/** Calls the functions of server/teams.ts, with their result types. They need a connection. */
import { Client, ClientError } from 'hearsay/client';
import type { functions } from '../server/teams.ts';
import { auth } from './auth/index.ts';

type Functions = typeof functions;

const client = new Client(location.origin, { token: auth.getToken });

export async function call<Name extends keyof Functions>(name: Name, input: Record<string, string>) {
  try {
    return await client.call<Awaited<ReturnType<Functions[Name]>>>(name, input);
  } catch (error) {
    const isDown = !navigator.onLine || (error instanceof ClientError && error.code === 'Unreachable');
    throw isDown ? new Error('This needs a connection to the server. Try again when you are online.') : error;
  }
}
