/**
 * Decodes key and certificate files in the encodings that editors produce: PowerShell's `>` writes UTF-16, and Notepad
 * adds a byte-order mark. The significant content is ASCII, which in UTF-16 only gains a zero byte per character.
 * Comments may be in any code page.
 */
export const asciiOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1').replace(MARK_OR_ZERO, '');

const MARK_OR_ZERO = /^(?:\u00ff\u00fe|\u00fe\u00ff|\u00ef\u00bb\u00bf)|\0/g;
