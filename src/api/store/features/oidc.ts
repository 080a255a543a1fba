/** Sign-in with OpenID Connect on a member: takes the option `oidc`, and starts the exchange of tokens. */
import type { Keyring } from '../../../runtime/keys/keyring.ts';
import { check } from '../../../platform/system/checks.ts';
import { OidcExchange } from '../../../runtime/leaves/oidc/exchange.ts';
import { checkOidc, type Providers } from '../../../runtime/leaves/oidc/options.ts';
import type { OpenOptions } from '../../../runtime/options/options.ts';
import type { LocalSpace } from '../space/local-space.ts';

/** Returns the option, and the other options. Throws `InvalidOption`. */
export function splitOidc(options: OpenOptions): [oidc: Providers | undefined, others: OpenOptions] {
  if (typeof options !== 'object' || options === null || !('oidc' in options)) return [undefined, options];
  const { oidc, ...others } = options;
  if (oidc === undefined) return [undefined, others];
  checkOidc(oidc);
  check('oidc', '(an object)', options.role !== 'leaf', 'omitted for a leaf, which passes a function as token');
  check(
    'oidc',
    '(an object)',
    (options.key ?? undefined) !== undefined,
    'used with the option key, which signs tokens',
  );
  return [oidc, others];
}

/** `dir` is null for a store without a directory, which saves no keys. The exchange stops when the store closes. */
export function startExchange(options: Providers, space: LocalSpace, dir: string | null): OidcExchange {
  const { node, config, emitter } = space;
  const exchange = new OidcExchange(options, { node, keyring: config.keyring as Keyring, logger: config.logger, dir });
  emitter.on('closing', () => exchange.close());
  return exchange;
}
