/**
 * Reaches a node on this machine whether or not it uses TLS. For example, the health check in ops/Dockerfile is fixed
 * when the image is built, before anybody knows whether the node will have a certificate.
 */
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
    // `url.port` is empty for port 80. The second attempt must use the same port, and not the https default of 443.
    const secure = `https://${url.hostname}:${url.port || 80}${url.pathname}`;
    return ask(connect({ ...address, url: secure })).catch((second: unknown) => {
      // If neither scheme answers, the first error is thrown, because it names the URL that the caller gave.
      throw isUnreachable(second) ? error : second;
    });
  }
}
