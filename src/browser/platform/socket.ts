/**
 * The browser transport: implements transport/contract.ts over the browser's WebSocket.
 *
 * Known limit: a browser does not tell a page why a connection attempt failed. So a node that rejects a page gives its
 * reason in a close frame.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type Connection, type Dial, type DialOnce, SUBPROTOCOL } from '../../platform/transport/contract.ts';
import { StandardConnection } from '../../platform/transport/standard-socket.ts';

/** `dialSocket` for a page without a token. It detects and reports nodes that require one. */
export const dialInTheOpen: DialOnce = (url, opened, failed) => dialSocket(url, opened, failed, false);

/** Makes one connection attempt (see `DialOnce`). `url` comes from `syncUrl`. Fails with `DialFailed`. */
export function dialSocket(
  url: string,
  opened: (connection: Connection) => void,
  failed: (error: HearsayError) => void,
  isSealed = true,
): Dial {
  let isOver = false;
  const end = (): boolean => {
    const wasOver = isOver;
    isOver = true;
    return !wasOver;
  };
  const fail = (reason: string): void => {
    if (end()) failed(new HearsayError('DialFailed', `Cannot reach ${url}: ${reason}`, { url }));
  };
  let socket: WebSocket;
  try {
    socket = new WebSocket(url, SUBPROTOCOL);
  } catch (error) {
    // For example, an HTTPS page may not connect without TLS.
    setTimeout(() => fail((error as Error).message), 0);
    return { cancel: end };
  }
  socket.binaryType = 'arraybuffer';
  socket.onopen = () => {
    if (end()) opened(new StandardConnection(socket, new URL(url).host, isSealed));
  };
  // Neither event gives a reason. If the page's content security policy blocks the address, Chromium fires only
  // `error`.
  socket.onerror = socket.onclose = () => fail('the browser gives no reason.');
  return {
    cancel() {
      if (end()) socket.close();
    },
  };
}
