/** The client and the caller's rights, which the shell provides to every page. */
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { Client, Rights } from '../client/index.ts';

export interface Session {
  /** app.ts notices a rejected token or an unreachable node within seconds, so pages need only show the error. */
  readonly client: Client;
  readonly rights: Rights;
  readonly isAdmin: boolean;
  /** Returns true if the caller may write `key` or, without a key, any key at all. */
  readonly canWrite: (key?: string) => boolean;
}

export function sessionOf(client: Client, rights: Rights): Session {
  const { mode, writable } = rights;
  return {
    client,
    rights,
    isAdmin: mode === 'admin',
    canWrite: (key) => writable?.some((prefix) => key?.startsWith(prefix) ?? true) ?? true,
  };
}

export const SessionContext = createContext<Session | null>(null);

export const useSession = (): Session => useContext(SessionContext) as Session;
