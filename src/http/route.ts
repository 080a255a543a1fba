/**
 * What a route is: one entry says what may be asked, who may ask, what is answered, and how. From the same entries come
 * the checks of every request (pipeline.ts) and the document at /v1/openapi.json (openapi.ts). To add routes, add a file to
 * routes/ that exports a list of them, and put it into routes.ts.
 */
import type { Invitations } from '../auth/invitation.ts';
import type { TokenMode } from '../auth/token.ts';
import type { ApiStore } from './api-store.ts';
import type { Json } from './json.ts';
import type { Parameters, Query } from './request.ts';
import type { Schema } from './schema.ts';

export interface Caller {
  readonly mode: TokenMode;
  /** null: all keys. */
  readonly prefixes: readonly string[] | null;
  /** null: came without one. */
  readonly token: { readonly id: string; readonly expiresMs: number | null } | null;
}

/** Who may ask; each may what those before it may. `nobody`: anybody at all, at any time. */
export const NEEDS = ['nobody', 'read', 'write', 'admin'] as const;
export type Needs = (typeof NEEDS)[number];

export interface Route {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** Segments; the third one may be a name in braces. `{key}` is a key of the store; openapi.ts has the names. */
  readonly path: string;
  /** One line, for the document. */
  readonly summary: string;
  readonly needs: Needs;
  readonly query?: Parameters;
  /** Names in lower case. Checked like the query; others are passed over. */
  readonly headers?: Parameters;
  /** A JSON object, checked. Absent: no body is read. */
  readonly body?: Schema;
  readonly answer: AnswerShape;
  /** Codes of errors that it can end in, beside those that every route can (`COMMON_CODES` in openapi.ts). */
  readonly codes?: readonly string[];
  /** What it throws becomes a problem. */
  readonly handle: (call: Call) => Answer | Promise<Answer>;
}

export type AnswerShape =
  | { readonly type: 'json'; readonly schema: Schema; readonly headers?: Parameters }
  /** Server-sent events: what the data of each is, by name. */
  | { readonly type: 'events'; readonly events: Readonly<Record<string, Schema>> }
  | { readonly type: 'bytes' | 'text'; readonly media: string; readonly description: string };

export const json = (schema: Schema, headers?: Parameters): AnswerShape => ({
  type: 'json',
  schema,
  ...(headers && { headers }),
});

/** A request that was checked. */
export interface Call {
  readonly store: ApiStore;
  /** What the path leaves open: a key, or an id. */
  readonly part: string;
  readonly query: Query;
  readonly headers: Headers;
  /** What this caller may see: the keys under its prefixes. That it may ask this route, with this key or prefix, is certain. */
  readonly caller: Caller;
  /** The address that the request came from; empty within this process. */
  readonly from: string;
  /** For logs and spans: of this request, or handed in by who asks. */
  readonly requestId: string;
  /** Whose part of which trace it is, as in the header of that name; undefined where nobody says. */
  readonly traceparent: string | undefined;
  /** `{}` where the route reads none. */
  readonly body: Body;
  /** Aborted when the client is gone, and a moment after the node began to close. */
  readonly signal: () => AbortSignal;
  /** Headers that the answer gets also when it is an error. Names in lower case; routes add theirs. */
  readonly told: Record<string, string>;
  readonly context: Context;
}

/** As node:http has them. */
export type Headers = Readonly<Record<string, string | readonly string[] | undefined>>;

export type Body = Readonly<Record<string, unknown>>;

/** What the node tells the API beside the store. */
export interface Context {
  /** Leaves the cluster; resolves to what ends the node, for when the answer is sent. Absent: `/v1/leave` is not there. */
  readonly leave: Leave | undefined;
  /** The text of `/metrics`. Absent: it is not there. */
  readonly metrics: (() => Promise<string>) | undefined;
  /** To the web app that this node serves. Absent: there is none, or no key to make tokens with. */
  readonly invitations: Invitations | undefined;
  /** The node is closing, and takes no more requests than those that need nobody. */
  readonly isClosing: () => boolean;
}

export type Leave = (options: {
  readonly timeoutMs?: number | undefined;
  readonly signal: AbortSignal;
}) => Promise<() => void>;

/** `headers`: those of the answer beside its type and length. */
export type Answer =
  | {
      readonly json: Json | object;
      readonly headers?: Readonly<Record<string, string>> | undefined;
      /** Called once the answer is sent. */
      readonly after?: () => void;
    }
  /** Asked for the next only when the last was taken; returned from when the client is gone. */
  | { readonly events: AsyncIterable<ServerEvent> }
  | { readonly bytes: AsyncIterable<Uint8Array>; readonly headers?: Readonly<Record<string, string>> | undefined }
  | { readonly text: string }
  /** The same for all who ask: written out once, and sent to all of them from one buffer. */
  | { readonly shared: Uint8Array };

/** An event that only says where to resume: its id. */
export const POSITION = 'position';

export interface ServerEvent {
  readonly event: string;
  readonly data: Json | object;
  /** Equal for equal data: what many streams are told is written out once. */
  readonly state?: string | undefined;
  /** Where to resume behind it. It may be left out where another follows at once. */
  readonly id?: string | undefined;
}
