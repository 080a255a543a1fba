/**
 * A page usually goes away without closing its store, and cannot finish a commit then. The stored time of its last
 * contact with a member (runtime/leaves/last-contact.ts) would be up to a minute early. So the leader leaves the exact time
 * in `localStorage`, which is synchronous, and the next leader moves it into the database.
 */

/** `name` is that of the database. */
export const partingKeyOf = (name: string): string => `hearsay met: ${name}`;

export function leavePartingTime(name: string): void {
  try {
    localStorage.setItem(partingKeyOf(name), `${Date.now()}`);
  } catch {
    // `localStorage` is full, denied or missing. The time in the database applies.
  }
}

/** Removes the time and returns it. Returns 0 if there is none. */
export function takePartingTime(name: string): number {
  try {
    const timeMs = Number(localStorage.getItem(partingKeyOf(name)));
    localStorage.removeItem(partingKeyOf(name));
    return Number.isSafeInteger(timeMs) ? timeMs : 0;
  } catch {
    return 0;
  }
}
