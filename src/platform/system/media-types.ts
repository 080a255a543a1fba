/** The author of a file chooses its type. A browser must not run it as a part of the app that shows it. */

export const ANY_BYTES = 'application/octet-stream';

/** One type, so that a browser cannot pick another from a list. */
const MEDIA_TYPE = /^[\w.+-]+\/[\w.+-]+(; ?(charset=[\w-]+|codecs=[\w.-]+))?$/;
/** Documents that can have scripts, and the types for which a browser guesses from the contents. */
const DOCUMENT = /html|[/+]xml\b|xsl|^multipart\/|unknown/i;
/** A script or a worker is not confined by the sandbox of its own response. */
const CODE = /script|\/css|wasm/i;

const isInert = (type: string): boolean => MEDIA_TYPE.test(type) && !DOCUMENT.test(type);

/** Returns the `Content-Type` for a file. */
export const servedType = (type: string): string => (isInert(type) && !CODE.test(type) ? type : ANY_BYTES);

/** Returns the type for a `File`. In a page, its object URL has the app's origin, and a user can open that in a tab. */
export const blobType = (type: string): string => ('location' in globalThis && !isInert(type) ? ANY_BYTES : type);
