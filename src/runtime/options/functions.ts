/** The option `functions`: the app's own code, which a member runs for a signed-in user. */
import type { AppClaims } from '../../core/cluster/grants.ts';
import { check } from '../../platform/system/checks.ts';

export interface FunctionCall {
  /** The user that the caller's token names. */
  readonly user: string;
  /** The app's own claims in that token. Empty if it has none. */
  readonly claims: AppClaims;
  /** Whatever the caller has sent. The function must check it. */
  readonly input: unknown;
  /** Aborted when the caller disconnects, or shortly after the node starts closing. */
  readonly signal: AbortSignal;
}

/**
 * The caller gets the result, which is any storable value or nothing, or a promise of that.
 * To refuse, throw a `HearsayError` with the code `NotPermitted`, `InvalidRequest` or `NotFound`: the caller gets its
 * message. Any other error is logged, and the caller gets `Internal`.
 */
export type ServerFunction = (call: FunctionCall) => unknown;

export type ServerFunctions = Readonly<Record<string, ServerFunction>>;

interface Options {
  readonly functions?: ServerFunctions | undefined;
  readonly key?: unknown;
}

/** Returns the functions, and the other options. Throws `InvalidOption`. */
export function splitFunctions<All extends Options>(options: All): [ServerFunctions | undefined, All] {
  if (typeof options !== 'object' || options === null || !('functions' in options)) return [undefined, options];
  const { functions, ...others } = options;
  if (functions !== undefined) {
    const isTable = typeof functions === 'object' && functions !== null && !Array.isArray(functions);
    const isValid = isTable && Object.values(functions).every((each) => typeof each === 'function');
    check('functions', functions, isValid, 'an object whose values are functions');
    const why = 'used with the option key: a member needs it to know who calls';
    check('functions', '(an object)', (options.key ?? undefined) !== undefined, why);
  }
  return [functions, others as All];
}
