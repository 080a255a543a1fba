/** The published schema of the Data page's space. Without one, the page goes by the stored values alone. */
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import { Catalog, type DescribedCollection } from '../../core/schema/catalog.ts';

export const NO_SCHEMA = new Catalog([]);

export const CatalogContext = createContext<Catalog>(NO_SCHEMA);

export const useCatalog = (): Catalog => useContext(CatalogContext);

/** Returns the collection whose rows a prefix such as `tasks/` or `tasks/a` selects. */
export const collectionUnder = (catalog: Catalog, prefix: string): DescribedCollection | undefined =>
  catalog.collection(prefix.slice(0, Math.max(0, prefix.lastIndexOf('/'))));
