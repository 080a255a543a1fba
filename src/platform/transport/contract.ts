/**
 * The transport interface: connections that deliver whole binary messages in order, or close.
 *
 * Higher layers never see lost or duplicated messages. A connection that cannot keep this guarantee (full buffer,
 * invalid message) closes with a reason. Two things are not guaranteed: a message sent just before a close may not
 * arrive, and a dead peer may go unnoticed. Callers send their own heartbeats.
 *
 * test/support/network/transport.contract.ts tests this contract against every implementation.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { FRAME_BYTES_MAX, WINDOW_BYTES_MAX } from '../../core/protocol/messages.ts';

/** The largest message: a protocol frame, plus room for encryption overhead and for fields of later versions. */
export const MESSAGE_BYTES_MAX = FRAME_BYTES_MAX + 1024;

/**
 * The send buffer limit of a connection. The replica keeps at most `WINDOW_BYTES_MAX` of records in flight, and four
 * times that leaves room for clocks and heartbeats. A smaller limit would close healthy connections. A larger one would
 * let a stalled peer hold more memory.
 */
export const BUFFER_BYTES_MAX = 4 * WINDOW_BYTES_MAX;

/** The WebSocket sub-protocol. Each major version has its own. */
export const SUBPROTOCOL = 'hearsay.1';

/** The path at which a server accepts connections. */
export const SYNC_PATH = '/v1/sync';

/** Close codes that the transport itself reports. */
export type CloseCode =
  /** The connection broke, or the peer closed it without a reason. */
  | 'Lost'
  /** The peer sent something other than a binary message of at most `MESSAGE_BYTES_MAX` bytes. */
  | 'BadMessage'
  /** Slow consumer: more than `bufferBytesMax` bytes are queued for the peer. */
  | 'TooSlow'
  /** Too many connections, or the server is closing. */
  | 'Refused';

/**
 * One end of a bidirectional connection. The code that receives it must set `onMessage` and `onClose` before returning
 * to the event loop. Nothing is delivered before then.
 */
export interface Connection {
  /** The peer's address, for display. */
  readonly remote: string;
  /** Bytes passed to `send` that are still queued. */
  readonly bufferedBytes: number;
  /**
   * Called with each message, never from within `send` or `close`, and never after `close`. The callback may keep the
   * bytes but must not modify them.
   */
  onMessage: (bytes: Uint8Array) => void;
  /** Called when part of a message arrives. A browser's WebSocket cannot detect this and never calls it. */
  onProgress?: (() => void) | undefined;
  /**
   * Called once when either side ends the connection, never from within `send` or `close`. `code` is the code that
   * either side passed to `close`, or a `CloseCode`.
   */
  onClose: (code: string, reason: string) => void;
  /** Sends a message, in order. Takes ownership of `bytes`. Does nothing once the connection is closed. */
  send(bytes: Uint8Array): void;
  /**
   * Closes the connection after the messages already sent. `code` is at most 40 letters and digits. `reason` is
   * human-readable and is truncated if necessary. Idempotent.
   */
  close(code: string, reason: string): void;
  /**
   * Present if the connection counts against a limit that users share (connection-limit.ts). Call it once the peer is
   * authenticated, with null for a member. If it returns false, or later calls `revoke`, close the connection.
   */
  admit?(user: string | null, revoke: () => void): boolean;
  /** On an accepted connection: the version of the app that the peer has stated (app-version.ts). */
  appVersion?: number | undefined;
  /**
   * If present, call it once the peer is authenticated. `isOutdated` means that its handshake is that of an unsupported release.
   * If it returns false, it has closed `sealed`.
   */
  checkVersion?: (sealed: Connection, isOutdated: boolean) => boolean;
}

/** What decides whether peers can meet through hyperswarm. */
export interface SwarmStatus {
  /** Whether nodes of the distributed hash table answer. Without them, no new connection opens. */
  readonly dht: 'connecting' | 'reachable' | 'unreachable';
  /** This machine's NAT picks another port for each destination. Two such machines cannot connect to each other. */
  readonly hasRandomNat: boolean;
  /** False if the node has its own bootstrap nodes. */
  readonly isPublic: boolean;
}

/** A connection attempt. */
export interface Dial {
  /** Cancels the attempt, after which neither callback runs. An established connection stays open. Idempotent. */
  cancel(): void;
}

/** Makes one attempt to connect to `url`. Calls exactly one of the callbacks, asynchronously. */
export type DialOnce = (url: string, opened: (connection: Connection) => void, failed: (error: Error) => void) => Dial;

/** The error for an oversized `send`. This node built the message, so it is a bug and not the peer's fault. */
export function messageTooLong(bytes: Uint8Array, limit = MESSAGE_BYTES_MAX): HearsayError {
  const text = `Message of ${bytes.length} bytes exceeds the limit of ${limit}. This is a bug in hearsay.`;
  return new HearsayError('MessageTooLong', text, { bytes: bytes.length, limit });
}
