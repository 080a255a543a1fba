/** The way into a web app for somebody with a phone: a URL with an invitation, and its QR code. */
import { hasColour } from './output.ts';

/** Behind the `#`: no browser sends that to anybody, so it is in no log on the way. */
export const inviteUrl = (app: string, code: string): string => `${app}#invite=${code}`;

/** Where the node at `address` serves its web app: under the same path prefix, with a slash at the end. */
export function appUrlOf(address: string): string {
  const { origin, pathname } = new URL(address);
  return `${origin.replace(/^ws/, 'http')}${pathname.replace(/(\/v1\/sync|\/)$/, '')}/`;
}

/** Light around the code, by which cameras find it. */
const BORDER = 2;

/**
 * Lines to print, drawn with half blocks: two rows of the code in each. With colours they are white on black whatever the terminal's own are: many phones do not read a code that is
 * inverted. Empty where the terminal is too narrow: lines that are broken are no code.
 */
export async function qrLines(text: string, columns = process.stdout.columns || Infinity): Promise<readonly string[]> {
  // Loaded by those who draw one: it takes other commands longer to start.
  const { renderUnicodeCompact } = await import('uqr');
  const lines = renderUnicodeCompact(text, { border: BORDER }).split('\n');
  if ((lines[0]?.length ?? 0) > columns) return [];
  return hasColour(process.stdout) ? lines.map((line) => `\u001b[97;40m${line}\u001b[0m`) : lines;
}
