/** A scanner is a keyboard that types a barcode and then Enter. Only its speed tells it from the cashier. */

/** Scanners leave up to about 50 ms between keys. */
const GAP_MS_MAX = 100;

let burst = { text: '', atMs: 0 };
let scan = '';

addEventListener('keydown', ({ key, timeStamp }) => {
  const text = timeStamp - burst.atMs > GAP_MS_MAX ? '' : burst.text;
  if (key === 'Enter') scan = text.length > 1 ? text.trim() : '';
  burst = { text: key === 'Enter' ? '' : text + (key?.length === 1 ? key : ''), atMs: timeStamp };
});

/** Returns what was typed without a pause up to the latest Enter, or '' if that was no scan. */
export const lastScan = () => scan;
