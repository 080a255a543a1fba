/** After a restore, returns the signed roles that this device holds (server/roles.ts). hearsay returns the rest by itself. */
import type { Store } from 'hearsay';
import { collection } from 'hearsay/collections';
import { call } from './api.ts';
import { members, teamSpace } from './schema.ts';
import { isConnected } from './ui.tsx';

const RETRY_MS = 15_000;

/** Asks the server after each new connection, because opening a recovery window reconnects the device. */
export function returnRolesAfterRestores(store: Store) {
  /** Each window and team that the server has finished with. */
  const done = new Set<string>();
  let wasConnected = false;
  let timer: ReturnType<typeof setTimeout> | undefined;

  async function returnAll() {
    const window = await call('recoveryWindow', {});
    if (window === null) return true;
    const names = (await store.device.list()).map(({ name }) => name).filter((name) => name.startsWith(teamSpace('')));
    for (const name of names) if (!done.has(window + name) && (await returnRoles(store, name))) done.add(window + name);
    return names.every((name) => done.has(window + name));
  }

  async function run() {
    const isDone = await returnAll().catch(() => false);
    clearTimeout(timer);
    if (!isDone) timer = setTimeout(() => void (wasConnected && run()), RETRY_MS);
  }

  store.on('status', (status) => {
    if (!wasConnected && isConnected(status)) void run();
    wasConnected = isConnected(status);
  });
  wasConnected = isConnected(store.status());
  if (wasConnected) void run();
}

/** Resolves with false if the user is not in the team yet, or the call fails. The other teams must not wait for that. */
async function returnRoles(store: Store, name: string) {
  const space = await store.space(name);
  const proofs = collection(space, members)
    .query()
    .get()
    .flatMap((member) => member.proofs);
  await space.close();
  return (
    proofs.length === 0 || call('returnRoles', { team: name.slice(teamSpace('').length), proofs }).catch(() => false)
  );
}
