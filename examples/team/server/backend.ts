/** The app's server code. Every member of the cluster runs it: `hearsay start --backend dist/server/backend.js`. */
import type { Backend, FunctionCall, Store } from 'hearsay';
import { USER_BYTES_MAX } from '../src/schema.ts';
import { notifyAssignees } from './notify.ts';
import { rules } from './rules.ts';
import { authorize, functions } from './teams.ts';

let opened: (store: Store) => void;
// A request can arrive before `onOpen`.
const store = new Promise<Store>((resolve) => (opened = resolve));

export default {
  validate: rules,
  // The token names only the user. The quota applies to each space, with its files.
  identify: ({ claims }) => Buffer.byteLength(claims.sub) <= USER_BYTES_MAX && { quotaBytes: 1_000_000_000 },
  authorize: async ({ user, space }) => authorize(await store, user, space),
  functions: Object.fromEntries(
    Object.entries(functions).map(([name, run]) => [name, async (call: FunctionCall) => run(await store, call)]),
  ),
  onOpen(store) {
    opened(store);
    void notifyAssignees(store);
  },
} satisfies Backend;
