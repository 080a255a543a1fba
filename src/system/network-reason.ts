/** What the network says of a connection that failed, for people: the platforms' own words are those of their libraries. */

const NO_TLS = 'it does not speak https';

/** What Node and its libraries say in words that help nobody. */
const REASONS: Readonly<Record<string, string>> = {
  ECONNRESET: 'it closed the connection',
  UND_ERR_SOCKET: 'it closed the connection',
  ENOTFOUND: 'no machine of that name is known here',
};

/** Why a connection failed, which some platforms put into the cause; undefined where nobody answers, or nothing was said. */
export function reasonOf(error: unknown): string | undefined {
  const { message, cause } = error as { message?: unknown; cause?: { message?: unknown; code?: unknown } };
  const said = cause?.message ?? message;
  const code = cause?.code ?? (error as { code?: unknown }).code;
  if (code === 'ECONNREFUSED') return undefined;
  if (code === 'EPROTO') return /wrong version|packet length/.test(String(said)) ? NO_TLS : 'TLS failed';
  if (typeof code === 'string' && Object.hasOwn(REASONS, code)) return REASONS[code];
  return typeof said === 'string' && said !== '' ? said : typeof code === 'string' ? code : undefined;
}
