/** The app's server code. Every member of the cluster runs it: `hearsay start --backend dist/server/backend.js`. */
import { type Backend, type FunctionCall, HearsayError, type Store } from 'hearsay';
import { QUOTA_BYTES, USER_BYTES_MAX } from '../src/schema.ts';
import { functions as linkFunctions, onlyFunctionOf } from './links.ts';
import { notifyAssignees } from './notify.ts';
import { createSecret } from './roles.ts';
import { rules } from './rules.ts';
import { authorize, functions as teamFunctions } from './teams.ts';

const functions = { ...teamFunctions, ...linkFunctions };
export type Functions = typeof functions;

let opened: (store: Store) => void;
// A request can arrive before `onOpen`.
const store = new Promise<Store>((resolve) => (opened = resolve));

export default {
  validate: rules,
  // The token names only the user.
  identify: ({ claims }) => Buffer.byteLength(claims.sub) <= USER_BYTES_MAX && { quotaBytes: QUOTA_BYTES },
  authorize: async ({ user, claims, space }) => (onlyFunctionOf(claims) ? null : authorize(await store, user, space)),
  functions: Object.fromEntries(
    Object.entries(functions).map(([name, run]) => [
      name,
      async (call: FunctionCall) => {
        if (name !== (onlyFunctionOf(call.claims) ?? name)) throw new HearsayError('NotPermitted', 'Sign in first.');
        return run(await store, call);
      },
    ]),
  ),
  onOpen(store) {
    opened(store);
    void notifyAssignees(store);
    return createSecret(store);
  },
} satisfies Backend;
