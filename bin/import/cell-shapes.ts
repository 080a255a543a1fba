/** Classifies a cell by its look, to tell a header from a row. */

type Shape = 'empty' | 'year' | 'value' | 'code' | 'word';

export function shapeOf(cell = ''): Shape {
  if (/^(?:[-–?]*|#?n\/?a|nan|null|none|unknown|tbd)$/i.test(cell)) return 'empty';
  if (/^(?:19|20)\d\d$/.test(cell)) return 'year';
  if (/^(?:true|false)$|\S@\S|^\d{4}-\d\d-\d\d/i.test(cell)) return 'value';
  if (!/\d/.test(cell)) return 'word';
  return /\p{L}/u.test(cell) ? 'code' : 'value';
}

/** Whether a cell has a number, a date, a boolean or an address, which the name of a column rarely is. */
export const isData = (cell: string): boolean => shapeOf(cell) === 'value';
