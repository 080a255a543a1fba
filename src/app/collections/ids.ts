/** Generates row ids of 22 characters: the time, a count and 50 random bits. The ids of one process sort in creation order. */

const DIGITS = '0123456789abcdefghijklmnopqrstuv';
/** Counts the ids of one millisecond. */
const COUNT_CHARS = 3;

/** The time and count of the latest id. `testApp` resets it for each run, and restores it afterwards. */
export const latest = { ms: 0, count: 0 };

export function newId(): string {
  const nowMs = Date.now();
  if (nowMs > latest.ms || ++latest.count === DIGITS.length ** COUNT_CHARS) {
    latest.ms = Math.max(nowMs, latest.ms + 1);
    latest.count = 0;
  }
  let id = latest.ms.toString(32).padStart(9, '0') + latest.count.toString(32).padStart(COUNT_CHARS, '0');
  for (const byte of crypto.getRandomValues(new Uint8Array(10))) id += DIGITS[byte % DIGITS.length];
  return id;
}
