/**
 * Escapes terminal control characters. A stored value or a node name must not be able to move the cursor or reverse the
 * text direction. JSON output always escapes them, as in `\u009b`. The parsed value is the same, and a saved file is
 * safe to display later.
 */

/**
 * The *steering* characters, which can move the cursor or reorder text: C0 controls except tab and line feed, DEL, C1
 * controls, and bidirectional embeddings, overrides and isolates. Add any new character above U+001F to `LEFT_IN_JSON`
 * too.
 */
const STEERING = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/;
const ALL_STEERING = new RegExp(STEERING, 'g');
/**
 * The steering characters that `JSON.stringify` does not escape, plus U+2028 and U+2029, which some programs treat as
 * line endings.
 */
const LEFT_IN_JSON = /[\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g;

/** The JSON escape of one UTF-16 code unit. */
export const escaped = (char: string): string => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;

export const isSteering = (text: string): boolean => STEERING.test(text);

/** Escapes control characters in text for a terminal or a log. */
export const harmless = (text: string): string => text.replace(ALL_STEERING, escaped);

/** Like `harmless`, but also escapes line breaks, so that a name in a message cannot start a line of its own. */
export const harmlessLine = (text: string): string => harmless(text).replace(/[\n\u2028\u2029]/g, escaped);

/** Escapes the remaining control characters in JSON text. */
export const harmlessJson = (json: string): string => json.replace(LEFT_IN_JSON, escaped);

/** Escapes all non-ASCII characters in JSON text, so that re-encoding cannot change it. */
export const asciiJson = (json: string): string => json.replace(/[\u007f-\uffff]/g, escaped);

/** Like `JSON.stringify`, but escapes all control characters. */
export const jsonText = (value: unknown): string => harmlessJson(JSON.stringify(value));
