/**
 * Decodes key and certificate files in the encodings that editors produce: PowerShell's `>` writes UTF-16, and Notepad
 * adds a byte-order mark. Keys and certificates are ASCII, to which UTF-16 adds just a zero byte per character. So it
 * is enough to remove the mark and all zero bytes. Other bytes are read as Latin-1, so comments in any code page cause
 * no error.
 */
export const asciiOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1').replace(MARK_OR_ZERO, '');

const MARK_OR_ZERO = /^(?:\u00ff\u00fe|\u00fe\u00ff|\u00ef\u00bb\u00bf)|\0/g;
