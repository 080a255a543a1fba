/**
 * Takes the bytes of one message to the component that handles it.
 *
 *     bytes → decoded → parts are reassembled → the sequence number is checked → the handler for its type
 *
 * An error in any of these steps closes the link, and affects nothing else.
 *
 * The types and fields of the messages are those of the protocol (src/core/protocol/messages.ts,
 * docs/internals/PROTOCOL.md). parking.ts explains *parked* links.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { decodeFrame, type Frame } from '../protocol/codec.ts';
import { readIds } from '../protocol/ids.ts';
import type { Message } from '../protocol/messages.ts';
import { hex, type Now } from '../protocol/terms.ts';
import { unreachable } from '../protocol/unreachable.ts';
import type { Receiver } from '../sync/receiver.ts';
import { readClock } from '../sync/link.ts';
import { decodeClock } from '../sync/clocks/wire-clock.ts';
import type { Components } from './components.ts';
import { checkIsMember } from './leaves/leaves.ts';
import type { Peer } from './links/peer.ts';
import { TABLE_REQUEST } from './members/roster.ts';

/** Never throws. Returns false for a parked leaf's routine heartbeat or check, which has changed nothing. */
export function dispatch(parts: Components, peer: Peer, bytes: Uint8Array, now: Now): boolean {
  const { link } = peer;
  link.recordActivity(bytes.length, now.monoMs);
  try {
    const frame = decodeFrame(bytes);
    takeFrame(parts, peer, frame, bytes.length, now);
    const isRoutine = frame.message?.type === 'beat' || frame.message?.type === 'check';
    if (isRoutine && link.parking !== null && parts.effects.length === 0) return false;
  } catch (error) {
    parts.events.refuse(link, error);
  }
  if (link.state !== 'closed') parts.ownEvents.checkActor(link);
  parts.liveness.taken(link, now);
  if (link.info?.role === 'member') {
    parts.requests.peerAdvanced(link.info.node);
    parts.roleHooks.peerAdvanced?.(link.info.node, now);
  }
  parts.links.noteIdentity(link);
  return true;
}

function takeFrame(parts: Components, peer: Peer, frame: Frame, byteCount: number, now: Now): void {
  if (frame.message?.type !== 'part') return takeWhole(parts, peer, frame, now);
  checkNumber(peer, frame.number);
  parts.liveness.recordActivity(peer.link, now);
  const whole = parts.messageParts.take(peer.link, frame.message, byteCount, now.monoMs);
  if (whole !== null) takeWhole(parts, peer, decodeFrame(whole), now);
}

function checkNumber(peer: Peer, number: number): void {
  if (!peer.link.isNext(number)) throw new HearsayError('MessageLost', 'A message was lost or repeated on this link.');
}

function takeWhole(parts: Components, peer: Peer, { number, message, isCompressed }: Frame, now: Now): void {
  const { link, sender } = peer;
  checkNumber(peer, number);
  if (message?.type !== 'beat') parts.liveness.recordActivity(link, now);
  if (message === null) return parts.counts.count('ignored: unknown type of message');
  if (link.state === 'hello' && message.type !== 'hello' && message.type !== 'bye')
    throw new HearsayError('HelloExpected', 'The first message must be a hello.');
  // A few bytes from a leaf must not cause the work of a whole frame.
  if (isCompressed) checkIsMember(link);
  parts.links.parking?.beforeMessage(link, message, now.monoMs);
  // `told` has the dots that the peer advertises. Several types carry it, and the type `told` only advertises.
  if ('told' in message) sender.advertised(parts.comparing.addAdvertised(link, message.told), now.monoMs);
  handle(parts, peer, message, number, now);
}

function handle(parts: Components, peer: Peer, message: Message, number: number, now: Now): void {
  const { link, sender } = peer;
  switch (message.type) {
    case 'hello':
      return parts.helloExchange.greeted(link, message, now);
    case 'ask':
      return parts.comparing.asked(link, message);
    case 'entries':
      return parts.comparing.answered(link, message);
    case 'offer':
      return parts.comparing.offered(link, message);
    case 'told':
      return;
    case 'copies':
      checkIsMember(link);
      return takeData(parts, peer, message, number);
    case 'alive':
      if (message.gone !== undefined) checkIsMember(link);
      return takeData(parts, peer, message, number);
    case 'alive-range':
      parts.requests.aliveListed();
      return takeData(parts, peer, message, number);
    case 'records':
    case 'upload':
    case 'begin':
    case 'complete':
      return takeData(parts, peer, message, number);
    case 'ack':
      peer.traces?.acknowledged();
      return sender.acknowledged(message.upTo, message.refused, now);
    case 'arrived':
      return sender.arrived(message.upTo);
    case 'named':
      return sender.named(readClock(link, message.dots));
    case 'refusal':
      checkIsMember(link);
      (link.refusalDots ??= new Clock()).addAll(decodeClock(message.dots));
      return parts.roleHooks.refusals.check(link);
    case 'postponed':
      checkIsMember(link);
      link.postponed = { dots: decodeClock(message.dots), members: readIds(message.members) };
      return;
    case 'declined':
      checkIsMember(link);
      return sender.declined(decodeClock(message.dots));
    case 'held':
      checkIsMember(link);
      sender.held(decodeClock(message.dots));
      return parts.roleHooks.handle(peer, message, now);
    case 'given-up':
      checkIsMember(link);
      if (parts.core.role === 'leaf') link.declinedWindow = hex(message.window);
      return;
    case 'unsettled':
      checkIsMember(link);
      return parts.roleHooks.refusals.unsettled(link, decodeClock(message.dots));
    case 'recovery':
      checkIsMember(link);
      if (parts.core.role === 'leaf') link.window = { id: hex(message.window) };
      return;
    case 'returned':
      return parts.roleHooks.recovery?.reported(link, message);
    case 'check':
      return parts.contents.checked(peer, message);
    case 'heard':
      checkIsMember(link);
      return parts.tombstones.marks.hearing?.onHeard(link, message.heard);
    case 'horizon':
      checkIsMember(link);
      parts.roleHooks.quietLinks?.reported(link, now);
      return parts.roleHooks.horizon?.received(link, message.rows);
    case 'stable':
      checkIsMember(link);
      parts.tombstones.onStable(link, message.dots);
      return parts.holding.withholding.stable(link, decodeClock(message.dots));
    case 'fetch':
      if (!link.isReady) throw new HearsayError('AskExpected', 'A request arrived before clocks were compared.');
      parts.roleHooks.handle(peer, message, now);
      return sender.answers?.add(message);
    case 'fetched':
      if (link.info?.role !== 'member') return;
      parts.roleHooks.handle(peer, message, now);
      if (message.request === TABLE_REQUEST) return;
      return parts.requests.fetched(link, message.request, parts.batches.durable, now, message.members);
    case 'holds':
      if (link.info?.role === 'member' && message.node.length > 0)
        parts.requests.held(hex(message.node), decodeClock(message.dots));
      return parts.roleHooks.handle(peer, message, now);
    case 'ask-stable':
    case 'buckets':
    case 'keeping':
    case 'linked':
    case 'rights-notes':
    case 'seat':
    case 'seat-left':
    case 'trace':
      return parts.roleHooks.handle(peer, message, now);
    case 'beat':
      if (!link.hasReceivedAll(message.sent)) throw new HearsayError('MessageLost', 'A message was lost on this link.');
      link.recordPeerTime(message.wallMs, now);
      parts.heartbeats.onBeat(peer, message, now);
      return parts.liveness.heartbeat(link, message.suspects, now);
    case 'presence':
      return parts.presence.receive(link, message, now);
    case 'want':
      if (link.state !== 'ready')
        throw new HearsayError('AskExpected', 'A request arrived before clocks were compared.');
      return parts.stocks.requests.received(link, message, now);
    case 'gave':
      return parts.stocks.rpcs.answered(link, message);
    case 'reclaim':
      checkIsMember(link);
      return parts.stocks.reclaims?.asked(link, message);
    case 'consent':
      checkIsMember(link);
      return parts.stocks.reclaims?.answered(link, message);
    case 'stopping':
      checkIsMember(link);
      return parts.stocks.peerStops(link);
    case 'staying':
      checkIsMember(link);
      return parts.stocks.stopping?.peerStays(link);
    case 'part-ack':
      return link.queue.partArrived(link.lastReceivedMs);
    case 'bye':
      if (message.code === 'Closing') parts.roleHooks.horizon?.stopped(link);
      return parts.helloExchange.dismissed(link, message.code, message.reason);
    case 'part':
      throw new HearsayError('Malformed', 'Message parts cannot be nested.');
    default:
      return unreachable(message);
  }
}

type DataMessage = Parameters<Receiver['take']>[0];

function takeData(parts: Components, { link, receiver }: Peer, message: DataMessage, number: number): void {
  const { rescue, roleHooks } = parts;
  if (roleHooks.recovery?.endExpired(link)) return;
  if (link.state !== 'ready') throw new HearsayError('AskExpected', 'Data arrived before clocks were compared.');
  rescue.around(link, () => receiver.take(message, number));
  if (message.type === 'complete') rescue.sweep();
}
