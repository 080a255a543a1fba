/**
 * What each role may write. Every member of the cluster checks each write of a page, however long it was offline, and
 * refuses what the schemas lack. The server's own writes are not checked.
 */
import type { ReadingRule, SpaceReader } from 'hearsay';
import { defineRules, readRows } from 'hearsay/collections';
import { canDelete, canEdit, canManage, memberId, members, teamSchema, userSchema } from '../src/schema.ts';

const READ_ONLY = 'A viewer can only comment, and complete the tasks that are assigned to them.';
const OUTSIDE = 'You are not in this team.';

/** A writer without a user is an operator, such as the console. */
const isOperator = ({ user }: { user: string | null }) => user === null;
const byOperator = { insert: isOperator, update: isOperator, delete: isOperator };

const roleOf = (user: string | null, reader: SpaceReader) =>
  user === null ? 'admin' : (readRows(reader, members).get(memberId(user))?.role ?? undefined);

const byAdmin = ({ user, reader }: { user: string | null; reader: SpaceReader }) =>
  canManage(roleOf(user, reader)) || 'Only an admin can change the projects.';

const teamRules = defineRules(teamSchema, {
  projects: { insert: byAdmin, update: byAdmin, delete: byAdmin },
  // These also validate a task's files.
  tasks: {
    insert({ user, after, reader }) {
      const role = roleOf(user, reader);
      if (!canEdit(role)) return role ? READ_ONLY : OUTSIDE;
      // An admin or an operator may add a task for somebody else.
      return after.author === user || canManage(role) || 'Add tasks under your own name.';
    },
    update({ user, before, after, changed, reader }) {
      const role = roleOf(user, reader);
      if (role === undefined) return OUTSIDE;
      if (after.author !== before.author) return 'The author of a task cannot change.';
      return canEdit(role) || (before.assignee === user && changed.every((name) => name === 'done')) || READ_ONLY;
    },
    // This validates the whole trash: `action` is 'trash', 'restore' or 'erase'. The comments follow their task.
    delete: ({ user, before, reader, action }) =>
      canDelete(roleOf(user, reader), before.author === user) ||
      `Only its author or an admin can ${action === 'restore' ? 'restore' : 'delete'} a task.`,
  },
  comments: {
    insert({ user, after, reader }) {
      if (roleOf(user, reader) === undefined) return OUTSIDE;
      return after.author === user || 'Comment under your own name.';
    },
    delete: ({ user, before, reader }) =>
      before.author === user || canManage(roleOf(user, reader)) || 'Only its author or an admin can delete a comment.',
    // Whoever may delete a comment may also restore it, on any device.
    restore: ({ user, reader }) => roleOf(user, reader) !== undefined || OUTSIDE,
  },
  note: ({ user, reader }) => canEdit(roleOf(user, reader)) || 'Only editors and admins can change the note.',
  name: isOperator,
  // A deleted row takes its proofs along, and an old one could then return the user after a restore.
  members: { ...byOperator, delete: () => 'Remove the user in the app, or set their role to null.' },
  invitations: byOperator,
});

const userRules = defineRules(userSchema, {
  teams: byOperator,
  notifications: { update: ({ changed }) => changed.every((name) => name === 'isRead') },
});

/** A file that was attached while its task was being deleted has no row whose rules could validate it. */
const fileRule: ReadingRule = ({ key, token }, reader) =>
  !/^tasks\/[^/]+\/files\//.test(key) || canEdit(roleOf(token?.user ?? null, reader)) || READ_ONLY;

export const rules = [...teamRules, ...userRules, fileRule];
