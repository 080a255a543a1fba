/**
 * A replica's state for one connection: the link, the two halves of its sync stream, and its trace contexts. It lives
 * as long as the connection. Two links to the same node are two peers until one of them closes (meeting.ts).
 */
import type { Link } from '../sync/link.ts';
import type { Receiver } from '../sync/receiver.ts';
import type { Sender } from '../sync/sender.ts';
import type { Traces } from '../sync/traces.ts';

export interface Peer {
  readonly link: Link;
  readonly sender: Sender;
  readonly receiver: Receiver;
  readonly traces: Traces;
}
