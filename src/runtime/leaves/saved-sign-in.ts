/** What a leaf stores of its sign-in (sign-in.ts). A page that has no token reads it too, and does not load that file. */
import { decodeUtf8 } from '../../../crdts/encoding/bytes.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { TokenClaims } from '../../platform/auth/token.ts';

/** In the key space of a leaf's own state (key-spaces.ts). */
export const KEY = 'h\0\0t';

/** It is stored as JSON under `KEY`, so its field names and those of `Exchanges` must not change. */
export interface Saved {
  readonly user?: string | undefined;
  readonly claims?: TokenClaims | undefined;
  readonly exchanges?: Exchanges | undefined;
}

/** The encrypted successors of the token with this id. exchanged-tokens.ts calls them *links*. */
export interface Exchanges {
  readonly id: string;
  readonly links: readonly string[];
}

export function savedIn(storage: OrderedStore): Saved {
  const bytes = storage.get(KEY);
  return bytes === undefined ? {} : (JSON.parse(decodeUtf8(bytes)) as Saved);
}
