/** Describes change feeds, for the command line and the console. */
import type { FeedStatus } from '../../runtime/feed/contract.ts';

/** For example `tasks/* in team:* and the default space`. */
export function feedScopeText({ spaces, defaultSpace, prefix }: FeedStatus): string {
  const places = [
    ...(spaces === null ? [] : [spaces === '' ? 'all spaces' : `${spaces}*`]),
    ...(defaultSpace ? ['the default space'] : []),
  ].join(' and ');
  return prefix === '' ? places : `${prefix}* in ${places}`;
}
