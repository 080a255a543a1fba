/** Reaches a local node whether or not it uses TLS. An image's health check is written before anybody knows that. */
import { type Client, ClientError } from '../../src/api/client/index.ts';
import { connect, type NodeAddress, parseNodeUrl } from './client.ts';
import { isLoopbackHost } from '../system/platform.ts';

export const isUnreachable = (error: unknown): boolean => error instanceof ClientError && error.code === 'Unreachable';

/** Tries https if a loopback port does not answer http. `ask` may run twice, so it must only read. */
export async function askWithEitherScheme<Answer>(
  address: NodeAddress,
  ask: (client: Client) => Promise<Answer>,
): Promise<Answer> {
  const url = parseNodeUrl(address.url);
  try {
    return await ask(connect(address));
  } catch (error) {
    if (!isUnreachable(error) || url.protocol !== 'http:' || !isLoopbackHost(url.hostname)) throw error;
    const secure = `https://${url.hostname}:${url.port || 80}${url.pathname}`;
    return ask(connect({ ...address, url: secure })).catch((second: unknown) => {
      throw isUnreachable(second) ? error : second;
    });
  }
}
