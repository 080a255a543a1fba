/**
 * One tab's part in signing in. It offers its token function to the other tabs (token-relay.ts), and emits
 * `signInNeeded` once each time the user must sign in. The leader's store decides when a token is needed.
 */
import { soon } from '../../platform/system/timers.ts';
import type { Config, TokenFunction } from '../../runtime/options/options.ts';
import type { Emitter } from '../../api/store/emitter.ts';
import type { Store } from '../../api/store/store.ts';
import type { StoreEvents } from '../../api/store/events.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import type * as Seal from './seal.ts';

export interface TabSignInParts {
  readonly config: Config;
  readonly tab: string;
  readonly emitter: Pick<Emitter<StoreEvents>, 'emitSafely'>;
  readonly isClosed: () => boolean;
  readonly status: () => StoreStatus;
}

export class TabSignIn {
  readonly #parts: TabSignInParts;
  #relay: Seal.TokenRelay | undefined;
  /** The app cannot listen before `open` has resolved. */
  #hasOpened = false;
  /** Whether the app knows that the user must sign in. */
  #isReported = false;

  constructor(parts: TabSignInParts) {
    this.#parts = parts;
  }

  /** Joins the token relay, unless this tab already has. Returns the function that fetches a token from any tab. */
  joinRelay(seal: typeof Seal): TokenFunction {
    const { config, tab } = this.#parts;
    return (this.#relay ??= new seal.TokenRelay(config.name, tab, config.fetchToken)).fetchToken;
  }

  /** In the leader: renews the store's token. The token function of `preferredTab` is tried first. */
  renew(store: Pick<Store, 'renewToken'>, preferredTab?: string): Promise<void> {
    if (this.#relay) this.#relay.preferred = preferredTab;
    return store.renewToken();
  }

  /** Call when `open` is about to resolve. */
  opened(): void {
    soon(() => {
      this.#hasOpened = true;
      this.report();
    });
  }

  /** Call when the status may have changed. */
  report(): void {
    const { emitter, isClosed, status } = this.#parts;
    if (!this.#hasOpened || isClosed()) return;
    const { signIn } = status();
    if (signIn?.isNeeded && !this.#isReported) soon(() => emitter.emitSafely('signInNeeded', signIn));
    this.#isReported = signIn?.isNeeded === true;
  }

  close(): void {
    this.#relay?.close();
  }
}
