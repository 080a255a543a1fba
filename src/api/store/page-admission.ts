/**
 * Decides which web pages may sync with a listening store (http/server/browsers.ts), and logs why one cannot. The cause is
 * usually a missing option or a proxy's configuration, which only the operator can fix.
 *
 * Anyone who reaches the port can cause these warnings, so their rate and length are limited.
 */
import type { IncomingMessage } from 'node:http';
import { type Pages, refusalOfUpgrade } from '../http/server/browsers.ts';
import { type AddressedMember, clusterOrigins } from '../http/server/cluster-origins.ts';
import type { Logger } from '../../runtime/node/logger.ts';
import type { Config } from '../../runtime/options/options.ts';
import { RateLimit } from '../../runtime/mesh/rate-limit.ts';

/** A refused page retries every few seconds. After the first warnings of a kind, one a minute shows that it goes on. */
const WARNINGS_BURST = 5;
const WARNINGS_PER_SECOND = 1 / 60;
const FIELD_CHARS_MAX = 256;

const WITH_KEY =
  'refused a web page of another origin; allow it with --cors, or with --address if a proxy publishes this node there';
const WITHOUT_KEY =
  'refused a connection; a node without a cluster key accepts only its own pages and local programs, without a proxy';
const NO_UPGRADE =
  'a WebSocket request arrived without its upgrade; a proxy must use HTTP/1.1 and forward Upgrade and Connection';

export class PageAdmission {
  readonly #pages: Pages;
  readonly #logger: Logger;
  /** By message. */
  readonly #limits = new Map<string, RateLimit>();
  readonly #members: () => readonly AddressedMember[];
  /** A proxy may rewrite `Host`. A page at a configured address is the node's own, even if it is not a member. */
  #self: AddressedMember;
  /** The members from which `#isOfKnown` was made. */
  #known: readonly AddressedMember[] = [];
  #isOfKnown: (origin: string) => boolean;

  constructor(
    { keyring, addresses, logger }: Config,
    cors: readonly string[],
    members: () => readonly AddressedMember[],
  ) {
    this.#pages = { origins: cors, isOfCluster: this.isOfCluster, hasKey: keyring !== null };
    this.#logger = logger;
    this.#members = members;
    this.#self = { role: 'member', status: 'up', addresses: addresses ?? [] };
    this.#isOfKnown = clusterOrigins([this.#self], keyring !== null);
  }

  /** Also accepts the pages at this URL. */
  addOwnAddress(url: string): void {
    this.#self = { ...this.#self, addresses: [...this.#self.addresses, url] };
    this.#isOfKnown = clusterOrigins([this.#self, ...this.#known], this.#pages.hasKey);
  }

  /** Whether a member may have served a page of this origin. */
  readonly isOfCluster = (origin: string): boolean => {
    const members = this.#readMembers();
    if (members.length !== this.#known.length || members.some((member, i) => member !== this.#known[i])) {
      this.#known = members;
      this.#isOfKnown = clusterOrigins([this.#self, ...members], this.#pages.hasKey);
    }
    return this.#isOfKnown(origin);
  };

  /** The port still answers when the storage has failed, and an exception in an upgrade would end the process. */
  #readMembers(): readonly AddressedMember[] {
    try {
      return this.#members();
    } catch (cause) {
      this.#logger.debug({ cause }, 'cannot read the members; using their last known origins');
      return this.#known;
    }
  }

  /** Returns the reason to refuse an upgrade to the sync protocol, or undefined to accept it. */
  refusalOf(request: IncomingMessage): string | undefined {
    const refusal = refusalOfUpgrade(request, this.#pages);
    if (refusal !== undefined) this.#warn(request, this.#pages.hasKey ? WITH_KEY : WITHOUT_KEY);
    return refusal;
  }

  /** Call for each ordinary request. By default, nginx turns an upgrade into one, and a browser hides the response. */
  noticeLostUpgrade(request: IncomingMessage): void {
    if (request.headers['sec-websocket-key'] !== undefined) this.#warn(request, NO_UPGRADE);
  }

  #warn({ headers }: IncomingMessage, message: string): void {
    const nowMs = performance.now();
    const limit = this.#limits.get(message) ?? new RateLimit(WARNINGS_BURST, WARNINGS_PER_SECOND, nowMs);
    this.#limits.set(message, limit);
    if (!limit.take(nowMs)) return;
    const [origin, host] = [headers.origin, headers.host].map((text) => text?.slice(0, FIELD_CHARS_MAX));
    this.#logger.warn({ origin, host }, message);
  }
}
