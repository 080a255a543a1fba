/** The option `authorize` and its settings. Only members have them, so they are not checked in the code that pages load. */
import { check, checkInteger } from '../../../platform/system/checks.ts';
import type { OpenOptions } from '../../../runtime/options/options.ts';
import { CACHE_MS_MAX } from '../../../runtime/spaces/rights/reauthorizations.ts';
import type { RightsSettings } from '../../../runtime/spaces/rights/space-rights.ts';

/** Returns the settings, and the other options. Throws `InvalidOption`. */
export function splitAuthorize(options: OpenOptions): [settings: RightsSettings, others: OpenOptions] {
  if (typeof options !== 'object' || options === null) return [{}, options];
  if (!['authorize', 'authorizeCacheMs', 'authorizeTimeoutMs'].some((name) => name in options)) return [{}, options];
  const { authorize, authorizeCacheMs: cacheMs, authorizeTimeoutMs: timeoutMs, ...others } = options;
  if (cacheMs !== undefined) checkInteger('authorizeCacheMs', cacheMs, 100, CACHE_MS_MAX);
  if (timeoutMs !== undefined) checkInteger('authorizeTimeoutMs', timeoutMs, 1, 60_000);
  if (authorize === undefined) return [{}, others];
  check('authorize', authorize, typeof authorize === 'function', 'a function');
  check('authorize', '(a function)', options.role !== 'leaf', 'omitted for a leaf: members call it');
  const why = 'used with the option key: without one, every leaf may read and write every space';
  check('authorize', '(a function)', (options.key ?? undefined) !== undefined, why);
  return [{ authorize, cacheMs, timeoutMs }, others];
}
