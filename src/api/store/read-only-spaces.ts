/** The spaces of a read-only store: the copies that its directory holds. Nothing is asked of other members. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { IDENTITY_KEY } from '../../core/cluster/identity.ts';
import { checkSpaceName, spaceDeleted } from '../../core/cluster/space-name.ts';
import type { ListSpacesOptions } from '../../runtime/spaces/operator.ts';
import type { SpaceRoute } from '../../runtime/spaces/contract.ts';
import type { ApiSpace, ApiSpaces } from '../types/api-spaces.ts';
import type { ApiStore } from '../types/api-store.ts';
import { check, checkNames, isCount, isText } from '../../platform/system/checks.ts';
import type { CopyCount } from '../../core/protocol/spaces.ts';
import type { NamesPage } from '../../core/spaces/operations.ts';
import { StoredSpaces } from '../../core/spaces/stored.ts';
import type { Snapshot } from '../../platform/storage/contract.ts';
import { sha256 } from '../../platform/system/hash.ts';

export interface ReadOnlySpacesParts {
  readonly dir: string;
  readonly snapshot: Snapshot;
  readonly open: (name: string) => Promise<ApiStore>;
  /** Set for a leaf that has named spaces. */
  readonly leafNames: readonly string[] | undefined;
  /** Throws `StorageReadOnly`. */
  readonly refuse: () => never;
}

export class ReadOnlySpaces implements ApiSpaces {
  readonly #parts: ReadOnlySpacesParts;
  readonly #stored: StoredSpaces;

  constructor(parts: ReadOnlySpacesParts) {
    this.#parts = parts;
    this.#stored = new StoredSpaces(parts.snapshot, sha256);
  }

  get copies(): CopyCount | null {
    return this.#stored.copies;
  }

  async list(options: ListSpacesOptions = {}): Promise<NamesPage> {
    checkNames(options, ['prefix', 'after', 'limit']);
    const { prefix = '', after = '', limit = 1_000 } = options;
    check('prefix', prefix, isText(prefix), 'a string');
    check('after', after, isText(after), 'a string');
    check('limit', limit, isCount(limit, 1, 10_000), 'an integer from 1 to 10,000');
    const isListed = (name: string): boolean =>
      name.startsWith(prefix) && Buffer.compare(Buffer.from(name), Buffer.from(after)) > 0;
    const rows =
      this.#parts.leafNames?.filter(isListed).map((name) => ({ name, isDeleted: false })) ??
      this.#stored.rows.named(prefix, after, limit + 1);
    const page = rows.slice(0, limit);
    const next = rows.length > limit ? (page.at(-1)?.name ?? null) : null;
    return { names: page.filter(({ isDeleted }) => !isDeleted).map(({ name }) => name), next };
  }

  /**
   * Returns the keys of one copy, with the member's identity. Closing the result does nothing. Throws `InvalidSpace`,
   * `SpaceDeleted`, or `StorageMissing` if there is no copy: other members may have one, so it must not read as empty.
   */
  snapshotOf(name: string): Snapshot {
    const { dir, snapshot } = this.#parts;
    checkSpaceName(name);
    const row = this.#stored.rows.get(name);
    if (row?.isDeleted === true) throw spaceDeleted(name);
    if (row === undefined) {
      const text = `${dir} has no copy of the space ${JSON.stringify(name)}. It does not exist, or other members hold it. Ask a running member.`;
      throw new HearsayError('StorageMissing', text, { dir, space: name });
    }
    const copy = this.#stored.copy(row.copy);
    return {
      get: (key) => (key === IDENTITY_KEY ? snapshot : copy).get(key),
      range: (start, end, options) => copy.range(start, end, options),
      put: (key, value) => copy.put(key, value),
      delete: (key) => copy.delete(key),
      close: () => {},
    };
  }

  has(name: string): boolean {
    return this.#parts.leafNames?.includes(name) ?? this.#stored.rows.get(name)?.isDeleted === false;
  }

  route(): SpaceRoute {
    return { isHere: true, nodes: [] };
  }

  async open(name: string): Promise<ApiSpace> {
    return { store: await this.#parts.open(name), release: () => {} };
  }

  // The HTTP API requires the rest of every store with spaces.

  readonly #refuse = (): never => this.#parts.refuse();
  readonly #reject = async (): Promise<never> => this.#refuse();
  readonly enable = this.#reject;
  readonly setCopies = this.#reject;
  readonly delete = this.#reject;
  readonly reauthorize = this.#reject;
  readonly rights = { grant: this.#reject };
  readonly settled = this.#reject;
  readonly backup = this.#refuse;
  readonly watch = this.#refuse;
  readonly where = this.#refuse;
  readonly placement = this.#refuse;
  readonly countCreation = this.#refuse;
  readonly tunnel = this.#refuse;
  readonly onTunnel = (): void => {};
}
