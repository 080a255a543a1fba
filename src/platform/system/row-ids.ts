/** Generates row ids of 22 characters: the time, a count and 50 random bits. The ids of one process sort in creation order. */

const DIGITS = '0123456789abcdefghijklmnopqrstuv';
/** Counts the ids of one millisecond. */
const COUNT_CHARS = 3;

const RANDOM_CHARS = 10;

/**
 * The time and count of the latest id, and the random characters for the next ones. A call for randomness takes microseconds,
 * so each serves `idsPerCall` ids. `testApp` resets all this for each run, and restores it afterwards.
 */
export const latest = { ms: 0, count: 0, random: '', idsPerCall: 64 };

export function newId(): string {
  const nowMs = Date.now();
  if (nowMs > latest.ms || ++latest.count === DIGITS.length ** COUNT_CHARS) {
    latest.ms = Math.max(nowMs, latest.ms + 1);
    latest.count = 0;
  }
  if (latest.random === '') {
    const bytes = crypto.getRandomValues(new Uint8Array(RANDOM_CHARS * latest.idsPerCall));
    latest.random = String.fromCharCode(...bytes.map((byte) => DIGITS.charCodeAt(byte % DIGITS.length)));
  }
  const random = latest.random.slice(0, RANDOM_CHARS);
  latest.random = latest.random.slice(RANDOM_CHARS);
  return latest.ms.toString(32).padStart(9, '0') + latest.count.toString(32).padStart(COUNT_CHARS, '0') + random;
}

/** Returns when an id was generated. Returns undefined for an id of another form, or with a time outside 2004 to 2109. */
export const timeOfId = (id: string): number | undefined =>
  /^[1-3][0-9a-v]{21}$/.test(id) ? Number.parseInt(id.slice(0, 9), DIGITS.length) : undefined;

/** Returns a random whole number below 2^50, from the same source as the ids. */
export const randomNumber = (): number => Number.parseInt(newId().slice(-RANDOM_CHARS), DIGITS.length);
