/**
 * Keeps tunnels (contract.ts) open between requests. As with `fetch`, all clients of a process share them.
 *
 * A handshake takes longer than many requests. So a request that finds no idle tunnel takes the first that becomes free or
 * opens, and a burst of requests opens only a few. A pool exists while it has an idle tunnel, a dial or a waiting request.
 */
import { type Dialled, dialTunnel, type Target } from './dial.ts';

/** The most concurrent dials per pool. More would spend time on handshakes, and fewer delay many streams that start at once. */
const DIALS_MAX = 4;

/** Below the 10 s after which a node closes an idle connection, so that no request is sent just then. */
const IDLE_MS = 5_000;

interface Idle {
  readonly dialled: Dialled;
  /** Wall-clock time, which also passes while the machine sleeps. */
  readonly untilMs: number;
  readonly timer: ReturnType<typeof setTimeout>;
}

interface Waiter {
  readonly resolve: (dialled: Dialled) => void;
  readonly reject: (error: unknown) => void;
}

const pools = new Map<string, Pool>();

/** The pool is valid only until the caller's next `await`. */
export function poolOf(target: Target): Pool {
  const key = `${target.base} ${target.token ?? ''}`;
  const pool: Pool = pools.get(key) ?? new Pool(target, () => void (pools.get(key) === pool && pools.delete(key)));
  pools.set(key, pool);
  return pool;
}

class Pool {
  readonly #target: Target;
  readonly #retire: () => void;
  /** The most recently used is last. */
  readonly #idle: Idle[] = [];
  readonly #waiting = new Set<Waiter>();
  readonly #dials = new Set<AbortController>();

  constructor(target: Target, retire: () => void) {
    this.#target = target;
    this.#retire = retire;
  }

  /** The caller must close the tunnel or pass it to `give`. Throws like `dialTunnel`, or the signal's reason. */
  async take(signal: AbortSignal | undefined): Promise<Dialled> {
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop()) {
      const { dialled, untilMs, timer } = idle;
      clearTimeout(timer);
      dialled.tunnel.onClose = () => {};
      if (Date.now() > untilMs) {
        dialled.tunnel.close();
        continue;
      }
      dialled.hold(true);
      this.#review();
      return dialled;
    }
    let leave = (): void => {};
    return new Promise<Dialled>((resolve, reject) => {
      const waiter = { resolve, reject };
      leave = () => {
        this.#waiting.delete(waiter);
        reject(signal?.reason);
        // A dial to a silent node would keep the process running.
        if (this.#waiting.size === 0) for (const dial of this.#dials) dial.abort();
      };
      signal?.addEventListener('abort', leave);
      this.#waiting.add(waiter);
      this.#review();
    }).finally(() => signal?.removeEventListener('abort', leave));
  }

  /** Takes a tunnel that has no request in progress. */
  give(dialled: Dialled): void {
    const { tunnel } = dialled;
    const [waiter] = this.#waiting;
    if (tunnel.isClosed) return this.#review();
    if (waiter !== undefined) {
      this.#waiting.delete(waiter);
      return waiter.resolve(dialled);
    }
    const timer = setTimeout(() => tunnel.close(), IDLE_MS);
    const idle = { dialled, untilMs: Date.now() + IDLE_MS, timer };
    // A page's timer is a number.
    timer.unref?.();
    dialled.hold(false);
    this.#idle.push(idle);
    // A node sends something unasked only before it closes the connection.
    tunnel.onData = () => tunnel.close();
    tunnel.onClose = () => {
      clearTimeout(timer);
      this.#idle.splice(this.#idle.indexOf(idle), 1);
      this.#review();
    };
  }

  #review(): void {
    while (this.#dials.size < Math.min(DIALS_MAX, this.#waiting.size)) void this.#dial();
    if (this.#idle.length + this.#waiting.size + this.#dials.size === 0) this.#retire();
  }

  async #dial(): Promise<void> {
    const dial = new AbortController();
    this.#dials.add(dial);
    try {
      this.give(await dialTunnel(this.#target, dial.signal));
    } catch (error) {
      if (dial.signal.aborted) return;
      for (const { reject } of this.#waiting) reject(error);
      this.#waiting.clear();
    } finally {
      this.#dials.delete(dial);
      this.#review();
    }
  }
}
