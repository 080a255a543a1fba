/**
 * Reaches the agreement table through a member's HTTP API. Retries, renewals and workers run in the client, in the
 * same code as on a member (src/runtime/coordination/).
 *
 * Invariant: a try is reported as not executed only if the node says so, or if no connection was made.
 *
 * A try is one attempt to run an operation. It carries an id and `since`, a recent revision of the table. Neither
 * changes once a try may have been executed, so that the operation runs at most once. src/core/protocol/agreement.ts
 * explains the answers.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { decodeValue, encodeValue } from '../../../crdts/types/register.ts';
import { type Coordination, coordinate } from '../../runtime/coordination/coordination.ts';
import type { Gateway } from '../../runtime/coordination/gateway.ts';
import { systemEnvironment } from '../../runtime/coordination/system.ts';
import { backoffMs } from '../../core/cluster/backoff.ts';
import { pause } from '../../platform/system/abort.ts';
import { fromAnswer, type Json, toJson } from '../http/json.ts';
import type {
  AgreedRow,
  AgreementRequest,
  Answer,
  RowKind,
  RowRange,
  ViewedRows,
} from '../../core/protocol/agreement.ts';
import { eventsOf, type ServerEvent } from './events.ts';
import { ClientError, isNotRun, type Query } from './http.ts';
import type { Sender } from './sender.ts';

/** How long a revision serves as `since`. An older one would leave fewer of the remembered outcomes for retries. */
const RECENT_MS = 500;
/** Three of the node's heartbeats. */
const SILENCE_MS = 45_000;
/** The pause after a stream has broken off. */
const RETRY_MS = 250;
const RETRY_MS_MAX = 5_000;

/** The node is restarting, and may be back soon. */
const CLOSING = ['Closing', 'StorageClosed'] as const;
/** A proxy's error, or a bug in the node, says nothing about the try. */
const IN_DOUBT = ['AnswerInvalid', 'Internal', 'Unreachable'] as const;

type RowJson = Readonly<Record<string, Json>>;

const coordinations = new WeakMap<Sender, Coordination>();

/** The senders that have a coordination, by their client's signal. Each `client.space()` makes one, so they are held weakly. */
const senders = new WeakMap<AbortSignal, Set<WeakRef<Sender>>>();
const collected = new FinalizationRegistry<() => void>((forget) => forget());

/** Returns the same one for each sender. It closes when the client's signal aborts. */
export function coordinationOf(sender: Sender): Coordination {
  const known = coordinations.get(sender);
  if (known !== undefined) return known;
  const coordination = coordinate(new HttpGateway(sender), systemEnvironment);
  coordinations.set(sender, coordination);
  const { signal } = sender;
  if (signal?.aborted) void coordination.close();
  else if (signal !== undefined) collected.register(sender, closeWith(signal, new WeakRef(sender)));
  return coordination;
}

/** Returns a function that undoes it. */
function closeWith(signal: AbortSignal, sender: WeakRef<Sender>): () => void {
  const all = senders.get(signal) ?? new Set();
  if (!senders.has(signal)) {
    senders.set(signal, all);
    signal.addEventListener('abort', () => all.forEach((each) => void coordinations.get(each.deref()!)?.close()));
  }
  all.add(sender);
  return () => all.delete(sender);
}

class HttpGateway implements Gateway {
  readonly #sender: Sender;
  #revision = 0;
  #learnedMs = Number.NEGATIVE_INFINITY;

  constructor(sender: Sender) {
    this.#sender = sender;
  }

  async since(signal: AbortSignal): Promise<number> {
    if (performance.now() - this.#learnedMs < RECENT_MS) return this.#revision;
    try {
      const { json } = await this.#sender.ask<{ revision: number }>('GET', '/v1/agreement/revision', { signal });
      return this.#learn(json.revision);
    } catch (error) {
      throw this.#explained(error);
    }
  }

  #learn(revision: number): number {
    this.#learnedMs = performance.now();
    return (this.#revision = revision);
  }

  async submit({ operation, ...request }: AgreementRequest, signal: AbortSignal): Promise<Answer> {
    const value = 'value' in operation && operation.value !== null ? toJson(decodeValue(operation.value)) : undefined;
    const body = { ...request, operation: { ...operation, value } };
    try {
      const { json } = await this.#sender.ask<Answer>('POST', '/v1/agreement/tries', { body, signal });
      // This member may be cut off from the voters, while the next one reaches them.
      if (json.type === 'unavailable') this.#sender.moveOn();
      if (json.type !== 'outcome') return json;
      this.#learn(json.revision);
      return { ...json, row: json.row && rowOf(json.row as unknown as RowJson) };
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      const { code, message, status } = error;
      if (hasCode(error, CLOSING) || isNotRun(error)) return { type: 'unavailable', reason: message };
      const isRefused = status !== null && !hasCode(error, IN_DOUBT);
      return isRefused ? { type: 'refused', code, message } : { type: 'lost' };
    }
  }

  async wait(kind: RowKind, name: string, after: number, signal: AbortSignal): Promise<void> {
    const events = await this.#open('/v1/agreement/wait', { kind, name, after }, signal);
    let isWoken = false;
    try {
      // Reading to the end leaves the connection open for the next request.
      for await (const { event } of events) isWoken ||= event === 'wake';
    } catch (error) {
      if (!hasCode(error, ['Unreachable'])) throw error;
    }
    if (!isWoken) await pause(RETRY_MS, signal);
  }

  async view(range: RowRange, signal: AbortSignal): Promise<ViewedRows> {
    let found: ViewedRows | undefined;
    for await (const view of this.#views(range, true, signal)) found = view;
    if (found === undefined) throw this.#sender.unreachable('the response ended early');
    return found;
  }

  /** Reconnects, unless the first connection fails or the node rejects the watch. */
  async *watch(range: RowRange, signal: AbortSignal): AsyncGenerator<ViewedRows> {
    let revision = -1;
    for (let failures = 0; ; failures++) {
      try {
        for await (const view of this.#views(range, false, signal)) {
          failures = 0;
          // Behind a load balancer, the next member's view may be older.
          if (view.revision < revision) continue;
          revision = view.revision;
          yield view;
        }
      } catch (error) {
        if (revision < 0 || !hasCode(error, ['Unreachable', 'AnswerInvalid', 'Overloaded'])) throw error;
      }
      await pause(backoffMs(failures, RETRY_MS, RETRY_MS_MAX), signal);
    }
  }

  async *#views({ kind, name, isPrefix }: RowRange, once: boolean, signal: AbortSignal): AsyncGenerator<ViewedRows> {
    const rows = new Map<string, AgreedRow>();
    const query = { kind, prefix: name, exact: isPrefix !== true, once };
    for await (const { event, data } of await this.#open('/v1/agreement/watch', query, signal)) {
      const { name: rowName, job = '' } = data as { name?: string; job?: string };
      // Names contain no NUL, so these ids sort by name and then by job.
      const id = `${rowName}\0${job}`;
      if (event === 'row') rows.set(id, rowOf(data));
      if (event === 'deleted') rows.delete(id);
      if (event !== 'revision') continue;
      const sorted = [...rows.keys()].sort().map((each) => rows.get(each) as AgreedRow);
      yield { revision: data['revision'] as number, rows: sorted };
    }
  }

  async #open(path: string, query: Query, signal: AbortSignal): Promise<AsyncIterable<ServerEvent>> {
    try {
      return eventsOf((await this.#sender.open('GET', path, { query, signal, silenceMs: SILENCE_MS })).chunks);
    } catch (error) {
      throw this.#explained(error);
    }
  }

  /** Workers and waiters continue after `Unreachable`, but would stop after `StorageClosed`. */
  #explained(error: unknown): unknown {
    if (!(error instanceof ClientError)) return error;
    const { code, status } = error;
    if (hasCode(error, CLOSING)) return this.#sender.unreachable('it is shutting down', error);
    if (code === 'AnswerInvalid' && (status ?? 0) >= 500) return this.#sender.unreachable(`status ${status}`, error);
    return error;
  }
}

/** A value that the node could not decode becomes empty, so that decoding it fails here too. */
function rowOf({ value, isDamaged, ...row }: RowJson): AgreedRow {
  if (row['kind'] === 'lease') return row as unknown as AgreedRow;
  return { ...row, value: isDamaged ? new Uint8Array() : encodeValue(fromAnswer(value)) } as unknown as AgreedRow;
}
