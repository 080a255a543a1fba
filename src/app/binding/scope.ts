/**
 * What Vue's and Svelte's providers give to the components below them, and what their hooks compute from it.
 *
 * Both frameworks record the reactive state that a function reads, and call it again when that changes. `Read` adds live values
 * to that. So each hook is one function here, and a binding supplies only `Read`, its context and the types.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { type Collection, localCollection } from '../collections/collection.ts';
import type { Including, Include, RowWith } from '../collections/queries/include.ts';
import type { QueryOptions } from '../collections/queries/query-plan.ts';
import { unsentRows } from '../collections/reading/unsent-rows.ts';
import type { Definition } from '../collections/schema/definition.ts';
import type { Fields } from '../collections/schema/fields.ts';
import type { Live } from '../live/live.ts';
import { liveStatus } from '../live/status.ts';
import { Draft } from './draft.ts';
import { areStale, liveIsHandedOver, withoutServerRows, type WithServerRows } from './hand-over.ts';
import { isSaved, startCounting } from './saved.ts';
import { snapshotOf } from './snapshot.ts';

/** Returns the current value, and makes the running computation depend on it. */
export type Read = <T>(live: Live<T>) => T;

/** Each function returns undefined until its provider has opened. It is reactive state of the framework. */
export interface Providers {
  readonly store: () => Store | undefined;
  /** Absent unless a space's provider is nearer than the store's. */
  readonly space?: () => Space | undefined;
}

export class Scope {
  readonly providers: Providers;
  readonly #advice: string;

  /** `advice` tells the app's author how to wait for the store. */
  constructor(providers: Providers, advice: string) {
    this.providers = providers;
    this.#advice = advice;
  }

  get isOpen(): boolean {
    const { store, space = store } = this.providers;
    return space() !== undefined;
  }

  get store(): Store {
    return this.#opened(this.providers.store(), 'store');
  }

  /** What the hooks read and write: the nearest space, or else the store. */
  get data(): Space | Store {
    const { space } = this.providers;
    return space === undefined ? this.store : this.#opened(space(), 'space');
  }

  #opened<Opened>(opened: Opened | undefined, kind: string): Opened {
    if (opened !== undefined) return opened;
    throw new HearsayError(
      'InvalidOption',
      `The ${kind} is not open yet, and a server never opens it. ${this.#advice}`,
    );
  }

  collection<F extends Fields>(definition: Definition<F>): Collection<F> {
    return localCollection(this.data, definition);
  }

  /**
   * Reads the live value that `select` makes from the options of a query.
   *
   * A function among the options may read reactive state, which the framework sees only while this call runs. So it gets a new
   * identity, which makes a new query that runs it now. That is repeated at each change of the rows, because it may read other
   * state for a new row.
   */
  selected<F extends Fields, Options extends object | undefined, T>(
    read: Read,
    definition: Definition<F>,
    options: Options,
    select: (rows: Collection<F>, options: Options) => Live<T>,
  ): T {
    const rows = this.collection(definition);
    const { copy, hasFunction } = snapshotOf(options);
    if (hasFunction) read(rows.query());
    return read(select(rows, copy));
  }

  query<F extends Fields, I extends Include>(
    read: Read,
    definition: Definition<F>,
    provided: (QueryOptions<F> & Including<I> & WithServerRows<RowWith<F, I>>) | undefined,
  ): readonly RowWith<F, I>[] {
    const [serverRows, options] = withoutServerRows<RowWith<F, I>, QueryOptions<F> & Including<I>>(provided);
    if (serverRows !== undefined) {
      const isStale = areStale(serverRows, options);
      if (!this.isOpen || !(isStale || read(liveIsHandedOver(this.data, definition)))) return serverRows;
    }
    return this.selected(read, definition, options, (rows, copy) => rows.query(copy));
  }

  isUnsent<F extends Fields>(read: Read, definition: Definition<F>, id: string): boolean {
    return read(unsentRows(this.data, definition)).has(id);
  }

  isSaved(read: Read): boolean {
    const { store } = this;
    const status = read(liveStatus(store));
    if (status.device === undefined) startCounting(store);
    return isSaved(status);
  }

  /** Returns a function that gives the same draft until the space or the id changes. */
  drafts<F extends Fields>(definition: Definition<F>, name: string): (id: string) => Draft {
    let last: { readonly data: Space | Store; readonly id: string; readonly draft: Draft } | undefined;
    return (id) => {
      const { data } = this;
      if (last?.data !== data || last.id !== id)
        last = { data, id, draft: new Draft(data, this.collection(definition as Definition), id, name) };
      return last.draft;
    };
  }
}
