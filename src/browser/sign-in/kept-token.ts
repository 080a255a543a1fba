/** The token that an invitation has left in `localStorage` (invitation.ts). */

/** The `localStorage` key of a store's token. */
export const placeOf = (name: string): string => `hearsay: ${name} (token)`;

/** Returns the token that an earlier invitation provided for the store `name`, if any. */
export function keptToken(name: string): string | undefined {
  try {
    return localStorage.getItem(placeOf(name)) ?? undefined;
  } catch {
    // `localStorage` is denied or missing, so no token was kept.
    return undefined;
  }
}
