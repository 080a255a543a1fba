/**
 * Decides whether this tab leads a named space. Only the store's leader has the connections, so only that tab stands, and
 * only while it has the space loaded. It stands in the ordinary election (election.ts), because a tab that has opened the
 * space with `open({ space })` may lead it too. The store's leader then follows that tab, which has its own connection.
 *
 * To *stand* is to be a candidate in that election (src/browser/tabs/election.ts).
 */
import { Election, type ElectionParts, type Electing } from '../tabs/election.ts';

/** As in election.ts. A leader sends its frames only to tabs that have asked for it. */
const ASK_MS = 400;
/** After this many questions without an answer, the store's leader is reminded of the space. */
const UNANSWERED_MAX = 5;

export class SpaceElection implements Electing {
  readonly #parts: ElectionParts;
  readonly #leaderless: () => void;
  #state: 'new' | 'begun' | 'over' = 'new';
  #mayLead = false;
  /** Undefined while this tab does not stand. */
  #election: Election | undefined;
  #timer: ReturnType<typeof setInterval> | undefined;
  #unansweredCount = 0;

  constructor(parts: ElectionParts, leaderless: () => void) {
    this.#parts = parts;
    this.#leaderless = leaderless;
  }

  begin(): Promise<void> {
    this.#state = 'begun';
    return this.#restart();
  }

  /** Resolves once this tab knows its role, and has left the space if it was the leader and may no longer be. */
  async allow(mayLead: boolean): Promise<void> {
    if (mayLead === this.#mayLead) return;
    this.#mayLead = mayLead;
    if (this.#state === 'begun') await this.#restart();
  }

  #restart(): Promise<void> {
    this.#withdraw();
    if (this.#mayLead) {
      // The other tabs depend on this one, so it watches for a silent leader even while it is hidden.
      this.#election = new Election({ ...this.#parts, isWaiting: () => true });
      return this.#election.begin();
    }
    this.#timer = setInterval(() => this.#ask(), ASK_MS);
    return this.#parts.follow();
  }

  #withdraw(): void {
    clearInterval(this.#timer);
    this.#election?.end();
    this.#election = undefined;
  }

  #ask(): void {
    if (globalThis.document?.visibilityState === 'hidden' && !this.#parts.isWaiting()) return;
    this.#parts.ask();
    if (++this.#unansweredCount % UNANSWERED_MAX === 0) this.#leaderless();
  }

  heard(): void {
    this.#unansweredCount = 0;
    this.#election?.heard();
  }

  free(): void {
    this.#election?.free();
  }

  async supersede(): Promise<void> {
    await this.#election?.supersede();
  }

  yield(): void {
    this.#election?.yield();
  }

  freeze(): void {
    this.#election?.freeze();
  }

  resume(): void {
    this.#election?.resume();
  }

  end(): void {
    this.#state = 'over';
    this.#withdraw();
  }
}
