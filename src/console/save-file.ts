/** Hands a file that the page has made to the browser's downloads. */

/** A browser may read the file only after the user has chosen where to save it. */
const FILE_KEPT_MS = 5 * 60_000;

export function saveFile(contents: Blob, name: string): void {
  const href = URL.createObjectURL(contents);
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), FILE_KEPT_MS);
}
