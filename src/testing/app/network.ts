/**
 * A simulated network for real stores, in place of WebSockets. Each process has one line, with a latency and a speed.
 * Cutting a line drops the messages in transit, so a connection always ends between two messages.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { runtimeOf } from '../../api/store/features/space-copy.ts';
import { runAgreement } from '../../api/store/features/running-agreement.ts';
import { convertOldTrash } from '../../api/store/features/old-trash.ts';
import * as leaf from '../../api/store/leaf-features.ts';
import { type Environment, NODE } from '../../api/store/open-in.ts';
import type { ApiStore } from '../../api/types/api-store.ts';
import { roleInNodeWith } from '../../core/replica/roles.ts';
import { HttpMeter } from '../../platform/telemetry/http-meter.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import type { dialWebSocket } from '../../platform/transport/ws.ts';
import type { Process } from './scheduler.ts';

export interface Speed {
  readonly latencyMs: number;
  readonly bytesPerMs: number;
}

export const FAST: Speed = { latencyMs: 3, bytesPerMs: 10_000 };
/** A round trip of 80 ms at 10 Mbit/s. */
export const DISTANT: Speed = { latencyMs: 40, bytesPerMs: 1_250 };
export const SLOW: Speed = { latencyMs: 60, bytesPerMs: 60 };

/** The listening members, by port. */
export type Network = Map<number, { readonly line: Line; readonly accept: (end: Connection, url: string) => void }>;

export class Line {
  readonly process: Process;
  readonly ends = new Set<End>();
  speed = FAST;
  isUp = true;
  /** For a member: it reaches devices, but no other member. */
  isApart = false;
  /** For a member: the store behind its port. */
  served: ApiStore | undefined;
  #isListening = false;
  /** Called after a message from this line has been handled. */
  onDelivered: (() => void) | undefined;
  readonly #network: Network;

  constructor(network: Network, process: Process) {
    this.#network = network;
    this.process = process;
  }

  /** With `isSilent`, the peers are not told, as when a cable is pulled. They notice by their heartbeats. */
  cut(isSilent: boolean): void {
    this.isUp = false;
    for (const end of [...this.ends]) end.break(isSilent);
  }

  separate(): void {
    this.isApart = true;
    for (const end of [...this.ends]) if (end.peer.#isListening) end.break(false);
  }

  /** What a store on this line needs. Nothing in it loads code, because that would take real time. */
  get environment(): Environment {
    return {
      loadDial: async () => this.dialOf(this.process),
      directories: NODE.directories,
      serve: async ({ store }, { where: { host, port }, accept }) => {
        this.served = store;
        this.#isListening = true;
        this.#network.set(port, { line: this, accept });
        const refused = { garbage: 0, handshake: 0, subprotocol: 0, origin: 0, tooMany: 0, badMessage: 0 };
        const sync = { refused, close: () => void this.#network.delete(port) };
        return { host, port, meter: new HttpMeter(), sync, invitations: undefined, close: async () => {} };
      },
      openSpans: async () => null,
      preloadSpaces: async () => runtimeOf,
      loadAgreement: async () => runAgreement,
      loadLeaf: async () => leaf,
      loadOldTrash: async () => convertOldTrash,
      roleWith: roleInNodeWith,
    };
  }

  /** The tabs of a device share its line. */
  readonly dialOf =
    (process: Process): typeof dialWebSocket =>
    (url, opened, failed) => {
      const task = process.after(2 * this.speed.latencyMs, () => {
        const { port, pathname, search } = new URL(url);
        const listener = this.#network.get(Number(port));
        const isBarred = this.#isListening && (this.isApart || listener?.line.isApart === true);
        if (listener === undefined || isBarred || !this.isUp || !listener.line.isUp)
          return failed(new HearsayError('DialFailed', `Cannot reach ${url}.`, { url }));
        const here = new End(this, process, url);
        const there = new End(listener.line, listener.line.process, 'simulated', here);
        listener.line.process.run(() => listener.accept(there, pathname + search));
        opened(here);
      });
      return { cancel: () => task.cancel() };
    };
}

class End implements Connection {
  readonly remote: string;
  readonly process: Process;
  bufferedBytes = 0;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};
  readonly #line: Line;
  #other!: End;
  #isOpen = true;
  #isBroken = false;
  /** When the last message will have arrived. */
  #busyUntilMs = 0;

  constructor(line: Line, process: Process, remote: string, other?: End) {
    this.process = process;
    this.#line = line;
    this.remote = remote;
    line.ends.add(this);
    if (other === undefined) return;
    this.#other = other;
    other.#other = this;
  }

  get peer(): Line {
    return this.#other.#line;
  }

  send(bytes: Uint8Array): void {
    if (!this.#isOpen) return;
    const copy = Uint8Array.from(bytes);
    this.bufferedBytes += copy.length;
    this.#transmit(copy.length, (other) => {
      this.bufferedBytes -= copy.length;
      other.onMessage(copy);
      this.#line.onDelivered?.();
    });
  }

  close(code: string, reason: string): void {
    if (this.#isOpen) this.#transmit(0, (other) => other.#end(code, reason));
    this.#end(code, reason);
  }

  break(isSilent: boolean): void {
    this.#isBroken = this.#other.#isBroken = true;
    for (const end of isSilent ? [this] : [this, this.#other]) end.#end('Lost', 'The connection broke.');
  }

  #transmit(byteCount: number, arrive: (other: End) => void): void {
    const other = this.#other;
    const { process } = other;
    const { nowMs } = process.scheduler;
    const speeds = [this.#line.speed, other.#line.speed];
    const latencyMs = Math.max(...speeds.map((each) => each.latencyMs));
    const transferMs = Math.ceil(byteCount / Math.min(...speeds.map((each) => each.bytesPerMs)));
    this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs + latencyMs) + transferMs;
    process.after(this.#busyUntilMs - nowMs, () => {
      if (other.#isOpen && !other.#isBroken) arrive(other);
    });
  }

  #end(code: string, reason: string): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#line.ends.delete(this);
    this.process.after(0, () => this.onClose(code, reason));
  }
}
