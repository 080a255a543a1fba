/** The client and the caller's rights, which the shell provides to every page. */
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import { type Client, ClientError, type RemoteSpace, type Rights } from '../api/client/index.ts';

export interface Session {
  /** app.ts notices a rejected token or an unreachable node within seconds, so pages need only show the error. */
  readonly client: Client;
  /** The data of the chosen space. `rights` and `canWrite` apply to that space. */
  readonly space: RemoteSpace;
  readonly rights: Rights;
  readonly isAdmin: boolean;
  /** Returns true if the caller may write `key` or, without a key, any key at all. */
  readonly canWrite: (key?: string) => boolean;
}

export function sessionOf(client: Client, rights: Rights): Session {
  const { mode, writable } = rights;
  return {
    client,
    space: client,
    rights,
    isAdmin: mode === 'admin',
    canWrite: (key) => writable?.some((prefix) => key?.startsWith(prefix) ?? true) ?? true,
  };
}

/** Returns the session inside a named space. Only the node knows the rights there, because it may ask the app. */
export async function sessionIn(
  { client, rights, isAdmin }: Session,
  name: string,
  signal: AbortSignal,
): Promise<Session> {
  const refused = (error: unknown): Rights => {
    if (error instanceof ClientError && error.code === 'NotPermitted') return { ...rights, prefixes: [], writable: [] };
    throw error;
  };
  const inside = isAdmin ? rights : await client.spaces.rights(name, { signal }).catch(refused);
  return { ...sessionOf(client, inside), space: client.space(name) };
}

export const SessionContext = createContext<Session | null>(null);

export const useSession = (): Session => useContext(SessionContext) as Session;
