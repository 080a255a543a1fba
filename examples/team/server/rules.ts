/** What each role may write. Every member of the cluster checks each write of a page, however long it was offline. */
import type { ReadingRule, SpaceReader } from 'hearsay';
import { readRows, rowRules, schemaRule } from 'hearsay/collections';
import { canEdit, canManage, memberId, members, NOTE, notifications, tasks } from '../src/schema.ts';

const READ_ONLY = 'A viewer can only complete the tasks that are assigned to them.';

/** A writer without a user is an operator, such as the console. */
const roleOf = (user: string | null, reader: SpaceReader) =>
  user === null ? 'admin' : readRows(reader, members).get(memberId(user))?.role;

const taskRules = rowRules(tasks, {
  insert({ user, after, reader }) {
    const role = roleOf(user, reader);
    if (!canEdit(role)) return role ? READ_ONLY : 'You are not in this team.';
    // An admin who undoes a delete inserts somebody else's task.
    return after.author === user || canManage(role) || 'Add tasks under your own name.';
  },
  update({ user, before, after, changed, reader }) {
    const role = roleOf(user, reader);
    if (role === undefined) return 'You are not in this team.';
    if (after.author !== before.author) return 'The author of a task cannot change.';
    return canEdit(role) || (before.assignee === user && changed.every((name) => name === 'done')) || READ_ONLY;
  },
  delete({ user, before, reader }) {
    const role = roleOf(user, reader);
    return (
      canManage(role) || (canEdit(role) && before.author === user) || 'Only its author or an admin can delete a task.'
    );
  },
});

const notificationRules = rowRules(notifications, {
  update: ({ changed }) => changed.every((name) => name === 'isRead'),
});

/** Refuses every key that the rules above do not cover, such as `members/`. */
const otherKeys: ReadingRule = ({ key, type, token }, reader) => {
  const user = token?.user ?? null;
  if (user === null || /^(tasks|notifications)\/[^/]+$/.test(key)) return true;
  const isKnown = key === NOTE ? type === 'document' : /^tasks\/[^/]+\/files\/[^/]+$/.test(key);
  if (!isKnown) return 'The app stores nothing under this key.';
  return canEdit(roleOf(user, reader)) || 'Only editors and admins can change the note and attachments.';
};

export const rules = [schemaRule(tasks), taskRules, schemaRule(notifications), notificationRules, otherKeys];
