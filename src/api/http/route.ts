/**
 * The definition of a route: its inputs, required permission, response and handler. The same definition drives request
 * validation (pipeline.ts) and /v1/openapi.json (openapi.ts). To add routes, export a list of them from a file in
 * routes/ and add it to routes.ts.
 *
 * A released route's method, path, parameters, JSON fields and error codes are public, and must not be renamed or
 * removed.
 */
import type { Invitations } from '../../platform/auth/invitation.ts';
import type { IssueOptions } from '../../platform/auth/issuer.ts';
import type { Token, TokenClaims, TokenMode } from '../../platform/auth/token.ts';
import type { OidcExchange } from '../../runtime/leaves/oidc/exchange.ts';
import type { ServerFunctions } from '../../runtime/options/functions.ts';
import type { AppServer } from '../types/app-servers.ts';
import type { ApiSpaces } from '../types/api-spaces.ts';
import type { ApiStore } from '../types/api-store.ts';
import type { Json } from './json.ts';
import type { Parameters, Query } from './request.ts';
import type { Schema } from './schema.ts';

export interface Caller {
  readonly mode: TokenMode;
  /** The key prefixes that the caller may read, from `prefixesOf`. Null means all keys. */
  readonly prefixes: readonly string[] | null;
  /** Null for the node's owner, and on a node without a key. */
  readonly token: TokenClaims | null;
}

/** Permission levels. Each includes the earlier ones. `nobody` marks a public route that is always available. */
export const NEEDS = ['nobody', 'read', 'write', 'admin'] as const;
export type Needs = (typeof NEEDS)[number];

export interface Route {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** A segment in braces is a parameter. `{name}` is a space, and `{key}` takes the rest of the path. openapi.ts lists them all. */
  readonly path: string;
  /**
   * `space`: a data route that runs inside the space `{name}`. `named`: a route with the rights of that space, which any
   * member answers. `spaces`: a route about spaces, to which a token's key
   * prefixes do not apply. By default, a route belongs to the node or its default space.
   */
  readonly scope?: 'space' | 'named' | 'spaces';
  /** An export that users may request. Its handler applies their key prefixes, and few run at once. */
  readonly isUserExport?: boolean;
  /** Its handler leaves out the keys that the caller may not read, so `prefix` may be a right such as `user:1`. */
  readonly filtersKeys?: boolean;
  /** One line for the OpenAPI document. A doc comment above a route's summary adds to it in docs/reference/HTTP.md. */
  readonly summary: string;
  readonly needs: Needs;
  readonly query?: Parameters;
  /** Lower-case names. They are validated like the query, but unknown headers are ignored. */
  readonly headers?: Parameters;
  /** The schema of the JSON body. If absent, no body is read. */
  readonly body?: Schema;
  /** Converts another form of the body, which names its own `type`, before validation. Undefined if it is not that form. */
  readonly unwrap?: (body: Body, type: string | undefined) => { body: Body; type: string } | undefined;
  /** Returns the advice for a body that does not match the schema, if it is a known mistake. `part` is as in `Call`. */
  readonly adviceFor?: (body: Body, part: string) => string | undefined;
  /** For a public route: the size limit of its body. Default: 1 KiB. */
  readonly bodyBytesMax?: number;
  /** The body is any bytes, which the handler streams with `Call.upload`. */
  readonly hasUpload?: boolean;
  readonly answer: AnswerShape;
  /** The media types that the body, or else the response, can have besides JSON if the query has `raw`. */
  readonly rawMedia?: readonly string[];
  /** The route's error codes, in addition to `COMMON_CODES` in openapi.ts. */
  readonly codes?: readonly string[];
  /** Whether a write has the same effect without the earlier values. Only such a write may be stored as a hint. */
  readonly isBlind?: (call: Call) => boolean;
  /** An error that it throws becomes a problem+json response. */
  readonly handle: (call: Call) => Answer | Promise<Answer>;
}

/** Whether a data route changes data. The other POST routes only inspect it. */
export const isWrite = ({ needs, path }: Route): boolean =>
  needs === 'write' || /\/(import|move|reclaim|undelete)$/.test(path);

export type AnswerShape =
  | { readonly type: 'json'; readonly schema: Schema; readonly headers?: Parameters }
  /** Server-sent events, with the data schema for each event name. */
  | { readonly type: 'events'; readonly events: Readonly<Record<string, Schema>> }
  /** With `hasRanges`, the route also answers HEAD, and with the statuses 206 and 304. */
  | {
      readonly type: 'bytes' | 'text';
      readonly media: string;
      /** The media types that a parameter can choose instead. */
      readonly otherMedia?: readonly string[];
      readonly description: string;
      readonly hasRanges?: boolean;
    };

export const json = (schema: Schema, headers?: Parameters): AnswerShape => ({
  type: 'json',
  schema,
  ...(headers && { headers }),
});

/** A validated request. */
export interface Call {
  readonly store: ApiStore;
  /** The route's method, or HEAD. */
  readonly method: string;
  /** The path parameter: a key or an id. */
  readonly part: string;
  /** The path parameter `{name}`. */
  readonly space: string | undefined;
  /** True if `store` is a guest copy, which may lack everything that the space's holders have. */
  readonly isHint?: boolean;
  readonly query: Query;
  readonly headers: Headers;
  /**
   * The caller may see only keys under its prefixes. Its permission for this route, key or prefix is already checked.
   */
  readonly caller: Caller;
  /** The client's address. Empty for an in-process call. */
  readonly from: string;
  /** For logs and spans. Supplied by the client or generated. */
  readonly requestId: string;
  /** The trace context, in the format of the `traceparent` header. Undefined if there is none. */
  readonly traceparent: string | undefined;
  /** `{}` if the route takes no body. */
  readonly body: Body;
  /** For a route with `hasUpload`. Call it once. It throws unless the whole body arrives. Undefined in process. */
  readonly upload?: (() => AsyncIterable<Uint8Array>) | undefined;
  /** Aborted when the client disconnects, or shortly after the node starts closing. */
  readonly signal: () => AbortSignal;
  /**
   * Calls back when the request is aborted, or at once if it already is. Returns a function that stops listening.
   * Unlike `signal`, it need not create an `AbortSignal`, which takes a tenth of a small request in Node 20.
   */
  readonly onAbort: (callback: (reason: unknown) => void) => () => void;
  /** Lower-case headers for any response, including errors. Routes may add to it. */
  readonly responseHeaders: Record<string, string>;
  readonly context: Context;
}

/** Headers in the form that node:http uses. */
export type Headers = Readonly<Record<string, string | readonly string[] | undefined>>;

export type Body = Readonly<Record<string, unknown>>;

/** What the node provides to the API besides the store. */
export interface Context {
  /** The default space, also for a route in a named one. */
  readonly store: ApiStore;
  /**
   * Leaves the cluster. Resolves to a function that stops the node after the response. Undefined disables `/v1/leave`.
   */
  readonly leave: Leave | undefined;
  /** Returns the text of `/metrics`. Undefined disables the route. */
  readonly metrics: (() => Promise<string>) | undefined;
  /** Invitations to the node's web app. Undefined if there is no app or no cluster key. */
  readonly invitations: Invitations | undefined;
  /** Returns the members that serve a web app. */
  readonly appServers?: (() => readonly AppServer[]) | undefined;
  /** Undefined if the store is not a running node. */
  readonly userTokens: ApiUserTokens | undefined;
  /** Undefined if the node has no sign-in provider. */
  readonly oidc: Pick<OidcExchange, 'exchange' | 'status'> | undefined;
  /** The app's server functions. */
  readonly functions?: ServerFunctions | undefined;
  /** Whether the store has write rules. */
  readonly hasRules: boolean;
  /** Returns undefined on a leaf. */
  readonly spaces: () => ApiSpaces | undefined;
  /** Returns true if the node is closing and serves only public routes. */
  readonly isClosing: () => boolean;
}

export interface ApiUserTokens {
  issue(options: IssueOptions): Token;
  revoke(user: string): Promise<void>;
}

export type Leave = (options: {
  readonly timeoutMs?: number | undefined;
  readonly signal: AbortSignal;
}) => Promise<() => void>;

/** `headers` are added to the response's content type and length. */
export type Answer =
  | {
      readonly json: Json | object;
      readonly headers?: Readonly<Record<string, string>> | undefined;
      /** Called after the response is sent. */
      readonly after?: () => void;
    }
  /** Pulled one event at a time. The iterator is closed when the client disconnects. */
  | { readonly events: AsyncIterable<ServerEvent> }
  | {
      readonly bytes: AsyncIterable<Uint8Array>;
      readonly headers?: Readonly<Record<string, string>> | undefined;
      /** Default: 200. */
      readonly status?: number | undefined;
    }
  | { readonly text: string }
  /** `headers` must include the content type. */
  | { readonly raw: Uint8Array; readonly headers: Readonly<Record<string, string>> }
  /** A constant body, serialised once and sent to all clients from one buffer. */
  | { readonly shared: Uint8Array };

/** An event that carries only an id to resume from. */
export const POSITION = 'position';

export interface ServerEvent {
  readonly event: string;
  readonly data: Json | object;
  /** Equal for equal data, so that an event sent to many streams is serialised once. */
  readonly state?: string | undefined;
  /** The position from which to resume after this event. It may be omitted if another event follows immediately. */
  readonly id?: string | undefined;
  /** The id must be sent, because the source has already omitted those of other events. */
  readonly isIdKept?: boolean | undefined;
}
