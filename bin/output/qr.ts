/** Invitation URLs for the web app, and their QR codes. */
import { hasColour } from './output.ts';

/** The code goes in the fragment. Browsers do not send it to the server, so it appears in no access log. */
export const inviteUrl = (app: string, code: string, device?: string): string =>
  `${app}#${device === undefined ? '' : `device=${encodeURIComponent(device)}&`}invite=${code}`;

/** Returns the URL of the web app of the node at `address`: the same path prefix, with a trailing slash. */
export function appUrlOf(address: string): string {
  const { origin, pathname } = new URL(address);
  return `${origin.replace(/^ws/, 'http')}${pathname.replace(/(\/v1\/sync|\/)$/, '')}/`;
}

/** Width of the light margin that cameras need to find the code. */
const BORDER = 2;

/**
 * Renders a QR code with half blocks, two rows per line. With colour, it is white on black regardless of the terminal's
 * theme, because many phones cannot read an inverted code. Returns no lines if the terminal is too narrow, because a
 * wrapped code is unreadable.
 */
export async function qrLines(text: string, columns = process.stdout.columns || Infinity): Promise<readonly string[]> {
  // Imported lazily, so that other commands start faster.
  const { renderUnicodeCompact } = await import('uqr');
  const lines = renderUnicodeCompact(text, { border: BORDER }).split('\n');
  if ((lines[0]?.length ?? 0) > columns) return [];
  return hasColour(process.stdout) ? lines.map((line) => `\u001b[97;40m${line}\u001b[0m`) : lines;
}
