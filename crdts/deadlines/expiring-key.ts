/** The handle of a key that can expire as a whole. deadline.ts explains how deadlines are stored and merged. */
import { DeadlineHost } from './deadline-host.ts';
import { deadlinePath } from './deadline-path.ts';
import { HearsayError } from '../errors/error.ts';
import { Place } from '../handles/handles.ts';
import { expiryAt, type Host } from '../handles/host.ts';
import { checkedPath, type Path, typed } from '../encoding/path.ts';
import { expiryOf } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { restoreValue } from '../records/restore.ts';
import { rivals } from '../types/register.ts';
import { turnOn } from '../types/toggle.ts';
import { refuseWriteOptions } from '../handles/misplaced-options.ts';

/**
 * A key whose handles honour its deadline. After the deadline it reads as empty, and the next write begins a new key without one.
 * Stocks can only be read through it.
 */
export class ExpiringKey<W> extends Place<W> {
  declare protected readonly spaceHost: DeadlineHost<W>;

  /** Internal: use `expiringKey`. */
  constructor(host: Host<W>, prefix: Path) {
    super(new DeadlineHost(host, prefix), prefix);
  }

  /**
   * Returns the milliseconds that the key has left, or undefined if it is empty or does not expire. The `ttlMs` of the key's own
   * register counts too.
   */
  ttlMs(): number | undefined {
    const nowMs = this.spaceHost.nowMs();
    const times = [
      this.spaceHost.deadline?.atMs ?? 0,
      expiryOf(this.spaceHost.entries(typed(this.prefix, 'register'))),
    ];
    const coming = times.filter((atMs) => atMs > nowMs);
    return coming.length > 0 && this.has() ? Math.min(...coming) - nowMs : undefined;
  }

  /**
   * Ends the key in `ttlMs` milliseconds, with all that is written to it until then. It does nothing to an empty key. Of concurrent
   * deadlines, the latest wins. Throws `InvalidTtl`, `ClockWrong`, `PathTooLong`.
   */
  expire(ttlMs: number): W {
    refuseWriteOptions(arguments[1]);
    const atMs = expiryAt(this.spaceHost, { ttlMs });
    if (atMs === 0) throw new HearsayError('InvalidTtl', 'expire needs a number of milliseconds.');
    return this.spaceHost.write(this.has() ? this.#editsToEndAt(atMs) : []);
  }

  /** Removes the deadline, if there is one. That wins over a concurrent `expire`. */
  persist(): W {
    refuseWriteOptions(arguments[0]);
    return this.spaceHost.write(this.ttlMs() === undefined ? [] : this.#editsToEndAt(0));
  }

  /** The deadline takes the place of the register's own time to live. That copy of the value loses against any concurrent write. */
  #editsToEndAt(atMs: number): Edit[] {
    const flag = turnOn(checkedPath(deadlinePath(this.prefix)), atMs);
    const register = typed(this.prefix, 'register');
    const entries = this.spaceHost.entries(register);
    const [winner] = expiryOf(entries) === 0 ? [] : rivals(entries, this.spaceHost.nowMs());
    if (winner === undefined) return [flag];
    return [restoreValue(register, { ...winner, body: Uint8Array.from(winner.body), expires: 0 }), flag];
  }
}
