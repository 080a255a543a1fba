/**
 * How the version of an app travels. A leaf states it in the URL of each WebSocket, which covers every kind of connection.
 * A member states its minimum in the reason with which it closes.
 *
 * The close code is `VersionMismatch`, because leaves of all releases then back off, keep their work and show the reason.
 */
import type { DialOnce } from './contract.ts';
import { withQuery } from './member-dial.ts';

const APP_QUERY = 'hearsay-app';

/** Fifteen digits are exact in a number, and have room for a build time such as 20260131235959. */
export const APP_VERSION_MAX = 10 ** 15 - 1;

/** Returns a dial that states the version, if there is one. */
export function statingVersion(dial: DialOnce, appVersion: number | undefined): DialOnce {
  if (appVersion === undefined) return dial;
  return (url, opened, failed) => dial(withQuery(url, `${APP_QUERY}=${appVersion}`), opened, failed);
}

/** Returns undefined if the URL of a request states no valid version. */
export function appVersionIn(url = ''): number | undefined {
  const text = new URLSearchParams(url.split('?', 2)[1]).get(APP_QUERY) ?? '';
  return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

/** This text is part of the protocol: `minimumIn` reads it. */
export const updateReason = (minimum: number): string => `Update the app to version ${minimum} or later.`;

/** Returns undefined if the connection has closed for another reason. */
export function minimumIn(reason: string): number | undefined {
  const digits = /^Update the app to version (\d{1,15}) /.exec(reason)?.[1];
  return digits === undefined ? undefined : Number(digits);
}
