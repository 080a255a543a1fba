export const FILTERS = { All: {}, Open: { done: false }, Done: { done: true } };
export type Filter = keyof typeof FILTERS;
export const FILTER_NAMES = Object.keys(FILTERS) as Filter[];
