/**
 * What a leaf may do in its space, as far as it knows. It needs this offline, to check its writes.
 *
 *     the token covers the space ─▶ the token's rights
 *     a member has told it       ─▶ those rights, which are stored with the space
 *     otherwise                  ─▶ everything; writes that turn out to be forbidden are withheld (holding.ts)
 *
 * A token that does not list the space takes nothing away, because `authorize` may grant it.
 *
 * ⚑ history-kept: a cluster that has lost history cannot make the leaf erase what that history had confirmed. After a
 * restore, `authorize` may refuse a user only because their right was granted after the backup. So the leaf does not accept
 * narrower rights at once. It dials again and lists its confirmed events (space-leaf.ts). If the holders have them all, the
 * rights apply. Otherwise the leaf is *turned away*: it keeps its rights and its copy, does not sync, and goes on dialling.
 */
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import type { Grant } from '../../../core/cluster/grants.ts';
import { containsAccess, grantIn, grantWith, type SpaceAccess } from '../../../core/cluster/space-grants.ts';
import { decodeAccess, encodeAccess } from '../../../core/protocol/space-preamble.ts';
import type { Node } from '../../node/node.ts';

/** The stored key of the member's latest message about the leaf's rights. Later releases must read it. */
const ACCESS_KEY = 'h\0\0m';

const UNKNOWN = { read: [''], write: [''] };

/**
 * Only `authorize` takes away what it has granted. So if the known rights came from it (`isFromApp`), the leaf ignores
 * a refusal that does not, such as one from a member that was started without that function.
 */
const isIgnored = (access: SpaceAccess, known: SpaceAccess | null): boolean =>
  known?.isFromApp === true && !access.isFromApp && access.read.length === 0;

export class KnownRights {
  /** The claims that `rightsOf` was last given. Undefined without a token. */
  claims: Grant | undefined;
  readonly #name: string;
  #access: SpaceAccess | null = null;

  constructor(name: string, storage: OrderedStore) {
    this.#name = name;
    const bytes = storage.get(ACCESS_KEY);
    try {
      if (bytes) this.#access = decodeAccess(bytes);
    } catch {
      // The next connection replaces a corrupt message.
    }
  }

  /** Returns the replica's grant for the leaf's current token. */
  readonly rightsOf = (claims: Grant): Grant => {
    this.claims = claims;
    return grantIn(claims, this.#name) ?? grantWith(claims, this.#access ?? UNKNOWN);
  };

  /** Whether a member has said that the user has no right to the space. */
  get isLost(): boolean {
    return this.claims !== undefined && this.rightsOf(this.claims).prefixes.length === 0;
  }

  /** What a member has last allowed. Null if none has. */
  get access(): SpaceAccess | null {
    return this.#access;
  }

  /** Whether the leaf would lose a right that a member has given it. */
  isNarrowedBy(access: SpaceAccess): boolean {
    const { claims } = this;
    const known = this.#access;
    if (claims === undefined || known === null || isIgnored(access, known)) return false;
    return grantIn(claims, this.#name) === null && !containsAccess(access, known);
  }

  /** Stores and applies what a member has said. Returns whether the grant has changed. Throws like `Node.change`. */
  learn(access: SpaceAccess, node: Node): boolean {
    const { claims } = this;
    const known = this.#access;
    if (claims === undefined || JSON.stringify(known) === JSON.stringify(access)) return false;
    if (isIgnored(access, known)) return false;
    const before = JSON.stringify(this.rightsOf(claims));
    this.#access = access;
    const grant = this.rightsOf(claims);
    const isChanged = JSON.stringify(grant) !== before;
    try {
      if (isChanged) node.change((replica, at) => replica.regrant(grant, at));
    } catch (error) {
      this.#access = known;
      throw error;
    }
    node.keep(ACCESS_KEY, encodeAccess(access));
    return isChanged;
  }
}
