/**
 * A member's side of the rule that a cluster which has lost history makes no device erase it (known-rights.ts). It checks
 * whether the holders of a space have the events that a leaf lists, and tells the operator about the leaves whose events they lack.
 *
 * A member that does not hold the space asks a holder through a tunnel. The header has the space's name and the user, the one
 * message has the events, and the answer is one byte: 1 if the holder has them all.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { decodeUtf8, encodeUtf8, Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { userOf } from '../../../core/cluster/fair-share.ts';
import type { Grant } from '../../../core/cluster/grants.ts';
import { windowIn } from '../../../core/cluster/recovery-window.ts';
import { editOfList } from '../../../core/cluster/turned-away.ts';
import type { Channel } from '../../../core/spaces/contract.ts';
import { decodeClock, encodeClock } from '../../../core/sync/clocks/wire-clock.ts';
import type { Logger } from '../../node/logger.ts';
import type { Node } from '../../node/node.ts';
import type { MemberSpaces } from '../member-spaces.ts';

/** The leaf gives up its dial soon after that. */
const HOLDER_MS = 8_000;

export interface HistoryQuestion {
  readonly space: string;
  readonly token: Grant;
  /** The leaf's node id in the space. */
  readonly node: string;
  /** Null if the leaf loses no right, so that nothing has to be checked. */
  readonly events: Clock | null;
}

interface Lookup {
  readonly space: string;
  readonly user: string;
  readonly events: Clock;
}

export class HistoryCheck {
  readonly #node: Node;
  readonly #spaces: MemberSpaces;
  readonly #logger: Logger;

  constructor(node: Node, spaces: MemberSpaces, logger: Logger) {
    this.#node = node;
    this.#spaces = spaces;
    this.#logger = logger;
    spaces.onTunnel('history', (tunnel, header) => this.#answer(tunnel, header));
  }

  /** Resolves with whether the leaf is turned away and keeps its copy. Rejects if no holder can tell now. */
  async isTurnedAway({ space, token, node, events }: HistoryQuestion, signal: AbortSignal): Promise<boolean> {
    const isGivenUp = windowIn(this.#node.subject().engine)?.outcome === 'declined';
    const isLacking =
      events !== null && !events.isEmpty && !isGivenUp && !(await this.#hasEvents(space, events, token, signal));
    const attempt = { user: token.user ?? token.id, space, node };
    try {
      this.#node.change((replica, at) => {
        const { engine } = this.#node.subject();
        const edit = editOfList(engine, attempt, isLacking, at.wallMs);
        if (edit === null) return;
        replica.admin.writeSystem(edit, at);
        if (isLacking)
          this.#logger.warn(attempt, 'a device without the right to a space has data that the cluster lacks');
      });
    } catch (error) {
      // The store is full, leaving or has failed, and reports that itself.
      if (!(error instanceof HearsayError)) throw error;
    }
    return isLacking;
  }

  async #hasEvents(space: string, events: Clock, token: Grant, signal: AbortSignal): Promise<boolean> {
    try {
      const { isHere, nodes } = this.#spaces.route(space);
      const lookup = { space, user: userOf(token), events };
      return await (isHere ? this.#lookUp(lookup, signal) : this.#ask(nodes, lookup));
    } catch (error) {
      // An operator has deleted the space, and that is part of the history which the cluster has.
      if (hasCode(error, ['SpaceDeleted'])) return true;
      throw error;
    }
  }

  /** Any user can cause this load, so it waits for that user's turn, and counts against their share of the loaded spaces. */
  async #lookUp({ space, user, events }: Lookup, ended: AbortSignal): Promise<boolean> {
    const revoked = new AbortController();
    const signal = AbortSignal.any([ended, revoked.signal]);
    const revoke = (reason: Error): void => revoked.abort(reason);
    const hasAll = await this.#spaces.hasEvents(space, events, { signal, user: { user, revoke } });
    signal.throwIfAborted();
    return hasAll;
  }

  #ask([holder]: readonly string[], { space, user, events }: Lookup): Promise<boolean> {
    const header = new Writer();
    for (const text of [space, user]) header.blob(encodeUtf8(text));
    const unanswered = new HearsayError('SpaceUnavailable', 'No holder of the space is reachable.');
    const tunnel = holder === undefined ? undefined : this.#spaces.tunnel(holder, 'history', header.finish());
    if (tunnel === undefined) throw unanswered;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => tunnel.close('Silence', 'No answer came in time.'), HOLDER_MS).unref();
      tunnel.onMessage = ([answer]) => {
        resolve(answer === 1);
        tunnel.close('Closing', 'The question is answered.');
      };
      tunnel.onClose = () => {
        clearTimeout(timer);
        reject(unanswered);
      };
      tunnel.send(encodeClock(events));
    });
  }

  #answer(tunnel: Channel, header: Uint8Array): void {
    const reader = new Reader(header);
    const [space, user] = [decodeUtf8(reader.blob()), decodeUtf8(reader.blob())];
    const ended = new AbortController();
    tunnel.onClose = () => ended.abort();
    tunnel.onMessage = (bytes) => {
      tunnel.onMessage = () => tunnel.close('Malformed', 'A tunnel carries one question.');
      const events = decodeClock(bytes);
      // A tunnel delivers within a call to `Spaces`, which must return before it is called again.
      Promise.resolve()
        .then(() => this.#lookUp({ space, user, events }, ended.signal))
        .then(
          (hasAll) => tunnel.send(Uint8Array.of(Number(hasAll))),
          () => tunnel.close('SpaceUnavailable', 'The holder cannot read the space now.'),
        );
    };
  }
}
