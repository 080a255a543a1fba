/**
 * Dials a member for a named space of a leaf, and exchanges the preamble (protocol/space-preamble.ts). The
 * dial succeeds only once a holder has answered, so the leaf's replica never sees any other connection.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import {
  type AccessMessage,
  decodeAccess,
  decodeAnswer,
  decodeMembers,
  encodeRequest,
  type Holder,
  NO_KEY,
  SPACE_QUERY,
  type SpaceAnswer,
  type SpaceRequest,
} from '../../../core/protocol/space-preamble.ts';
import { unhex } from '../../../core/protocol/terms.ts';
import type { Connection, DialOnce } from '../../../platform/transport/contract.ts';
import { withQuery } from '../../../platform/transport/member-dial.ts';

export type Ending = readonly [code: string, reason: string];

const MALFORMED: Ending = ['Malformed', 'The member sent an invalid answer to the request for a space.'];

/** The callbacks for one connection. */
export interface Preamble {
  readonly request: SpaceRequest;
  /** The member has said what the leaf may do. Returns why the connection may not be used, or null. */
  readonly allowed: (access: AccessMessage) => Ending | null;
  /** Returns why the connection may not be used, or null. It may cancel the dial. */
  readonly answered: (answer: SpaceAnswer, bytes: Uint8Array) => Ending | null;
  /** The connection is about to be passed on. */
  readonly opened: (holder: string) => void;
}

export interface SpaceDialParts {
  /** Called for each connection, after its handshake. */
  readonly begin: () => Preamble;
  /** A member has listed the members' addresses in `bytes`. */
  readonly listed: (members: readonly Holder[], bytes: Uint8Array) => void;
  /** A dial has failed, or a connection has closed. `preamble` is set if the connection had been passed on. */
  readonly ended: (ending: Ending, preamble?: Preamble) => void;
}

export function spaceDial(dial: DialOnce, { begin, listed, ended }: SpaceDialParts): DialOnce {
  return (url, opened, failed) => {
    let isOver = false;
    let waiting: Connection | undefined;
    const end = (ending: Ending): boolean => {
      if (isOver) return false;
      waiting?.close(...ending);
      return (isOver = true);
    };
    const fail = (ending: Ending): void => {
      if (!end(ending)) return;
      failed(new HearsayError(ending[0] as HearsayError['code'], ending[1]));
      ended(ending);
    };
    const connected = (inner: Connection): void => {
      const preamble = begin();
      let outer: Connection | undefined;
      let access: AccessMessage | null = null;
      waiting = inner;
      inner.onProgress = () => outer?.onProgress?.();
      inner.onClose = (...ending) => {
        if (outer === undefined) return fail(ending);
        outer.onClose(...ending);
        ended(ending, preamble);
      };
      inner.onMessage = (bytes) => {
        let members: Holder[] | null;
        try {
          members = decodeMembers(bytes);
        } catch {
          return inner.close(...MALFORMED);
        }
        if (members !== null) return listed(members, bytes);
        if (outer !== undefined) return outer.onMessage(bytes);
        if (bytes.length === 1 && bytes[0] === NO_KEY) return;
        if (isOver) return;
        const isFirst = access === null;
        let answer: SpaceAnswer | null;
        try {
          access ??= decodeAccess(bytes);
          answer = decodeAnswer(bytes);
        } catch {
          return fail(MALFORMED);
        }
        if (isFirst && access !== null) {
          const ending = preamble.allowed(access);
          return ending === null ? undefined : fail(ending);
        }
        if (answer === null) return fail(MALFORMED);
        const refusal = preamble.answered(answer, bytes);
        if (refusal !== null) return fail(refusal);
        if (isOver) return;
        isOver = true;
        preamble.opened(answer.node);
        opened((outer = toHolder(inner, answer.node)));
      };
      inner.send(encodeRequest(preamble.request));
    };
    const attempt = dial(withQuery(url, SPACE_QUERY), connected, (error) =>
      fail([(error as HearsayError).code ?? 'DialFailed', error.message]),
    );
    return {
      cancel: () => {
        attempt.cancel();
        end(['Closing', 'The connection is not needed.']);
      },
    };
  };
}

/** The hello comes from `holder`. A relay has proven that it is a member, so it is believed. */
const toHolder = (inner: Connection, holder: string): Connection => ({
  ...('proven' in inner && { proven: { kind: 'member', node: unhex(holder) } }),
  remote: inner.remote,
  get bufferedBytes() {
    return inner.bufferedBytes;
  },
  onMessage: () => {},
  onClose: () => {},
  send: (bytes) => inner.send(bytes),
  close: (code, reason) => inner.close(code, reason),
});
