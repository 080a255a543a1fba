/** Exclusive Web Locks in simulated time. A tab that dies releases its locks. */
import type { Process } from '../scheduler.ts';

interface Claim {
  readonly name: string;
  readonly process: Process;
  readonly grant: () => void;
  readonly reject: (error: unknown) => void;
  isHeld: boolean;
}

type Granted = (lock: object | null) => unknown;

export class Locks {
  /** The first claim of each name holds it. */
  #claims: Claim[] = [];

  holderOf(name: string): Process | undefined {
    return this.#first(name)?.process;
  }

  #first(name: string): Claim | undefined {
    return this.#claims.find((claim) => claim.name === name);
  }

  /** The `navigator.locks` of a tab. */
  managerOf(process: Process): object {
    return {
      request: (name: string, ...rest: [Granted] | [LockOptions, Granted]) =>
        rest.length === 1 ? this.#request(process, name, {}, ...rest) : this.#request(process, name, ...rest),
    };
  }

  #request(process: Process, name: string, options: LockOptions, granted: Granted): Promise<unknown> {
    const { ifAvailable, steal, signal } = options;
    const holder = this.#first(name);
    if (ifAvailable && holder !== undefined) return process.sleep(1).then(() => granted(null));
    return new Promise((resolve, reject) => {
      const remove = (): void => this.#remove((other) => other === claim);
      const hold = async (): Promise<unknown> => granted({ name });
      const grant = (): void => void process.after(1, () => hold().finally(remove).then(resolve, reject));
      const claim: Claim = { name, process, grant, reject, isHeld: false };
      signal?.addEventListener('abort', () => {
        if (claim.isHeld) return;
        remove();
        reject(signal.reason);
      });
      if (steal) holder?.reject(new DOMException('The lock was stolen.', 'AbortError'));
      this.#claims.splice(steal ? 0 : this.#claims.length, 0, claim);
      this.#remove((other) => steal === true && other === holder);
    });
  }

  release(process: Process): void {
    this.#remove((claim) => claim.process === process);
  }

  #remove(isGone: (claim: Claim) => boolean): void {
    this.#claims = this.#claims.filter((claim) => !isGone(claim));
    for (const claim of this.#claims) {
      if (claim.isHeld || this.#first(claim.name) !== claim) continue;
      claim.isHeld = true;
      claim.grant();
    }
  }
}
