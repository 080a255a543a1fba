/**
 * Who is in which team. Only the server writes a team's `members` (roles.ts), so nobody can give themselves a role.
 *
 * It reads from a quorum and writes to one. So every member of the cluster sees a finished change, also while one of
 * three is down. Without a quorum, calls fail and devices keep the rights that they had.
 */
import { createHash, randomUUID } from 'node:crypto';
import { type Authorization, type FunctionCall, HearsayError, type Space, type Store } from 'hearsay';
import { collection } from 'hearsay/collections';
import * as z from 'zod';
import {
  canManage,
  GrantedRole,
  invitations,
  Name,
  PRESENCE,
  TEAM_NAME,
  teamSpace,
  teamWork,
  USER_BYTES_MAX,
  userSchema,
  userSpace,
} from '../src/schema.ts';
import { apply, grant, grantIn, isGenuine, list, memberOf, QUORUM, rowOf, timesOf } from './roles.ts';

export const INVITATION_MS = 7 * 24 * 3_600_000;
const TEAMS_MAX = 100;
const INVITATIONS_MAX = 100;

export async function authorize(store: Store, user: string, name: string): Promise<Authorization> {
  // The user's list of teams gives no rights. The rules refuse their writes to it, but after a restore they return it.
  if (name === userSpace(user)) return { read: [''], write: userSchema.prefixes };
  if (!name.startsWith('team:')) return null;
  await using space = await store.space(name);
  const member = await memberOf(space, user);
  // The rules decide what each role may do under these prefixes.
  return member && { read: [''], write: [...teamWork.prefixes, PRESENCE] };
}

/**
 * The page runs these with `client.call`. `user` comes from the caller's token, and `input` is not trusted.
 * A reply can be lost, so each is safe to repeat. What a call creates gets its id from the page's `attempt` (src/api.ts).
 */
export const functions = {
  async createTeam(store: Store, { user, input }: FunctionCall) {
    const { teamName, name, attempt } = parse({ teamName: Name, name: Name, attempt: Attempt }, input);
    await using home = await store.space(userSpace(user));
    await home.refresh('teams/', { r: 'quorum', isPrefix: true });
    const team = uuidOf(user, attempt);
    const listed = [...home.keys('teams/')];
    if (listed.includes(`teams/${team}`)) return team;
    if (listed.length >= TEAMS_MAX) throw refusal(`You are already in ${TEAMS_MAX} teams.`);
    await grant(store, { team, teamName, user, name, role: 'owner' });
    return team;
  },

  /** Returns the secret of a link that admits one user. */
  async invite(store: Store, { user, input }: FunctionCall) {
    const { team, role, attempt } = parse({ team: z.uuid(), role: GrantedRole, attempt: Attempt }, input);
    await using space = await store.space(teamSpace(team));
    await requireGranter(store, space, user);
    await space.refresh('invitations/', { r: 'quorum', isPrefix: true });
    const rows = collection(space.with(QUORUM), invitations);
    const secret = uuidOf(user, attempt);
    if (rows.get(hashOf(secret)) !== undefined) return secret;
    const all = rows.query().get();
    const expired = all.filter(({ expiresMs }) => expiresMs < Date.now());
    if (all.filter(({ usedBy, expiresMs }) => usedBy.length === 0 && expiresMs >= Date.now()).length >= INVITATIONS_MAX)
      throw refusal(`This team has ${INVITATIONS_MAX} open invitations. Revoke some first.`);
    const added = rows.insert({ id: hashOf(secret), role, invitedBy: user, expiresMs: Date.now() + INVITATION_MS });
    await Promise.all([added, ...expired.map(({ id }) => rows.delete(id))]);
    return secret;
  },

  async revokeInvitation(store: Store, { user, input }: FunctionCall) {
    const { team, id } = parse({ team: z.uuid(), id: z.hash('sha256') }, input);
    await using space = await store.space(teamSpace(team));
    await requireAdmin(store, space, user);
    await space.refresh(`invitations/${id}`, { r: 'quorum' });
    const rows = collection(space.with(QUORUM), invitations);
    if (rows.get(id) !== undefined) await rows.delete(id);
  },

  /** Returns null if the invitation has admitted the user, and their role if they were in the team without it. */
  async join(store: Store, { user, input }: FunctionCall) {
    const Team = z.uuid('This invitation link is not valid. Check that you have copied all of it.');
    const { team, secret, name } = parse({ team: Team, secret: z.string(), name: Name }, input);
    await using space = await store.space(teamSpace(team));
    const member = await memberOf(space, user);
    const teamName = await nameOf(space);
    if (member !== undefined) {
      await list(store, user, team, teamName);
      await space.refresh(`invitations/${hashOf(secret)}`, { r: 'quorum' });
      return collection(space, invitations).get(hashOf(secret))?.usedBy.includes(user) ? null : member.role;
    }
    const role = await claim(store, space, hashOf(secret), user);
    if (role === undefined) throw refusal('This invitation has expired or was used. Ask for a new one.');
    await grant(store, { team, teamName, user, name, role });
    return null;
  },

  async setRole(store: Store, { user, input }: FunctionCall) {
    const { team, member, role } = parse({ team: z.uuid(), member: UserId, role: GrantedRole }, input);
    await using space = await store.space(teamSpace(team));
    await requireGranter(store, space, user);
    const row = await changeable(space, member);
    // An admin could otherwise repeat their role while they are being demoted.
    if (member === user && role === 'admin') return;
    const { sinceMs } = timesOf(row);
    await grant(store, { team, teamName: await nameOf(space), user: member, name: row.name, role, sinceMs });
  },

  /** An admin removes somebody, or a user leaves. */
  async remove(store: Store, { user, input }: FunctionCall) {
    const { team, member } = parse({ team: z.uuid(), member: UserId }, input);
    await using space = await store.space(teamSpace(team));
    if (member !== user) await requireGranter(store, space, user);
    if ((await rowOf(space, member))?.role === null) return;
    const { name } = await changeable(space, member);
    await grant(store, { team, teamName: await nameOf(space), user: member, name, role: null });
  },

  /** Returns when the recovery window has opened, or null unless it is open for this user. */
  async recoveryWindow(store: Store, { user }: FunctionCall) {
    return windowFor(store, user);
  },

  /** After a restore, takes back the grants that a page has kept. Returns whether its user is in the team. */
  async returnRoles(store: Store, { user, input }: FunctionCall) {
    const { team, proofs } = parse({ team: z.uuid(), proofs: z.array(z.string()) }, input);
    if (windowFor(store, user) === null) throw refusal('No recovery window is open for you.');
    const genuine = [...new Set(proofs)].filter((proof) => isGenuine(store, proof) && grantIn(proof).team === team);
    await using space = await store.space(teamSpace(team));
    // The owner never changes, so anybody may return that grant. It brings back a team that is newer than the backup.
    for (const proof of genuine) if (grantIn(proof).role === 'owner') await apply(store, proof);
    if ((await memberOf(space, user)) === undefined) return false;
    // A user could keep a proof of a role that they have lost since. So theirs must come from somebody else's page.
    for (const proof of genuine) if (grantIn(proof).user !== user) await apply(store, proof);
    return true;
  },
};

function windowFor(store: Store, user: string) {
  const { recovery } = store.status();
  return recovery?.isOpen && (recovery.users?.includes(user) ?? true) ? recovery.openedAtMs : null;
}

async function nameOf(space: Space) {
  await space.refresh(TEAM_NAME, { r: 'quorum' });
  return space.register<string>(TEAM_NAME).get()!;
}

/** Uses an invitation up, and returns its role. Returns undefined if it does not admit the user. */
async function claim(store: Store, space: Space, id: string, user: string) {
  const rows = collection(space.with(QUORUM), invitations);
  await space.refresh(`invitations/${id}`, { r: 'quorum' });
  const invitation = rows.get(id);
  if (invitation === undefined || invitation.expiresMs < Date.now()) return undefined;
  // A user whose call has failed halfway may try again. One who has been in the team since may not.
  const isRetry = invitation.usedBy.includes(user) && (await rowOf(space, user)) === undefined;
  if (invitation.usedBy.length > 0 && !isRetry) return undefined;
  // After a restore, an older invitation may have been used or revoked since the backup.
  if (invitation.expiresMs - INVITATION_MS < (store.status().recovery?.openedAtMs ?? 0)) return undefined;
  // A link ends with its author's role, or an admin could keep one for after their removal.
  if (!canManage((await memberOf(space, invitation.invitedBy))?.role)) return undefined;
  // Two users may get this far at once. Quorums overlap, so at most one of them finds only their own name.
  await rows.update(id, { usedBy: { add: [user] } });
  await space.refresh(`invitations/${id}`, { r: 'quorum' });
  return rows.get(id)?.usedBy.length === 1 ? invitation.role : undefined;
}

async function requireAdmin(store: Store, space: Space, user: string) {
  if (store.status().suspended?.some((each) => each.user === user && [space.name, ''].includes(each.space)))
    throw refusal(
      'Your role was changed after the backup that the server was restored from. Ask the owner of the team.',
    );
  if (!canManage((await memberOf(space, user))?.role)) throw refusal('Only an admin of the team can do this.');
}

/** After a restore, an admin may be one whose removal has yet to return. What they did to others would outlast that. */
async function requireGranter(store: Store, space: Space, user: string) {
  await requireAdmin(store, space, user);
  if (store.status().recovery?.isOpen && (await memberOf(space, user))?.role !== 'owner')
    throw refusal('While the server recovers from a backup, only the owner of the team can do this.');
}

/** The owner always stays, so two admins who remove each other at once cannot leave the team without one. */
async function changeable(space: Space, user: string) {
  const member = await memberOf(space, user);
  if (member === undefined) throw refusal('This user is not in the team.');
  if (member.role === 'owner') throw refusal('The owner stays an admin of the team.');
  return member;
}

export function parse<Shape extends z.ZodRawShape>(shape: Shape, input: unknown) {
  const { data, error } = z.object(shape).safeParse(input);
  if (error) throw new HearsayError('InvalidRequest', error.issues[0].message);
  return data;
}

/** Returns an id in the form of a UUID, which is the same for the same parts and does not reveal them. */
export const uuidOf = (...parts: string[]) =>
  hashOf(JSON.stringify(parts)).replace(/^(.{8})(.{4})(.{3})(.{3})(.{12}).*/, '$1-$2-8$3-8$4-$5');

const Attempt = z.uuid().default(() => randomUUID());
const UserId = z.string().min(1).max(USER_BYTES_MAX);
const refusal = (message: string) => new HearsayError('NotPermitted', message);
const hashOf = (secret: string) => createHash('sha256').update(secret).digest('hex');
