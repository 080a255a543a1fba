/**
 * Writes a node's warnings to its log: when one appears or gets worse, once a day while it lasts, and when it ends.
 * Without the repetition, log rotation would remove the only line long before a certificate expires.
 */
import { idleTimers, type Timers } from '../../platform/system/timers.ts';
import type { Logger } from '../../runtime/node/logger.ts';
import type { Warning } from '../types/warnings.ts';

/** A check costs about as much as `status()`. */
const CHECK_MS = 60_000;
const REPEAT_MS = 86_400_000;

/** Checks at once, and then until the returned function is called. */
export function logWarnings(list: () => readonly Warning[], logger: Logger, timers: Timers = idleTimers): () => void {
  const logged = new Map<string, Warning & { readonly atMs: number }>();
  let timer: unknown;

  const logChanges = (): void => {
    const current = new Map(list().map((each) => [`${each.kind} ${each.subject}`, each]));
    for (const [id, { kind, text }] of logged) {
      if (current.has(id)) continue;
      logged.delete(id);
      logger.info({ kind, text }, 'a warning has ended');
    }
    for (const [id, warning] of current) {
      const { kind, state, text, todo } = warning;
      const last = logged.get(id);
      if (last?.state === state && timers.now() - last.atMs < REPEAT_MS) continue;
      logged.set(id, { ...warning, atMs: timers.now() });
      logger.warn({ kind, state, text, todo }, 'needs attention');
    }
  };
  const check = (): void => {
    timer = timers.setTimeout(check, CHECK_MS);
    try {
      logChanges();
    } catch (cause) {
      logger.debug({ cause }, 'cannot check for warnings');
    }
  };
  check();
  return () => timers.clearTimeout(timer);
}
