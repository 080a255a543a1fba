/**
 * The spaces that a device keeps up to date while they are closed. A member reports their versions on one channel
 * (core/protocol/space-changes.ts), and the background loads each space whose version the device has not fetched yet.
 */
import { decodeUtf8, encodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { checkSpaceName, isSpaceName } from '../../../core/cluster/space-name.ts';
import { ASK_AGAIN, encodeNames, NAMES_MAX } from '../../../core/protocol/lost-spaces.ts';
import { CHANGES_QUERY, decodeVersions, type Versions } from '../../../core/protocol/space-changes.ts';
import { check } from '../../../platform/system/checks.ts';
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import type { SharedNetwork } from '../../../runtime/spaces/leaves/shared-network.ts';
import type { LocalSpace } from '../space/local-space.ts';

/** The key under which the default space stores the names, as JSON (docs/reference/FORMATS.md). It must not change. */
const KEPT_KEY = 'h\0\0N';

/** The pause before the next channel, by how the last one has ended. */
const PAUSE_MS = { ended: 1_000, failed: 30_000 } as const;

export class KeptSpaces {
  names: readonly string[];
  readonly #home: LocalSpace;
  readonly #reported: (versions: Versions) => void;
  #network: Pick<SharedNetwork, 'channel' | 'onLinked'> | undefined;
  #channel: Connection | undefined;
  #timer: Timer | undefined;
  #stopListening: (() => void) | undefined;

  constructor(home: LocalSpace, reported: (versions: Versions) => void) {
    this.#home = home;
    this.#reported = reported;
    this.names = namesIn(home.storage.get(KEPT_KEY));
  }

  start(network: Pick<SharedNetwork, 'channel' | 'onLinked'>): void {
    this.#network = network;
    this.#stopListening = network.onLinked(() => this.#watch());
  }

  /** See `Device.keepUpToDate`. The names change before it returns. */
  set(given: readonly string[]): Promise<void> {
    check('names', given, Array.isArray(given), 'a list of names of spaces');
    for (const name of given) checkSpaceName(name);
    const names = [...new Set(given)].sort();
    if (names.length > NAMES_MAX)
      throw new HearsayError('TooManySpaces', `A device keeps at most ${NAMES_MAX} spaces up to date. Name fewer.`, {
        limit: NAMES_MAX,
      });
    const { node } = this.#home;
    this.#home.checkOpen();
    if (JSON.stringify(names) !== JSON.stringify(this.names)) {
      this.names = names;
      node.keep(KEPT_KEY, encodeUtf8(JSON.stringify(names)));
      this.#watch();
    }
    return node.flushUnlessStalled();
  }

  #watch(): void {
    this.#close();
    const { names } = this;
    const channel = (this.#channel = names.length === 0 ? undefined : this.#network?.channel(CHANGES_QUERY));
    if (channel === undefined) return;
    channel.onMessage = (bytes) => {
      let versions: Versions;
      try {
        versions = decodeVersions(names, bytes);
      } catch {
        return this.#retry('Malformed');
      }
      this.#reported(versions);
    };
    channel.onClose = (code) => this.#retry(code);
    channel.send(encodeNames(names));
  }

  #retry(code: string): void {
    this.#close();
    const cause = [ASK_AGAIN, 'Lost', 'Closing'].includes(code) ? 'ended' : 'failed';
    this.#timer = idle(setTimeout(() => this.#watch(), PAUSE_MS[cause]));
  }

  #close(): void {
    clearTimeout(this.#timer);
    const channel = this.#channel;
    this.#channel = undefined;
    if (channel === undefined) return;
    channel.onClose = channel.onMessage = () => {};
    channel.close('Closing', 'The leaf has stopped watching.');
  }

  stop(): void {
    this.#stopListening?.();
    this.#network = undefined;
    this.#close();
  }
}

/** A corrupt list is empty until the app sets it again. */
function namesIn(bytes: Uint8Array | undefined): string[] {
  try {
    return bytes === undefined ? [] : (JSON.parse(decodeUtf8(bytes)) as unknown[]).filter(isSpaceName);
  } catch {
    return [];
  }
}
