/** The part of Web Locks that tabs use (src/browser/tabs/election.ts). Node has none before version 24. */
type Granted = (lock: { readonly name: string } | null) => Promise<void> | undefined;

interface Options {
  readonly ifAvailable?: boolean;
  readonly steal?: boolean;
  readonly signal?: AbortSignal;
}

interface Request {
  readonly granted: Granted;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

export class FakeLocks {
  readonly #held = new Map<string, Request>();
  readonly #queues = new Map<string, Request[]>();

  async request(
    name: string,
    { ifAvailable = false, steal = false, signal }: Options,
    granted: Granted,
  ): Promise<void> {
    signal?.throwIfAborted();
    // The callback is never called synchronously.
    await Promise.resolve();
    const holder = this.#held.get(name);
    if (ifAvailable && holder !== undefined) return granted(null);
    return new Promise((resolve, reject) => {
      const request = { granted, resolve, reject };
      if (steal) {
        this.#held.delete(name);
        holder?.reject(new DOMException('The lock was stolen', 'AbortError'));
      }
      if (!this.#held.has(name)) return this.#grant(name, request);
      const queue = this.#queues.get(name) ?? [];
      this.#queues.set(name, [...queue, request]);
      signal?.addEventListener('abort', () => {
        const waiting = this.#queues.get(name) ?? [];
        if (!waiting.includes(request)) return;
        this.#queues.set(
          name,
          waiting.filter((other) => other !== request),
        );
        reject(signal.reason);
      });
    });
  }

  async query(): Promise<{ held: { name: string }[] }> {
    return { held: Array.from(this.#held.keys(), (name) => ({ name })) };
  }

  #grant(name: string, request: Request): void {
    this.#held.set(name, request);
    void Promise.resolve(request.granted({ name })).then(() => {
      request.resolve();
      if (this.#held.get(name) !== request) return;
      this.#held.delete(name);
      const [next, ...others] = this.#queues.get(name) ?? [];
      this.#queues.set(name, others);
      if (next !== undefined) this.#grant(name, next);
    });
  }
}
