/** The client and the caller's rights, which the shell provides to every page. */
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import { type Client, ClientError, type RemoteSpace, type Rights } from '../api/client/index.ts';
import { coversKey, prefixesFrom } from '../core/cluster/prefixes.ts';
import { KEY_END } from '../../crdts/encoding/path.ts';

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

/** Returns the prefixes under which a token may search or list rows: `user:1/` and `user:1:` for the right `user:1`. */
export const searchablePrefixes = ({ prefixes }: Rights): string[] =>
  prefixesFrom(prefixes ?? ['']).filter((prefix) => !prefix.endsWith(KEY_END));

export function sessionOf(client: Client, rights: Rights): Session {
  const { mode, writable } = rights;
  return {
    client,
    space: client,
    rights,
    isAdmin: mode === 'admin',
    canWrite: (key) =>
      writable === null || (key === undefined ? writable.length > 0 : coversKey(prefixesFrom(writable), key)),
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
