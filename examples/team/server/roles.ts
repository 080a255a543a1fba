/**
 * Stores each user's role in a team, with a *proof*: the grant, signed by the server. Pages keep the proofs with the team,
 * so after a restore they can return the grants that the backup lacks, and no others. A user's newest grant counts.
 */
import { createHmac, randomBytes, randomUUID, timingSafeEqual } from 'node:crypto';
import type { Space, Store } from 'hearsay';
import { collection } from 'hearsay/collections';
import { memberId, members, type Role, TEAM_NAME, teams, teamSpace, userSpace } from '../src/schema.ts';

export const QUORUM = { w: 'quorum' } as const;

/** In the default space, which no user can read, and which is in every backup. */
const SECRETS = 'secrets/';

export interface Grant {
  team: string;
  teamName: string;
  user: string;
  name: string;
  /** Null removes the user. */
  role: Role | null;
  /** When the user last joined or was removed. A change of role keeps it, so it cannot undo a concurrent removal. */
  sinceMs: number;
  /** Orders the grants with the same `sinceMs`. */
  atMs: number;
}

/** Call when the server starts, so that the secret is older than the first backup. Members that start together add one each. */
export async function createSecret(store: Store) {
  await store.ready();
  if (secretsOf(store).length === 0) await store.register(SECRETS + randomUUID()).set(randomBytes(32).toString('hex'));
}

const secretsOf = (store: Store) => Array.from(store.keys(SECRETS), (key) => store.register<string>(key).get()!);

function proofOf(secret: string, content: string) {
  return `${content}.${createHmac('sha256', secret).update(content).digest('base64url')}`;
}

export const grantIn = (proof: string): Grant => JSON.parse(Buffer.from(proof.split('.')[0], 'base64url').toString());

export function isGenuine(store: Store, proof: string) {
  const given = Buffer.from(proof);
  const genuine = secretsOf(store).map((secret) => Buffer.from(proofOf(secret, proof.split('.')[0])));
  return genuine.some((each) => each.length === given.length && timingSafeEqual(each, given));
}

const compare = (a: string, b: string) => grantIn(a).sinceMs - grantIn(b).sinceMs || grantIn(a).atMs - grantIn(b).atMs;
const newestOf = (proofs: readonly string[] = []) => proofs.toSorted().toSorted(compare).at(-1);

/** A row that the server has not written has no proof. */
export function timesOf(row?: { proofs: readonly string[] }): Pick<Grant, 'sinceMs' | 'atMs'> {
  const proof = newestOf(row?.proofs);
  return proof === undefined ? { sinceMs: 0, atMs: 0 } : grantIn(proof);
}

/** Returns the row of a user who is or was in the team. */
export async function rowOf(space: Space, user: string) {
  await space.refresh(`members/${memberId(user)}`, { r: 'quorum' });
  return collection(space, members).get(memberId(user));
}

/** Returns undefined unless the user is in the team. */
export async function memberOf(space: Space, user: string) {
  const row = await rowOf(space, user);
  return row?.role ? row : undefined;
}

/** Adds or removes a user. To change their role, pass the `sinceMs` of the row that you have checked. */
export async function grant(store: Store, change: Omit<Grant, 'sinceMs' | 'atMs'> & { sinceMs?: number }) {
  await createSecret(store);
  await using space = await store.space(teamSpace(change.team));
  const atMs = Math.max(Date.now(), timesOf(await rowOf(space, change.user)).atMs + 1);
  const content = Buffer.from(JSON.stringify({ sinceMs: atMs, ...change, atMs })).toString('base64url');
  await apply(store, proofOf(secretsOf(store)[0], content));
}

/** Stores a genuine proof, unless its user has it or a newer one. */
export async function apply(store: Store, proof: string) {
  const { team, teamName, user, name, role } = grantIn(proof);
  await using space = await store.space(teamSpace(team));
  const newest = newestOf((await rowOf(space, user))?.proofs);
  if (newest !== undefined && (newest === proof || compare(newest, proof) > 0)) return;
  // The user's list goes first. If that fails, they are still in the team, and the admin can try again.
  if (role === null) await list(store, user, team, null);
  await space.refresh(TEAM_NAME, { r: 'quorum' });
  if (space.register(TEAM_NAME).get() === undefined) await space.with(QUORUM).register(TEAM_NAME).set(teamName);
  const rows = collection(space.with(QUORUM), members);
  const id = memberId(user);
  const older = rows.get(id)?.proofs.filter((each) => compare(each, proof) < 0);
  try {
    if (older === undefined) await rows.insert({ id, user, name, role, proofs: [proof] });
    else await rows.update(id, { name, role, proofs: { add: [proof], remove: older } });
    await settle(space, user);
  } finally {
    // A write that has missed its quorum still replicates.
    await store.spaces.reauthorize({ user, space: space.name });
  }
  // The grant may have lost against a concurrent one.
  await list(store, user, team, (await memberOf(space, user)) ? teamName : null);
}

/** Of two grants that are stored at once, the later write would win. Both proofs stay, so this corrects the role. */
async function settle(space: Space, user: string) {
  for (;;) {
    const row = (await rowOf(space, user))!;
    const { role } = grantIn(newestOf(row.proofs)!);
    if (role === row.role) return;
    await collection(space.with(QUORUM), members).update(row.id, { role });
  }
}

/** Adds a team to the user's own list. Without a name, it removes it. */
export async function list(store: Store, user: string, team: string, name: string | null) {
  await using home = await store.space(userSpace(user));
  await home.refresh(`teams/${team}`, { r: 'quorum' });
  const rows = collection(home.with(QUORUM), teams);
  const isListed = rows.get(team) !== undefined;
  if (name === null && isListed) await rows.delete(team);
  if (name !== null && !isListed) await rows.insert({ id: team, name });
}
