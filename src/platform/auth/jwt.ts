/** What leaves, clients and members share about a provider's JWT. Only a member reads its contents. */

/** Where a member exchanges a JWT for a user token. */
export const SIGN_IN_PATH = '/v1/sign-in';

/** A JWT that lists many groups has several kB. */
export const JWT_CHARS_MAX = 16_384;

/** True for three parts of base64url, of which the first is a JSON object. A signature may be missing. */
export const isJwt = (text: string): boolean => /^\s*e[wy][\w-]+\.[\w-]+\.[\w-]*\s*$/.test(text);
