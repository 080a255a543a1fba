/**
 * Bare compare-and-set clients for hearsay and etcd, and the loops that time them. They run in a child process.
 * The HTTP clients share one implementation. The gRPC client encodes its one message by hand, so it costs as little.
 */
import { Agent, request } from 'node:http';
import { connect } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { Reader, Writer } from '../../crdts/encoding/bytes.ts';
import { type Figures, median } from '../harness/harness.ts';

export const CLIENTS = import.meta.url;

export type Protocol = 'http' | 'etcd-json' | 'etcd-grpc';

/** Writes the key if it has this version (0: absent), and resolves with the new one. Rejects otherwise. */
type CompareAndSet = (key: string, version: number) => Promise<number>;

export const VALUE = 'v'.repeat(100);
const RETRY_MS = 20;
const FAILOVER_MS_MAX = 30_000;

const agent = new Agent({ keepAlive: true });
let keyCount = 0;
const newKey = (): string => `key-${process.pid}-${keyCount++}`;

function send<Answer>(method: string, url: string, body: object): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const sent = request(url, { method, agent, headers: { 'content-type': 'application/json' } }, (response) => {
      let text = '';
      response.on('data', (data: Buffer) => (text += data.toString()));
      response.on('end', () => (response.statusCode === 200 ? resolve(JSON.parse(text)) : reject(new Error(text))));
    });
    sent.on('error', reject).end(JSON.stringify(body));
  });
}

export function checked(version: number | null): number {
  if (version === null) throw new Error('a comparison failed');
  return version;
}

const OF_PROTOCOL: Readonly<Record<Protocol, (url: string) => CompareAndSet>> = {
  http: (url) => async (key, version) =>
    (await send<{ version: number }>('PUT', `${url}/v1/agreed/${key}`, { value: VALUE, version })).version,
  'etcd-json': (url) => async (name, version) => {
    const key = btoa(name);
    const { succeeded, header } = await send<{ succeeded?: true; header: { revision: string } }>(
      'POST',
      `${url}/v3/kv/txn`,
      {
        compare: [{ key, target: 'MOD', mod_revision: version }],
        success: [{ request_put: { key, value: btoa(VALUE) } }],
      },
    );
    return checked(succeeded ? Number(header.revision) : null);
  },
  'etcd-grpc': grpcClient,
};

function grpcClient(url: string): CompareAndSet {
  const session = connect(url);
  const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Txn', 'content-type': 'application/grpc' };
  const writer = new Writer();
  /** Encodes a protocol buffer from its field numbers and values. */
  const encode = (fields: Readonly<Record<number, number | Uint8Array>>): Uint8Array => {
    writer.reset();
    for (const [number, value] of Object.entries(fields)) {
      writer.varint(8 * Number(number) + (typeof value === 'number' ? 0 : 2));
      if (typeof value === 'number') writer.varint(value);
      else writer.blob(value);
    }
    return writer.finish();
  };
  return (name, version) =>
    new Promise((resolve, reject) => {
      const key = Buffer.from(name);
      // TxnRequest { compare { target: MOD, key, mod_revision }, success { request_put { key, value } } }
      const compare = encode({ 2: 2, 3: key, 6: version });
      const txn = encode({ 1: compare, 2: encode({ 2: encode({ 1: key, 2: Buffer.from(VALUE) }) }) });
      const frame = Buffer.concat([Buffer.alloc(5), txn]);
      frame.writeUInt32BE(txn.length, 1);
      const chunks: Buffer[] = [];
      const stream = session.request({ ...headers, te: 'trailers' });
      stream.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject);
      stream.on('end', () => {
        const revision = revisionIn(Buffer.concat(chunks));
        if (revision === null) reject(new Error('the transaction failed'));
        else resolve(revision);
      });
      stream.end(frame);
    });
}

/** Reads TxnResponse { header { cluster_id, member_id, revision }, succeeded }. Returns null unless it succeeded. */
function revisionIn(frame: Uint8Array): number | null {
  if (frame.length === 0) return null;
  const response = new Reader(frame, 6);
  const header = new Reader(response.blob());
  // The ids are too large for a number.
  while (header.byte() !== 3 * 8) while (header.byte() >= 0x80);
  return response.byte() === 2 * 8 ? header.varint() : null;
}

const clients = new Map<string, CompareAndSet>();

function clientOf(protocol: Protocol, url: string): CompareAndSet {
  const client = clients.get(protocol + url) ?? OF_PROTOCOL[protocol](url);
  clients.set(protocol + url, client);
  return client;
}

export const replaceRepeatedly = (protocol: Protocol, url: string, width: number, forMs: number): Promise<Figures> =>
  timeReplacing(clientOf(protocol, url), width, forMs);

/** For `forMs`, each of `width` callers replaces a key of its own again and again. */
export async function timeReplacing(compareAndSet: CompareAndSet, width: number, forMs: number): Promise<Figures> {
  const timesMs: number[] = [];
  const beginMs = performance.now();
  const caller = async (key: string): Promise<void> => {
    for (let version = 0, atMs = performance.now(); atMs < beginMs + forMs; atMs = performance.now()) {
      version = await compareAndSet(key, version);
      timesMs.push(performance.now() - atMs);
    }
  };
  await Promise.all(Array.from({ length: width }, () => caller(newKey())));
  return { p50: 1_000 * median(timesMs), perS: (1_000 * timesMs.length) / (performance.now() - beginMs) };
}

/** Starts a new write every 20 ms, because one that went to a dead leader may hang. Resolves when one has succeeded. */
export async function firstWrite(protocol: Protocol, url: string): Promise<void> {
  const compareAndSet = clientOf(protocol, url);
  let isDone = false;
  const done = (): void => void (isDone = true);
  for (let waitedMs = 0; waitedMs < FAILOVER_MS_MAX; waitedMs += RETRY_MS) {
    await Promise.race([compareAndSet(newKey(), 0).then(done, () => sleep(RETRY_MS)), sleep(RETRY_MS)]);
    if (isDone) return;
  }
  throw new Error('no write succeeded');
}
