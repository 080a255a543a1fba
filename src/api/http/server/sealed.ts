/**
 * Accepts the tunnels of sealed HTTP (src/platform/transport/sealed-http/contract.ts), and passes each to the HTTP server as a
 * new connection. The server's limits and timeouts then apply to it.
 *
 * The handshake admits an expired or revoked token too. Such a tunnel can do no more than a TCP connection, and its requests get
 * the API's usual errors.
 */
import type { IncomingMessage, Server } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { Duplex, pipeline } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import type { ClusterKey } from '../../../platform/auth/key.ts';
import { BUFFER_BYTES_MAX, SUBPROTOCOL } from '../../../platform/transport/contract.ts';
import { SealListener } from '../../../platform/transport/seal.ts';
import { ANONYMOUS_QUERY, SEALED_PATH } from '../../../platform/transport/sealed-http/contract.ts';
import { ANONYMOUS_KEY, nobody, Tunnel } from '../../../platform/transport/sealed-http/tunnel.ts';
import { SOCKET_OPTIONS, WsConnection } from '../../../platform/transport/ws.ts';

export interface SealedOptions {
  /** Returns the accepted cluster keys. Undefined if the node has none. */
  readonly keys: (() => readonly ClusterKey[]) | undefined;
  /** Returns the reason to refuse a web page, or undefined to accept the request. */
  readonly refusalOf: (request: IncomingMessage) => string | undefined;
}

/** The most handshakes in progress, with a token and without. A client has at most four. */
const HALF_OPEN_MAX = 1_024;

export class SealedServer {
  readonly #options: SealedOptions;
  readonly #sockets = new WebSocketServer({ ...SOCKET_OPTIONS, noServer: true, handleProtocols: () => SUBPROTOCOL });
  readonly #withToken: SealListener;
  readonly #anonymous: SealListener;
  /** What follows the handshake of each open connection, by its `remote`. */
  readonly #next = new Map<string, (tunnel: Tunnel) => void>();
  #count = 0;

  constructor(options: SealedOptions) {
    const listenerOf = (key: () => readonly ClusterKey[]): SealListener =>
      new SealListener({
        key,
        self: nobody,
        isRevoked: () => false,
        nowMs: () => 0,
        halfOpenMax: HALF_OPEN_MAX,
        opened: (connection) => this.#next.get(connection.remote)?.(new Tunnel(connection)),
        refused: () => {},
      });
    this.#options = options;
    this.#withToken = listenerOf(() => options.keys?.() ?? []);
    this.#anonymous = listenerOf(() => [ANONYMOUS_KEY as unknown as ClusterKey]);
  }

  /** Returns true if it takes this upgrade of `server`, and is then responsible for closing the socket. */
  upgrade(server: Server, request: IncomingMessage, socket: Duplex, head: Buffer): boolean {
    const isAnonymous = request.url === SEALED_PATH + ANONYMOUS_QUERY;
    if (request.url !== SEALED_PATH && !isAnonymous) return false;
    socket.on('error', () => {});
    // Tunnels in tunnels would escape the limit on connections.
    if (socket instanceof TunnelSocket) socket.destroy();
    this.#sockets.handleUpgrade(request, socket, head, (webSocket) => {
      const { remoteAddress } = request.socket;
      const remote = `${remoteAddress}:${++this.#count}`;
      const connection = new WsConnection(webSocket, socket, remote, BUFFER_BYTES_MAX, () => {});
      // A page can read a close frame, but no HTTP error.
      if (this.#options.keys === undefined) return connection.close('KeyUnexpected', '');
      if (this.#options.refusalOf(request) !== undefined) return connection.close('OriginForbidden', '');
      this.#next.set(remote, (tunnel) => serve(server, new TunnelSocket(tunnel, webSocket, socket as Socket)));
      webSocket.once('close', () => this.#next.delete(remote));
      (isAnonymous ? this.#anonymous : this.#withToken).accept(connection);
    });
    return true;
  }

  /** Refuses further tunnels. The open ones close with the other connections of their server. */
  close(): void {
    this.#sockets.close();
    this.#withToken.close();
    this.#anonymous.close();
  }
}

/** Bun's server cannot take a stream as a connection, so there the tunnel leads to the server's own port. */
function serve(server: Server, socket: TunnelSocket): void {
  if (process.versions['bun'] === undefined) return void server.emit('connection', socket);
  const { address, port } = server.address() as AddressInfo;
  pipeline(socket, connect({ host: address, port, noDelay: true }), socket, () => {});
}

/** A tunnel with what node:http uses of a socket. Both directions wait for the real socket, so it holds no more memory than one. */
class TunnelSocket extends Duplex {
  readonly remoteAddress: string | undefined;
  readonly #tunnel: Tunnel;
  readonly #webSocket: WebSocket;
  readonly #socket: Socket;

  constructor(tunnel: Tunnel, webSocket: WebSocket, socket: Socket) {
    super();
    this.remoteAddress = socket.remoteAddress;
    this.#tunnel = tunnel;
    this.#webSocket = webSocket;
    this.#socket = socket;
    tunnel.onData = (bytes) => {
      tunnel.consumed(bytes.length);
      if (!this.push(bytes)) webSocket.pause();
    };
    tunnel.onClose = () => this.destroy();
    // Closing a WebSocket takes a round trip. A write whose client has given up must be dropped sooner (pipeline.ts).
    webSocket.on('message', () => webSocket.readyState === webSocket.OPEN || this.destroy());
    socket.on('end', () => this.destroy()).on('timeout', () => this.emit('timeout'));
  }

  setTimeout(ms: number): this {
    this.#socket.setTimeout(ms);
    return this;
  }

  resetAndDestroy(): this {
    return this.destroy();
  }

  override _read(): void {
    if (this.#webSocket.isPaused) this.#webSocket.resume();
  }

  override _writev(chunks: { readonly chunk: Buffer }[], done: () => void): void {
    void this.#tunnel.write(chunks.map(({ chunk }) => chunk)).then(() => {
      if (this.#socket.writableNeedDrain) this.#socket.once('drain', done);
      else done();
    });
  }

  override _final(done: () => void): void {
    done();
    // After `finish`, which tells the server that its response is sent.
    setImmediate(() => this.destroy());
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#tunnel.close();
    this._read();
    done(error);
  }
}
