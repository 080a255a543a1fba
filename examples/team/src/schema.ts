/**
 * The app's data, for the page and the server. Each team has a space, and so has each user.
 *
 * To add a collection, list it in a schema below and give it rules in server/rules.ts. Rights, undo, the list of refused
 * work and the mirror then cover it. Give it a `title`: that is how NotSaved.tsx names a row.
 */
import { defineCollection, defineSchema, ref, type RowOf, set } from 'hearsay/collections';
import * as z from 'zod';

export const teamSpace = (team: string) => `team:${team}`;
export const userSpace = (user: string) => `user:${user}`;

/** A user's id must fit the name of a space. */
export const USER_BYTES_MAX = 190;

/** How much one user may store in each space, with files. */
export const QUOTA_BYTES = 1_000_000_000;

export const Name = z.string().trim().min(1, 'Enter a name.').max(60, 'A name has at most 60 characters.');

/** The roles that an admin can give. Whoever creates a team is its owner: an admin who cannot be removed. */
export const GrantedRole = z.enum(['admin', 'editor', 'viewer']);
const Role = z.enum(['owner', ...GrantedRole.options]);
export type Role = z.infer<typeof Role>;
export const canManage = (role?: Role | null) => role === 'owner' || role === 'admin';
export const canEdit = (role?: Role) => canManage(role) || role === 'editor';

// ---------------------------------------------------------------- in a team's space

/** A user who was removed keeps a row with the role null. After a restore, its proof repeats the removal (server/roles.ts). */
export const members = defineCollection('members', {
  user: z.string(),
  name: Name,
  role: Role.nullable(),
  proofs: set(z.string()),
});
/** A user who is in the team now. */
export interface Member extends RowOf<typeof members> {
  role: Role;
}
/** A provider's user id may contain a slash, and a row's id may not. */
export const memberId = (user: string) => user.replace(/[%/]/g, encodeURIComponent);

/** The id is the SHA-256 hash of the link's secret, so the team can read the row without learning the link. */
export const invitations = defineCollection('invitations', {
  role: GrantedRole,
  invitedBy: z.string(),
  expiresMs: z.number(),
  usedBy: set(z.string()),
});

/** How long a deleted task or project can be restored, with its contents. */
export const TRASH_DAYS = 30;
const trash = { retentionMs: TRASH_DAYS * 86_400_000 };

export const projects = defineCollection('projects', { name: Name }, { title: 'name', trash });

export const tasks = defineCollection(
  'tasks',
  {
    title: z.string().trim().min(1, 'Enter a title.').max(200, 'A title has at most 200 characters.'),
    done: false,
    author: z.string().max(USER_BYTES_MAX),
    /** A user, or '' for nobody. */
    assignee: z.string().max(USER_BYTES_MAX).default(''),
    project: ref(projects, { onDelete: 'cascade', isOptional: true }),
    /** A tag is its name, so users who add the same one offline end with one tag. */
    tags: set(z.string().min(1).max(30)),
  },
  {
    title: 'title',
    indexes: ['tags', ['assignee', 'done']],
    search: ['title', 'tags'],
    files: ['files'],
    trash,
  },
);
export type Task = RowOf<typeof tasks>;
/** Whoever may delete a task may also restore it, and delete it for good. */
export const canDelete = (role: Role | undefined, isAuthor: boolean) => canManage(role) || (canEdit(role) && isAuthor);
export const filesPrefix = (task: string) => `tasks/${task}/files/`;
export const taskOfFile = (key: string) => key.split('/')[1];

export const comments = defineCollection(
  'comments',
  {
    /** Users type up to 2,000 characters. The rest is room for the name in a quote (RowNotSaved.tsx). */
    text: z.string().trim().min(1, 'Enter a comment.').max(2_100, 'This comment is too long.'),
    task: ref(tasks, { onDelete: 'cascade' }),
    author: z.string().max(USER_BYTES_MAX),
  },
  { title: 'text' },
);

export const TEAM_NAME = 'name';
export const NOTE = 'note';
/** Nothing is stored under this key. Sharing presence needs the right to write one. */
export const PRESENCE = 'presence';

export const teamSchema = defineSchema(
  { projects, tasks, comments, note: { document: NOTE }, name: { key: TEAM_NAME }, members, invitations },
  { spaces: 'team:' },
);
/** What a page may write. The rest belongs to the server. */
export const teamWork = teamSchema.without('name', 'members', 'invitations');

// ---------------------------------------------------------------- in a user's space

/** The user's list of teams. It gives no rights: only a team's `members` do. */
export const teams = defineCollection('teams', { name: Name });

/** A user keeps their own space when they leave a team. So this holds only ids, and nothing that the team has written. */
export const notifications = defineCollection('notifications', {
  team: z.string(),
  task: z.string(),
  atMs: z.number(),
  isRead: false,
});

export const userSchema = defineSchema({ teams, notifications }, { spaces: 'user:' });
