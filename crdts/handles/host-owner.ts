/**
 * The one way from a store, space or view to its host (host.ts). Code above the store needs the host to work on records, and
 * to find the space's context. Apps must not see it, so the field is protected.
 *
 * Each owner declares the type of its host, and `hostOf` returns that type. The field is not a `#private` one, because an
 * entry point may get a store from another copy of hearsay.
 */
import { Opaque } from './opaque.ts';
import { checkNumber, hasNumber } from './interface-number.ts';

export class HostOwner<H> extends Opaque {
  protected readonly spaceHost: H;

  constructor(host: H) {
    super();
    this.spaceHost = host;
  }
}

// The brackets allow access to a protected field, and the compiler still checks its name and type.
export const hostOf = <H>(owner: HostOwner<H>): H => owner['spaceHost'];

/** Throws `VersionMismatch` for a store or handle from a copy of hearsay with another interface. Anything else passes. */
export function checkCopyOf(owner: unknown): void {
  const object = Object(owner) as { readonly host?: { readonly entries?: unknown } };
  if (hasNumber(object) || typeof object.host?.entries === 'function') checkNumber(object, 'The store');
}
