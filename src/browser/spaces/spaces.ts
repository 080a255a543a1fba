/** The named spaces of a store in a page. `open` loads this on demand. Start with page-spaces.ts. */
export { spacesInMemory } from './in-memory.ts';
export { PageSpaces } from './page-spaces.ts';
