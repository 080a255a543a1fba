/** The server code of an app as one object, for `hearsay start --backend` and for the Vite plugin. */
import type { Identify } from '../../runtime/leaves/oidc/options.ts';
import type { OpenOptions } from '../../runtime/options/options.ts';
import type { Store } from './store.ts';

export interface Backend extends Pick<OpenOptions, 'validate' | 'authorize' | 'functions' | 'minAppVersion'> {
  /** Maps the claims of a sign-in provider to a user. It is unused on a member without a provider. */
  readonly identify?: Identify | undefined;
  /** Called with the member's store once it is open, which may be before it is ready. Start jobs here. A failure is logged. */
  readonly onOpen?: ((store: Store) => unknown) | undefined;
}
