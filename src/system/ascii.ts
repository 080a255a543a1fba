/**
 * Keys and certificates from files as people save them: PowerShell's `>` writes UTF-16, Notepad a byte-order mark. What matters
 * in them is ASCII, which is the same in UTF-16 but for a zero beside each character. Comments may be in any code page.
 */
export const asciiOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1').replace(MARK_OR_ZERO, '');

const MARK_OR_ZERO = /^(?:\u00ff\u00fe|\u00fe\u00ff|\u00ef\u00bb\u00bf)|\0/g;
