/**
 * The app's data, for the page and the server. There are two kinds of space:
 *
 *     team:<id>   name, members/, invitations/   written by the server (server/teams.ts)
 *                 tasks/, their files, note      written by the team's members, under server/rules.ts
 *     user:<id>   teams/, notifications/         written by the server; the user marks notifications as read
 */
import { defineCollection, type RowOf, set } from 'hearsay/collections';
import * as z from 'zod';

export const teamSpace = (team: string) => `team:${team}`;
export const userSpace = (user: string) => `user:${user}`;

/** A user's id must fit the name of a space. */
export const USER_BYTES_MAX = 190;

export const Name = z.string().trim().min(1, 'Enter a name.').max(60, 'A name has at most 60 characters.');

/** The roles that an admin can give. Whoever creates a team is its owner: an admin who cannot be removed. */
export const GrantedRole = z.enum(['admin', 'editor', 'viewer']);
const Role = z.enum(['owner', ...GrantedRole.options]);
export type Role = z.infer<typeof Role>;
export const canManage = (role?: Role) => role === 'owner' || role === 'admin';
export const canEdit = (role?: Role) => canManage(role) || role === 'editor';

// ---------------------------------------------------------------- in a team's space

export const members = defineCollection('members', { user: z.string(), name: Name, role: Role });
export type Member = RowOf<typeof members>;
/** A provider's user id may contain a slash, and a row's id may not. */
export const memberId = (user: string) => user.replace(/[%/]/g, encodeURIComponent);

/** The id is the SHA-256 hash of the link's secret, so the team can read the row without learning the link. */
export const invitations = defineCollection('invitations', {
  role: GrantedRole,
  invitedBy: z.string(),
  expiresMs: z.number(),
  usedBy: set(z.string()),
});

export const tasks = defineCollection('tasks', {
  title: z.string().trim().min(1, 'Enter a title.').max(200, 'A title has at most 200 characters.'),
  done: false,
  author: z.string().max(USER_BYTES_MAX),
  /** A user, or '' for nobody. */
  assignee: z.string().max(USER_BYTES_MAX).default(''),
});
export type Task = RowOf<typeof tasks>;
export const filesPrefix = (task: string) => `tasks/${task}/files/`;
export const taskOfFile = (key: string) => key.split('/')[1];

export const TEAM_NAME = 'name';
export const NOTE = 'note';
/** Nothing is stored under this key. Sharing presence needs the right to write one. */
export const PRESENCE = 'presence';

// ---------------------------------------------------------------- in a user's space

/** The user's list of teams. It gives no rights: only a team's `members` do. */
export const teams = defineCollection('teams', { name: Name });

export const notifications = defineCollection('notifications', {
  team: z.string(),
  title: z.string(),
  atMs: z.number(),
  isRead: false,
});
