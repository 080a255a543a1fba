/** Opens a tunnel (contract.ts), in any runtime. It imports nothing of Node, because `hearsay/client` is also bundled for pages. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { portablePrimitives } from '../../auth/portable-primitives.ts';
import { parseToken } from '../../auth/token.ts';
import { MESSAGE_BYTES_MAX, SUBPROTOCOL } from '../contract.ts';
import { type Credentials, sealAsDialer } from '../seal-dialer.ts';
import { StandardConnection } from '../standard-socket.ts';
import { ANONYMOUS_QUERY, SEALED_PATH } from './contract.ts';
import { ANONYMOUS_KEY, nobody, Tunnel } from './tunnel.ts';

export interface Target {
  /** The node's URL, without a slash at the end. */
  readonly base: string;
  /** Undefined for an anonymous tunnel. */
  readonly token: string | undefined;
  readonly socketClass: typeof WebSocket | undefined;
}

export interface Dialled {
  readonly tunnel: Tunnel;
  /** Sets whether the tunnel keeps the process running. At first it does. */
  readonly hold: (isHeld: boolean) => void;
}

/** The time for the WebSocket to open: two round trips of 5 s, twice. The handshake has its own. */
const OPEN_TIMEOUT_MS = 20_000;

/** Only ws reads these. */
const WS_OPTIONS = { perMessageDeflate: false, maxPayload: MESSAGE_BYTES_MAX, closeTimeout: 1_000 };

/**
 * Throws `InvalidToken`, `DependencyMissing`, an error with a `HandshakeCode`, or `DialFailed` if the WebSocket does not open.
 * The cause of that is the runtime's error, if it gives one.
 */
export function dialTunnel({ base, token, socketClass }: Target, signal: AbortSignal): Promise<Dialled> {
  return new Promise((resolve, reject) => {
    const credentials: Credentials =
      token === undefined ? { kind: 'member', key: ANONYMOUS_KEY } : { kind: 'leaf', token: parseToken(token) };
    const url = base.replace(/^http/, 'ws') + SEALED_PATH + (token === undefined ? ANONYMOUS_QUERY : '');
    const socket: WebSocket & { _socket?: { ref?(): void; unref?(): void } } = Reflect.construct(
      socketClass ?? defaultSocketClass(),
      [url, SUBPROTOCOL, WS_OPTIONS],
    );
    let cancel = (): void => socket.close();
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', giveUp);
    };
    const fail = (error: unknown): void => {
      end();
      reject(error);
    };
    const notOpened = (cause: unknown): void => fail(new HearsayError('DialFailed', `Cannot open ${url}.`, {}, cause));
    const giveUp = (): void => {
      notOpened(Object.assign(new Error('the connection timed out'), { code: 'ETIMEDOUT' }));
      cancel();
    };
    const timer = setTimeout(giveUp, OPEN_TIMEOUT_MS);
    signal.addEventListener('abort', giveUp);
    socket.binaryType = 'arraybuffer';
    socket.onerror = socket.onclose = (event: Event) => notOpened((event as ErrorEvent).error);
    socket.onopen = () => {
      clearTimeout(timer);
      // A `close` event follows. Without a listener, ws would throw.
      socket.onerror = () => {};
      const hold = (isHeld: boolean): void => socket._socket?.[isHeld ? 'ref' : 'unref']?.();
      const handshake = sealAsDialer(
        new StandardConnection(socket, new URL(base).host, true),
        { primitives: portablePrimitives, credentials, self: nobody },
        (connection) => {
          end();
          resolve({ tunnel: new Tunnel(connection), hold });
        },
        fail,
      );
      cancel = () => handshake.cancel();
    };
  });
}

/** Prefers ws. Node 20 has no other, and only ws tells why it failed and lets a process end while it is idle. */
function defaultSocketClass(): typeof WebSocket {
  const { process, WebSocket: standard } = globalThis as Partial<typeof globalThis>;
  try {
    const require = process?.getBuiltinModule('node:module').createRequire(import.meta.url);
    if (require !== undefined) return require('ws') as typeof WebSocket;
  } catch {
    // An app's bundle may have no node_modules beside it.
  }
  if (standard !== undefined) return standard;
  const text =
    'Encrypting requests to an http URL needs WebSockets. Use Node 22, install the package ws, or use https.';
  throw new HearsayError('DependencyMissing', text);
}
