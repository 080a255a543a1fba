/** Loads the code of `store.import()`, which few pages call. */
import type { Importer } from '../runtime/backup/import.ts';

export const loadImporter = async (): Promise<Importer> => (await import('../runtime/backup/import.ts')).importItems;
