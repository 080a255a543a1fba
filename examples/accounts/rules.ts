/** The write rules. Vite's node loads this file, and so can a real one: `hearsay start --rules rules.ts`. */
import { rowRules, schemaRule } from 'hearsay/collections';
import { items, TEAM } from './src/schema.ts';

// A token covers only its user's private list, so the team list is the one that needs permissions.
const itemRules = rowRules(items, {
  insert({ user, prefix, after }) {
    if (after.author !== user) return 'Add items under your own name.';
    return prefix !== TEAM || !after.text.endsWith('!!!') || 'Please do not shout in the team list.';
  },
  // The app never edits an item. Without `update`, nobody can.
  delete: ({ user, claims, prefix, before }) =>
    prefix !== TEAM ||
    before.author === user ||
    claims['role'] === 'admin' ||
    'Only its author or an admin may delete an item.',
});

export default [schemaRule(items), itemRules];
