/**
 * Accepts the channels (transport/channels.ts) that leaves open inside their links and carriers, and gives each to the
 * feature that it asks for.
 *
 * A channel costs the member as much as a connection. So users share a limit on channels, equal to that on connections.
 */
import { FairShare, userOf } from '../../core/cluster/fair-share.ts';
import { DOUBT_QUERY } from '../../core/protocol/lost-spaces.ts';
import { Channels } from '../../platform/transport/channels.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import { provenOf } from './proven.ts';

/** Returns the server for a request with this URL. */
export type ServerFor = (url: string) => { accept(connection: Connection): void } | undefined;

export class ChannelServer {
  readonly #room: FairShare;
  readonly #serverFor: ServerFor;

  constructor(channelsMax: number, serverFor: ServerFor) {
    this.#room = new FairShare(channelsMax);
    this.#serverFor = serverFor;
  }

  get channelsMax(): number {
    return this.#room.limit;
  }

  /** Call right after setting the connection's callbacks, because it wraps them. */
  add(connection: Connection, windowBytes?: number): Channels {
    return new Channels(connection, { accept: (channel, query) => this.#accept(channel, query), windowBytes });
  }

  #accept(channel: Connection, query: string): void {
    const server = this.#serverFor(`?${query}`);
    if (server === undefined) return channel.close('Refused', 'This member does not serve that kind of channel.');
    // A device with named spaces keeps this channel open to hear of lost rights (doubt-server.ts). It costs little and
    // has its own limit. Counted here, it would halve the number of such devices that the member can serve.
    if (query === DOUBT_QUERY) return server.accept(channel);
    const refuse = (): void => channel.close('Overloaded', `The member has ${this.#room.limit} channels open.`);
    const claim = this.#room.claim(userOf(provenOf(channel)?.grant), refuse);
    if (!claim.take()) return refuse();
    // The server replaces the callbacks of its connection, so it gets a wrapper. The `onClose` of the channel itself
    // must stay, because it releases the claim.
    const end: Connection = {
      ...channel,
      get bufferedBytes() {
        return channel.bufferedBytes;
      },
    };
    channel.onMessage = (bytes) => end.onMessage(bytes);
    channel.onProgress = () => end.onProgress?.();
    channel.onClose = (code, reason) => {
      claim.release();
      end.onClose(code, reason);
    };
    server.accept(end);
  }
}
