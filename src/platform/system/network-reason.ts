/**
 * Turns connection errors into reasons that a user can understand. The original messages use the jargon of each
 * platform's network library.
 */

/** A page has no `process`. */
const runtime = globalThis as { readonly process?: { readonly platform?: string } };

const NO_TLS = 'the server does not use HTTPS';

/** Replacements for unhelpful messages from Node and its libraries, by error code. */
const REASONS: Readonly<Record<string, string>> = {
  ECONNRESET: 'the server closed the connection',
  UND_ERR_SOCKET: 'the server closed the connection',
  ENOTFOUND: 'host name not found',
};

/** macOS reports a denied permission as `EHOSTUNREACH`. Returns a clause to append to the reason, or ''. */
export function permissionHint(code: unknown, os: string | undefined = runtime.process?.platform): string {
  return code === 'EHOSTUNREACH' && os === 'darwin'
    ? '; check that this app or terminal is allowed in System Settings > Privacy & Security > Local Network'
    : '';
}

/**
 * Returns why a connection failed, as a sentence fragment. Some platforms put the reason in `cause`. Returns undefined
 * if the connection was refused or the error gives no reason.
 */
export function reasonOf(error: unknown, os?: string): string | undefined {
  const { message, cause } = error as { message?: unknown; cause?: { message?: unknown; code?: unknown } };
  const text = cause?.message ?? message;
  const code = cause?.code ?? (error as { code?: unknown }).code;
  if (code === 'ECONNREFUSED') return undefined;
  if (code === 'EPROTO') return /wrong version|packet length/.test(String(text)) ? NO_TLS : 'TLS failed';
  if (typeof code === 'string' && Object.hasOwn(REASONS, code)) return REASONS[code];
  // OpenSSL ends its messages with a line break.
  const reason = typeof text === 'string' && text !== '' ? text.trim() : typeof code === 'string' ? code : undefined;
  return reason === undefined ? undefined : reason + permissionHint(code, os);
}
