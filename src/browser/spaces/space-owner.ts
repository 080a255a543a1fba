/**
 * Records the user of a space in `localStorage`, for the day when its database is corrupt or in a newer format. `destroy`
 * could otherwise not tell it from a space of the user who signs out, and would erase another user's work.
 *
 * Only `open({ space })` leaves a record. A space of `store.space` always has the user of its store, and goes with it.
 */
import type { SignIn } from '../../runtime/leaves/sign-in.ts';

/** `name` is that of the space's database. The key is a stored format (docs/reference/FORMATS.md). */
export const ownerKeyOf = (name: string): string => `hearsay owner: ${name}`;

/** Records the user now, or when a token first names one. */
export function followOwner(name: string, signIn: SignIn): void {
  const renewed = (): void => setOwner(name, signIn.status.user ?? undefined);
  renewed();
  signIn.follow({ renewed });
}

/** Undefined removes the record. */
export function setOwner(name: string, user: string | undefined): void {
  try {
    if (user === undefined) localStorage.removeItem(ownerKeyOf(name));
    else localStorage.setItem(ownerKeyOf(name), user);
  } catch {
    // `localStorage` is full, denied or missing. Only the database names the user.
  }
}

export function ownerOf(name: string): string | undefined {
  try {
    return localStorage.getItem(ownerKeyOf(name)) ?? undefined;
  } catch {
    return undefined;
  }
}
