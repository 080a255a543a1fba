/** Generates row ids of 22 characters: the time, a count and 50 random bits. The ids of one process sort in creation order. */

const DIGITS = '0123456789abcdefghijklmnopqrstuv';
/** Counts the ids of one millisecond. */
const COUNT_CHARS = 3;

let lastMs = 0;
let count = 0;

export function newId(): string {
  const nowMs = Date.now();
  if (nowMs > lastMs || ++count === DIGITS.length ** COUNT_CHARS) {
    lastMs = Math.max(nowMs, lastMs + 1);
    count = 0;
  }
  let id = lastMs.toString(32).padStart(9, '0') + count.toString(32).padStart(COUNT_CHARS, '0');
  for (const byte of crypto.getRandomValues(new Uint8Array(10))) id += DIGITS[byte % DIGITS.length];
  return id;
}
