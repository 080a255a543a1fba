/** The real clock, timers and randomness, in Node and in a browser. The simulator and tests supply their own. */
import { idle } from '../../platform/system/timers.ts';
import type { Environment } from './gateway.ts';

export const systemEnvironment: Environment = {
  now: () => ({ monoMs: performance.now(), wallMs: Date.now() }),
  after(ms, callback) {
    const timer = setTimeout(callback, ms);
    return () => clearTimeout(timer);
  },
  afterIdle(ms, callback) {
    const timer = idle(setTimeout(callback, ms));
    return () => clearTimeout(timer);
  },
  random: Math.random,
  id,
  keepAlive() {
    const timer = setInterval(() => {}, 2 ** 30);
    return () => clearInterval(timer);
  },
  warn: (text, error) => console.error(`hearsay: ${text}`, error),
};

/** Random words are drawn in bulk, because each draw is a system call. Pages served over HTTP lack `randomUUID`. */
const words = new Uint32Array(256);
let used = words.length;

function id(): string {
  if (used === words.length) {
    crypto.getRandomValues(words);
    used = 0;
  }
  return Array.from(words.subarray(used, (used += 4)), (word) => word.toString(16).padStart(8, '0')).join('');
}
