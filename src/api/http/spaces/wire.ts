/**
 * The messages of a forwarded request. All but `BYTES` are JSON.
 *
 *     forwarder ─▶ REQUEST, then BYTES if it has a body
 *     holder    ─▶ PROCEED, if it begins to read an upload
 *     forwarder ─▶ then any number of BYTES, and an empty one after the whole upload
 *     holder    ─▶ HEAD, then one BYTES (`whole`), or any number of BYTES (`bytes`) or EVENT (`events`)
 *                  FAILURE, in place of any of these
 *                  closes the channel with `DONE`
 *
 * A holder that does not run the request closes the channel with `NOT_RUN`. The forwarder cancels by closing it.
 *
 * The *forwarder* is the member that got the request from the client (forwarding.ts). The two members may run different
 * releases, so the numbers of the types, the close codes and the JSON field names must not change.
 */
import type { TokenClaims } from '../../../platform/auth/token.ts';
import type { Problem } from '../problem.ts';
import type { RawBody } from '../request.ts';
import type { Headers } from '../route.ts';
import type { Message, MessagePipe } from './message-pipe.ts';

export const [REQUEST, HEAD, BYTES, EVENT, FAILURE, PROCEED] = [2, 3, 4, 5, 6, 7];

export const DONE = 'Done';
export const NOT_RUN = 'NotRun';
export const CANCELLED = 'Cancelled';

export interface ForwardedRequest {
  readonly method: string;
  readonly url: string;
  /** Only those that the route declares. The token's secret is not sent. */
  readonly headers: Headers;
  /** The caller's rights inside the space, which the forwarder has verified, or null for a caller with full permissions. */
  readonly token: TokenClaims | null;
  readonly requestId: string;
  readonly traceparent?: string | undefined;
  readonly body?: Omit<RawBody, 'bytes'> | undefined;
}

export interface Head {
  readonly kind: 'whole' | 'bytes' | 'events';
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
}

export interface Failure {
  readonly problem: Problem;
  readonly headers: Readonly<Record<string, string>>;
}

export const writeJson = (pipe: MessagePipe, type: number, json: object): Promise<boolean> =>
  pipe.write(type, Buffer.from(JSON.stringify(json)));

/** The sender is a member, so its fields are trusted. A message of the wrong shape fails only its own request. */
export const jsonOf = <Shape>({ bytes }: Message): Shape => JSON.parse(bytes.toString()) as Shape;
