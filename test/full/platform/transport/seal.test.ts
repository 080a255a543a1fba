/**
 * The seal: the transport contract over encrypted connections, and authentication. Unauthenticated peers, replays and
 * tampering can only end a connection.
 */
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import fc from 'fast-check';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { portablePrimitives } from '../../../../src/platform/auth/portable-primitives.ts';
import { type Connection, MESSAGE_BYTES_MAX } from '../../../../src/platform/transport/contract.ts';
import { memoryNetwork } from '../../../support/network/memory-transport.ts';
import { Initiator, Responder } from '../../../../src/platform/transport/noise.ts';
import {
  type Credentials,
  SEALED_MESSAGE_BYTES_MAX,
  sealAsDialer,
  sealedDial,
  SealListener,
  type SealListenerOptions,
  type SealedConnection,
  type SealSelf,
  unsealed,
} from '../../../../src/platform/transport/seal.ts';
import { sealAsDialer as sealWith, sealedDial as dialWith } from '../../../../src/platform/transport/seal-dialer.ts';
import { attachSyncServer, dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { createToken } from '../../../../src/platform/auth/issuer.ts';
import { ClusterKey, generateKey } from '../../../../src/platform/auth/key.ts';
import { nodePrimitives } from '../../../../src/platform/auth/node-primitives.ts';
import type { Primitives } from '../../../../src/platform/auth/primitives.ts';
import { parseToken, type Token, type TokenClaims } from '../../../../src/platform/auth/token.ts';
import { type OpenTransport, Probe, transportContract } from '../../../support/network/transport.contract.ts';

const undo: (() => unknown)[] = [];
afterEach(async () => {
  vi.useRealTimers();
  for (const step of undo.splice(0).toReversed()) await step();
});

const KEY = new ClusterKey(new Uint8Array(32).fill(1));
const CLUSTER = new Uint8Array(16).fill(0xcc);
const nodeOf = (index: number): Uint8Array => new Uint8Array(16).fill(index);
const selfOf =
  (index: number, cluster: Uint8Array = CLUSTER) =>
  (): SealSelf => ({ node: nodeOf(index), cluster });
const tokenOf = (claims: Partial<TokenClaims> = {}, key = KEY): Token =>
  createToken(key, { mode: 'read', expiresMs: null, prefixes: ['cart:'], ...claims }, claims.id);

const asMember = (key = KEY): Credentials => ({ kind: 'member', key });
const asLeaf = (token = tokenOf()): Credentials => ({ kind: 'leaf', token });

const codeOf = (error: Error): string => (error as Error & { code: string }).code;

// ---------------------------------------------------------------- a wire that is driven by hand

type Side = 'dialer' | 'listener';
const other = (side: Side): Side => (side === 'dialer' ? 'listener' : 'dialer');

interface Sent {
  readonly from: Side;
  readonly bytes: Uint8Array;
}

/** What the wire makes of a message: what arrives in its place. */
type Tamper = (bytes: Uint8Array, from: Side, number: number) => readonly Uint8Array[];

/** Two connections; what is sent waits until `settle`. All that was ever sent is in `sent`. */
class Wire {
  readonly sent: Sent[] = [];
  readonly dialer: WireEnd;
  readonly listener: WireEnd;
  tamper: Tamper = (bytes) => [bytes];
  readonly #waiting: (() => void)[] = [];
  readonly #counts = { dialer: 0, listener: 0 };

  constructor() {
    this.dialer = new WireEnd(this, 'dialer');
    this.listener = new WireEnd(this, 'listener');
  }

  later(step: () => void): void {
    this.#waiting.push(step);
  }

  post(from: Side, bytes: Uint8Array): void {
    this.sent.push({ from, bytes });
    const arriving = this.tamper(bytes, from, this.#counts[from]++);
    for (const each of arriving) this.later(() => this[other(from)].deliver(each));
  }

  settle(): void {
    for (let step = this.#waiting.shift(); step !== undefined; step = this.#waiting.shift()) step();
  }
}

class WireEnd implements Connection {
  readonly remote = 'wire';
  readonly bufferedBytes = 0;
  readonly #wire: Wire;
  readonly #side: Side;
  #isClosed = false;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};

  constructor(wire: Wire, side: Side) {
    this.#wire = wire;
    this.#side = side;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  deliver(bytes: Uint8Array): void {
    if (!this.#isClosed) this.onMessage(bytes);
  }

  send(bytes: Uint8Array): void {
    if (!this.#isClosed) this.#wire.post(this.#side, bytes);
  }

  close(code: string, reason: string): void {
    if (this.#isClosed) return;
    this.end(code, reason);
    this.#wire.later(() => this.#wire[other(this.#side)].end(code, reason));
  }

  end(code: string, reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#wire.later(() => this.onClose(code, reason));
  }
}

/** One end of what should become a sealed connection. */
class End {
  connection: SealedConnection | undefined;
  refusal: string | undefined;
  readonly messages: string[] = [];
  readonly closes: string[] = [];

  readonly opened = (connection: SealedConnection): void => {
    expect([this.connection, this.refusal]).toEqual([undefined, undefined]);
    this.connection = connection;
    connection.onMessage = (bytes) => this.messages.push(Buffer.from(bytes).toString());
    connection.onClose = (code) => this.closes.push(code);
  };

  readonly refused = (error: Error): void => {
    expect([this.connection, this.refusal]).toEqual([undefined, undefined]);
    this.refusal = codeOf(error);
  };

  /** Resolves when it is on the wire, in a frame of its own. */
  async say(text: string): Promise<void> {
    this.connection?.send(Buffer.from(text));
    await Promise.resolve();
  }
}

interface Meeting {
  readonly wire: Wire;
  readonly dialer: End;
  readonly listener: End;
  readonly server: SealListener;
}

interface MeetingOptions extends Partial<SealListenerOptions> {
  /** The dialer's. Default: Node's. */
  readonly primitives?: Primitives;
  readonly credentials?: Credentials;
  readonly dialerSelf?: () => SealSelf;
  readonly tamper?: Tamper;
}

function meet({
  credentials = asMember(),
  dialerSelf = selfOf(1),
  primitives = nodePrimitives,
  tamper,
  ...options
}: MeetingOptions = {}): Meeting {
  const [wire, dialer, listener] = [new Wire(), new End(), new End()];
  if (tamper !== undefined) wire.tamper = tamper;
  const server = listenerOf({ opened: listener.opened, refused: listener.refused, ...options });
  server.accept(wire.listener);
  sealWith(wire.dialer, { primitives, credentials, self: dialerSelf }, dialer.opened, dialer.refused);
  wire.settle();
  return { wire, dialer, listener, server };
}

function listenerOf(options: Partial<SealListenerOptions>): SealListener {
  const defaults = { key: KEY, self: selfOf(2), isRevoked: () => false, nowMs: () => 1_000_000 };
  const server = new SealListener({ ...defaults, opened: () => {}, refused: () => {}, ...options });
  undo.push(() => server.close());
  return server;
}

/** Both ends of a meeting that came to nothing: nobody was let in, and nobody is left waiting. */
function expectNothing({ wire, listener, server }: Meeting): void {
  expect(listener.connection).toBeUndefined();
  expect(listener.refusal).toBeDefined();
  expect(server.halfOpenCount).toBe(0);
  expect([wire.dialer.isClosed, wire.listener.isClosed]).toEqual([true, true]);
}

const flip = (bytes: Uint8Array, bit: number): Uint8Array => {
  const changed = Uint8Array.from(bytes);
  changed[bit >> 3]! ^= 1 << (bit & 7);
  return changed;
};

// ---------------------------------------------------------------- the contract

const overSealedMemory =
  (primitives: Primitives, credentials: Credentials): OpenTransport =>
  async (accept) => {
    const network = memoryNetwork();
    const server = listenerOf({ opened: accept });
    const { url } = network.listen((connection) => server.accept(connection));
    const dial = dialWith(network.dial, { primitives, credentials, self: selfOf(1) });
    const messageBytesMax = SEALED_MESSAGE_BYTES_MAX;
    return { dial, url, deadUrl: 'memory://nobody', stall: () => {}, close: async () => {}, messageBytesMax };
  };

async function listenWs(accept: (connection: Connection) => void): Promise<{ url: string; sockets: Set<Socket> }> {
  const http = createServer();
  const sync = attachSyncServer(http, { accept });
  const sockets = new Set<Socket>();
  http.on('connection', (socket) => sockets.add(socket));
  await new Promise<void>((resolve) => http.listen(0, '127.0.0.1', resolve));
  undo.push(async () => {
    sync.close();
    http.closeAllConnections();
    await new Promise((resolve) => http.close(resolve));
  });
  return { url: `ws://127.0.0.1:${(http.address() as AddressInfo).port}/v1/sync`, sockets };
}

const overSealedWs: OpenTransport = async (accept) => {
  const server = listenerOf({ opened: accept });
  const { url, sockets } = await listenWs((connection) => server.accept(connection));
  return {
    dial: sealedDial(dialWebSocket, { credentials: asLeaf(), self: selfOf(1) }),
    url,
    deadUrl: url.replace('/v1/sync', '/elsewhere'),
    stall: () => {
      for (const socket of sockets) socket.pause();
    },
    close: async () => {},
    messageBytesMax: SEALED_MESSAGE_BYTES_MAX,
  };
};

transportContract('sealed memory', overSealedMemory(nodePrimitives, asMember()));
transportContract('sealed memory, from a web page', overSealedMemory(portablePrimitives, asLeaf()));
transportContract('sealed ws', overSealedWs);

// ---------------------------------------------------------------- who is who

describe('[seal] authentication', () => {
  test('identifies two members to each other by node id', () => {
    const { dialer, listener, server } = meet();
    expect(dialer.connection?.proven).toEqual({ kind: 'member', node: nodeOf(2) });
    expect(listener.connection?.proven).toEqual({ kind: 'member', node: nodeOf(1) });
    expect([server.halfOpenCount, server.openedCount, [...server.refusedCounts]]).toEqual([0, 1, []]);
  });

  test('identifies a leaf as a leaf, with the rights of its token', () => {
    const token = tokenOf({ mode: 'write', prefixes: ['a', 'b'], expiresMs: 2_000_000 });
    const { dialer, listener } = meet({ credentials: asLeaf(token) });
    expect(listener.connection?.proven).toEqual({ kind: 'leaf', node: nodeOf(1), claims: token.claims });
    expect(dialer.connection?.proven).toEqual({ kind: 'member', node: nodeOf(2) });
  });

  test('accepts a token with the longest possible claims', () => {
    const token = tokenOf({ prefixes: Array.from({ length: 100 }, (_, i) => `${100 + i}`.padEnd(39, 'x')) });
    expect(token.claimBytes.length).toBeGreaterThan(4_000);
    expect(meet({ credentials: asLeaf(token) }).listener.connection?.proven.kind).toBe('leaf');
  });

  test('works in a cluster that has no id yet, on either side', () => {
    const nowhere = new Uint8Array(0);
    expect(meet({ self: selfOf(2, nowhere) }).listener.connection).toBeDefined();
    expect(meet({ dialerSelf: selfOf(1, nowhere) }).listener.connection).toBeDefined();
  });

  test.each([
    ['WrongKey: the cluster is the same', 'WrongKey', asMember(generateKey()), CLUSTER, 'WrongKey'],
    [
      'ClusterMismatch: both the id and the key differ',
      'ClusterMismatch',
      asMember(generateKey()),
      nodeOf(9),
      'ClusterMismatch',
    ],
    ['WrongKey: this one has no cluster yet', 'WrongKey', asMember(generateKey()), new Uint8Array(0), 'WrongKey'],
    [
      'ClusterMismatch: a leaf with the id of another cluster',
      'ClusterMismatch',
      asLeaf(),
      nodeOf(9),
      'ClusterMismatch',
    ],
    ['WrongKey: a token of another cluster', 'WrongKey', asLeaf(tokenOf({}, generateKey())), CLUSTER, 'WrongKey'],
  ])('is refused with %s', (_, code, credentials, cluster, told) => {
    const meeting = meet({ credentials, dialerSelf: selfOf(1, cluster) });
    expectNothing(meeting);
    expect([meeting.dialer.refusal, meeting.listener.refusal]).toEqual([code, told]);
    expect([...meeting.server.refusedCounts]).toEqual([[told, 1]]);
  });

  test.each([
    ['TokenExpired', { expiresMs: 1_000_000 }, () => false],
    ['TokenRevoked', { id: 'ab'.repeat(8) }, (id: string) => id === 'ab'.repeat(8)],
  ] as const)(
    'gives the reason for a refusal only encrypted, to a peer that has proven the token: %s',
    (code, claims, isRevoked) => {
      const meeting = meet({ credentials: asLeaf(tokenOf(claims)), isRevoked });
      expectNothing(meeting);
      expect([meeting.dialer.refusal, meeting.listener.refusal]).toEqual([code, code]);
      for (const { bytes } of meeting.wire.sent) expect(Buffer.from(bytes).toString('latin1')).not.toContain(code);
    },
  );

  test('does not reveal to others whether a token id exists, was revoked or has expired', () => {
    const forged = (claims: Partial<TokenClaims>): Credentials => {
      const token = tokenOf(claims);
      const secret = generateKey().sealPsk;
      return asLeaf(Object.assign(Object.create(token) as Token, { sealPsk: () => secret }));
    };
    const stories = [{}, { id: 'ab'.repeat(8) }, { expiresMs: 1_000 }].map((claims) => {
      const isRevoked = vi.fn((id: string) => id === 'ab'.repeat(8));
      const meeting = meet({ credentials: forged(claims), isRevoked });
      expectNothing(meeting);
      // Not even looked at: what is looked at may take a time that tells.
      expect(isRevoked).not.toHaveBeenCalled();
      const heard = meeting.wire.sent.filter(({ from }) => from === 'listener').map(({ bytes }) => bytes.length);
      return { heard, codes: [meeting.dialer.refusal, meeting.listener.refusal] };
    });
    expect(stories).toEqual(stories.map(() => ({ heard: [54], codes: ['WrongKey', 'WrongKey'] })));
  });

  test('binds a secret to its role: a token never authenticates a member, whatever it claims', () => {
    const token = tokenOf({ mode: 'write', prefixes: [''] });
    const isLet = (kind: number, claims: Uint8Array, psk: Uint8Array): boolean => {
      const [wire, listener] = [new Wire(), new End()];
      listenerOf({ opened: listener.opened, refused: listener.refused }).accept(wire.listener);
      wire.dialer.onMessage = (challenge) => {
        const open = Buffer.from([
          ...Buffer.from('hsl'),
          1,
          2,
          2,
          2,
          kind,
          claims.length >> 8,
          claims.length & 255,
          ...claims,
        ]);
        const initiator = new Initiator(nodePrimitives, psk, Buffer.concat([challenge, open]));
        wire.dialer.send(Buffer.concat([open, initiator.write(nodeOf(1))]));
        wire.dialer.onMessage = (answer) => {
          const read = initiator.read(answer.subarray(4));
          if (read !== undefined) wire.dialer.send(read.keys.sealer.seal([]));
        };
      };
      wire.settle();
      return listener.connection !== undefined;
    };
    const none = new Uint8Array(0);
    const secret = token.sealPsk(nodePrimitives);
    expect(isLet(0, none, KEY.sealPsk)).toBe(true);
    expect(isLet(1, token.claimBytes, secret)).toBe(true);
    expect(isLet(0, none, secret)).toBe(false);
    expect(isLet(0, token.claimBytes, secret)).toBe(false);
    expect(isLet(0, token.claimBytes, KEY.sealPsk)).toBe(false);
    expect(isLet(1, none, secret)).toBe(false);
    expect(isLet(1, none, KEY.sealPsk)).toBe(false);
    expect(isLet(1, token.claimBytes, KEY.sealPsk)).toBe(false);
    expect(isLet(2, token.claimBytes, secret)).toBe(false);
    // More than it was given.
    expect(isLet(1, tokenOf({ ...token.claims, prefixes: ['', 'more'] }).claimBytes, secret)).toBe(false);
  });

  test('is mutual: a listener without the key cannot pose as a member', () => {
    for (const [credentials, psk] of [
      [asMember(), generateKey().sealPsk],
      [asMember(), tokenOf().sealPsk(nodePrimitives)],
      [asLeaf(tokenOf()), tokenOf({ id: '11'.repeat(8) }).sealPsk(nodePrimitives)],
    ] as const) {
      const [wire, dialer] = [new Wire(), new End()];
      sealAsDialer(wire.dialer, { credentials, self: selfOf(1) }, dialer.opened, dialer.refused);
      const honest = new Wire();
      listenerOf({}).accept(honest.listener);
      // The challenge is of a true member: anybody can ask for one.
      const challenge = honest.sent[0]!.bytes;
      wire.listener.onMessage = (proof) => {
        const responder = new Responder(nodePrimitives, psk, Buffer.concat([challenge, proof.subarray(0, -64)]));
        responder.read(proof.subarray(-64));
        const answer = responder.write(new Uint8Array(17))!;
        wire.listener.send(Buffer.concat([Buffer.from('hsl\x02'), answer.message]));
      };
      wire.listener.send(challenge);
      wire.settle();
      expect([dialer.connection, dialer.refusal]).toEqual([undefined, 'WrongKey']);
    }
  });
});

describe('[seal] a leaf in a web page', () => {
  const primitives = portablePrimitives;

  test('is authenticated by its token, and exchanges messages with a member', async () => {
    const token = tokenOf({ mode: 'write', prefixes: ['é', '漢'], expiresMs: 2_000_000 });
    const read = parseToken(token.text());
    const { wire, dialer, listener } = meet({ primitives, credentials: asLeaf(read) });
    expect(listener.connection?.proven).toEqual({ kind: 'leaf', node: nodeOf(1), claims: token.claims });
    expect(dialer.connection?.proven).toEqual({ kind: 'member', node: nodeOf(2) });
    for (const text of ['', 'a', '✓'.repeat(20_000)]) for (const end of [dialer, listener]) await end.say(text);
    wire.settle();
    expect([dialer.messages, listener.messages].map((texts) => texts.map(({ length }) => length))).toEqual([
      [0, 1, 20_000],
      [0, 1, 20_000],
    ]);
    listener.connection?.close('Renamed', 'because');
    wire.settle();
    expect([dialer.closes, listener.closes]).toEqual([['Renamed'], ['Renamed']]);
  });

  test.each([
    ['a token of another cluster', 'WrongKey', tokenOf({}, generateKey()), CLUSTER],
    ['the id of another cluster', 'ClusterMismatch', tokenOf(), nodeOf(9)],
    ['a token that has expired', 'TokenExpired', tokenOf({ expiresMs: 1_000_000 }), CLUSTER],
    ['a token that was revoked', 'TokenRevoked', tokenOf({ id: 'ab'.repeat(8) }), CLUSTER],
  ])('is refused with %s', (_, code, token, cluster) => {
    const isRevoked = (id: string): boolean => id === 'ab'.repeat(8);
    const meeting = meet({ primitives, credentials: asLeaf(token), dialerSelf: selfOf(1, cluster), isRevoked });
    expectNothing(meeting);
    expect([meeting.dialer.refusal, meeting.listener.refusal]).toEqual([code, code]);
  });

  test('detects tampering during and after the handshake', async () => {
    for (const changed of [0, 1, 2]) {
      const tamper: Tamper = (bytes, from, number) => [
        from === 'listener' && number === changed ? flip(bytes, 300) : bytes,
      ];
      const { wire, dialer, listener } = meet({ primitives, credentials: asLeaf(), tamper });
      await listener.say('a text that is long enough to be changed there');
      wire.settle();
      expect([dialer.messages, wire.dialer.isClosed]).toEqual([[], true]);
    }
  });
});

// ---------------------------------------------------------------- with and without a key

describe('[seal] a node without a key', () => {
  const HELLO = Uint8Array.of(0x9f, 1, 0, 1, 1);

  test('that dials a node with a key is refused, and both sides learn why', () => {
    const [wire, listener, closes] = [new Wire(), new End(), [] as string[]];
    listenerOf({ opened: listener.opened, refused: listener.refused }).accept(wire.listener);
    const plain = unsealed(wire.dialer);
    plain.onMessage = () => expect.fail('the challenge was handed on');
    plain.onClose = (code) => closes.push(code);
    plain.send(HELLO);
    wire.settle();
    expect([closes, listener.refusal]).toEqual([['KeyRequired'], 'KeyUnexpected']);
  });

  test('that is dialled by a node with a key learns that it needs one', () => {
    const [wire, dialer, closes] = [new Wire(), new End(), [] as string[]];
    sealAsDialer(wire.dialer, { credentials: asMember(), self: selfOf(1) }, dialer.opened, dialer.refused);
    const plain = unsealed(wire.listener);
    plain.onClose = (code) => closes.push(code);
    plain.send(HELLO);
    wire.settle();
    expect([closes, dialer.refusal]).toEqual([['KeyRequired'], 'KeyUnexpected']);
  });

  test('talks unencrypted to another node without a key', () => {
    const [wire, heard, closes] = [new Wire(), [] as number[], [] as string[]];
    const [here, there] = [unsealed(wire.dialer), unsealed(wire.listener)];
    there.onMessage = (bytes) => heard.push(bytes.length);
    there.onClose = (code) => closes.push(code);
    here.send(HELLO);
    // Only the first message can be a challenge.
    here.send(Buffer.from('hsl\x00 in the middle'));
    here.close('Bye', 'enough');
    wire.settle();
    expect([heard, closes, there.bufferedBytes]).toEqual([[5, 18], ['Bye'], 0]);
  });

  test.each(['over ws, from here', 'over ws, from there'])('%s: neither side hangs', async (direction) => {
    const isKeyHere = direction.endsWith('there');
    const ended: string[] = [];
    let done = (): void => {};
    const both = new Promise<void>((resolve) => (done = resolve));
    const note = (code: string): void => {
      ended.push(code);
      if (ended.length === 2) done();
    };
    const refused = (error: Error): void => note(codeOf(error));
    const server = listenerOf({ refused });
    const plain = (connection: Connection): void => {
      const probe = new Probe(unsealed(connection));
      probe.send(HELLO);
      void probe.closed().then(({ closes }) => note(closes[0]!.code));
    };
    const { url } = await listenWs((connection) => (isKeyHere ? plain(connection) : server.accept(connection)));
    if (isKeyHere) {
      const dial = sealedDial(dialWebSocket, { credentials: asMember(), self: selfOf(1) });
      dial(url, () => expect.fail('opened'), refused);
    } else {
      dialWebSocket(url, plain, refused);
    }
    await both;
    expect(ended.toSorted()).toEqual(['KeyRequired', 'KeyUnexpected']);
  });
});

// ---------------------------------------------------------------- on the wire

describe('[seal] on the wire', () => {
  test.each([
    ['any bit', 'a member', asMember(), 1],
    // Coprime to 8: every byte, and every place in one.
    ['a bit of any byte', 'a leaf', asLeaf(), 7],
  ])('with %s changed in the handshake of %s, the listener refuses the connection', (_, __, credentials, step) => {
    const lengths = meet({ credentials }).wire.sent.map(({ bytes }) => bytes.length);
    expect(lengths).toHaveLength(4);
    for (const [place, length] of lengths.entries()) {
      for (let bit = 0; bit < length * 8; bit += step) {
        const [side, number] =
          place % 2 === 0 ? (['listener', place / 2] as const) : (['dialer', (place - 1) / 2] as const);
        const tamper: Tamper = (bytes, from, count) => [from === side && count === number ? flip(bytes, bit) : bytes];
        const meeting = meet({ credentials, tamper });
        expectNothing(meeting);
        // Of the four messages the last is one that the dialer does not wait for.
        if (place < 3) expect(meeting.dialer.connection).toBeUndefined();
        else expect(meeting.dialer.closes).toEqual(['Lost']);
      }
    }
  });

  test('a truncated, extended, duplicated or dropped handshake message fails the handshake', () => {
    for (let place = 0; place < 4; place++) {
      const [side, number] = [place % 2 === 0 ? 'listener' : 'dialer', place >> 1];
      const changes: ((bytes: Uint8Array) => Uint8Array[])[] = [
        (bytes) => [bytes.subarray(0, -1)],
        (bytes) => [bytes.subarray(1)],
        () => [new Uint8Array(0)],
        (bytes) => [Buffer.concat([bytes, Uint8Array.of(0)])],
        (bytes) => [Buffer.concat([bytes, new Uint8Array(MESSAGE_BYTES_MAX - bytes.length)])],
        () => [Buffer.from('hsl')],
      ];
      for (const change of changes) {
        expectNothing(meet({ tamper: (bytes, from, n) => (from === side && n === number ? change(bytes) : [bytes]) }));
      }
    }
    // The confirmation doubled: who was proven is in, and the second is no frame that comes next.
    const doubled = meet({ tamper: (bytes, from, n) => (from === 'dialer' && n === 1 ? [bytes, bytes] : [bytes]) });
    expect([doubled.listener.messages, doubled.listener.closes]).toEqual([[], ['SealBroken']]);
  });

  test('a tampered version negotiation fails the handshake', () => {
    for (const [side, at] of [
      ['listener', 4],
      ['listener', 5],
      ['dialer', 4],
      ['dialer', 5],
      ['dialer', 6],
    ] as const) {
      for (const version of [0, side === 'listener' && at === 4 ? 2 : 1, 3, 255]) {
        const tamper: Tamper = (bytes, from, number) => {
          if (from !== side || number !== 0) return [bytes];
          const changed = Uint8Array.from(bytes);
          changed[at] = version;
          return [changed];
        };
        const meeting = meet({ tamper });
        expectNothing(meeting);
        expect(meeting.dialer.connection).toBeUndefined();
      }
    }
  });

  test('version ranges that do not overlap are reported as a version mismatch', () => {
    const tamper: Tamper = (bytes, _, number) => {
      if (number !== 0) return [bytes];
      // As a build says it that speaks 7 to 9, whose handshake may look different otherwise.
      return [Buffer.concat([bytes.subarray(0, 4), Uint8Array.of(7, 9), new Uint8Array(90)])];
    };
    const meeting = meet({ tamper });
    expect([meeting.dialer.refusal, meeting.listener.refusal]).toEqual(['VersionMismatch', 'VersionMismatch']);
  });

  test('a session that is replayed to the same listener is not authenticated', async () => {
    const first = meet();
    await first.dialer.say('buy one');
    first.wire.settle();
    expect(first.listener.messages).toEqual(['buy one']);
    const [wire, listener] = [new Wire(), new End()];
    const server = listenerOf({ opened: listener.opened, refused: listener.refused });
    server.accept(wire.listener);
    for (const { from, bytes } of first.wire.sent) if (from === 'dialer') wire.dialer.send(bytes);
    wire.settle();
    expect([listener.connection, listener.refusal]).toEqual([undefined, 'WrongKey']);
    expect(wire.sent.filter(({ from }) => from === 'listener')).toHaveLength(1);
  });

  test('a replayed listener is not authenticated by another dialer, and its frames are rejected', async () => {
    const first = meet();
    await first.listener.say('the secret');
    first.wire.settle();
    const [wire, dialer] = [new Wire(), new End()];
    sealAsDialer(wire.dialer, { credentials: asMember(), self: selfOf(1) }, dialer.opened, dialer.refused);
    for (const { from, bytes } of first.wire.sent) if (from === 'listener') wire.listener.send(bytes);
    wire.settle();
    expect([dialer.connection, dialer.refusal]).toEqual([undefined, 'WrongKey']);
  });

  test('frames of one connection are rejected on another between the same nodes', async () => {
    const [first, second] = [meet(), meet()];
    await first.dialer.say('a');
    second.wire.dialer.send(first.wire.sent.at(-1)!.bytes);
    second.wire.settle();
    expect([second.listener.messages, second.listener.closes]).toEqual([[], ['SealBroken']]);
    expect(second.dialer.closes).toEqual(['SealBroken']);
  });

  test('frames that are reflected to their sender are rejected', async () => {
    const echo = new Wire();
    const [end, listener] = [new End(), new End()];
    // The dialer gets its own proof as an answer, with and without the head of one.
    for (const head of ['hsl\x01', 'hsl\x02']) {
      const tamper: Tamper = (bytes, from, number) =>
        from === 'listener' && number === 1 ? [Buffer.concat([Buffer.from(head), lastProof.subarray(-65)])] : [bytes];
      let lastProof: Uint8Array = new Uint8Array(0);
      const meeting = meet({
        tamper: (bytes, from, number) => {
          if (from === 'dialer' && number === 0) lastProof = bytes;
          return tamper(bytes, from, number);
        },
      });
      expectNothing(meeting);
      expect(meeting.dialer.connection).toBeUndefined();
    }
    // The listener gets its own challenge as a proof.
    listenerOf({ opened: listener.opened, refused: listener.refused }).accept(echo.listener);
    echo.dialer.onMessage = (bytes) => echo.dialer.send(bytes);
    echo.settle();
    expect(listener.refusal).toBe('Malformed');
    // A dialer is led to another dialer: nobody begins, or both get a proof where an answer should be.
    const two = new Wire();
    sealAsDialer(two.dialer, { credentials: asMember(), self: selfOf(1) }, end.opened, end.refused);
    const another = new End();
    sealAsDialer(two.listener, { credentials: asMember(), self: selfOf(2) }, another.opened, another.refused);
    const honest = new Wire();
    listenerOf({}).accept(honest.listener);
    two.dialer.deliver(honest.sent[0]!.bytes);
    two.listener.deliver(honest.sent[0]!.bytes);
    two.settle();
    expect([end.refusal, another.refusal]).toEqual(['Malformed', 'Malformed']);
    // A frame comes back.
    const meeting = meet();
    await meeting.dialer.say('a');
    meeting.wire.settle();
    meeting.wire.listener.send(meeting.wire.sent.at(-1)!.bytes);
    meeting.wire.settle();
    expect([meeting.dialer.messages, meeting.dialer.closes]).toEqual([[], ['SealBroken']]);
  });

  test('under any tampering, a prefix of the sent messages arrives, and then the connection closes', async () => {
    const harm = fc.oneof(
      fc.record({ type: fc.constant('flip' as const), bit: fc.nat() }),
      fc.record({ type: fc.constantFrom('drop' as const, 'double' as const, 'cut' as const, 'longer' as const) }),
      fc.record({ type: fc.constant('swap' as const) }),
      fc.record({ type: fc.constant('garbage' as const), bytes: fc.uint8Array({ maxLength: 100 }) }),
      fc.record({ type: fc.constant('replay' as const), back: fc.nat() }),
    );
    await fc.assert(
      fc.asyncProperty(
        fc.array(fc.string(), { minLength: 2, maxLength: 8 }),
        fc.nat(),
        harm,
        async (texts, index, harmed) => {
          const { wire, dialer, listener } = meet();
          for (const text of texts) await dialer.say(text);
          const frames = wire.sent.slice(-texts.length).map(({ bytes }) => bytes);
          // The wire has not delivered them yet: what it delivers is made here.
          const arriving: Uint8Array[] = [...frames];
          const at = index % (harmed.type === 'swap' ? texts.length - 1 : texts.length);
          const frame = frames[at]!;
          switch (harmed.type) {
            case 'flip':
              arriving[at] = flip(frame, harmed.bit % (frame.length * 8));
              break;
            case 'drop':
              // A frame that is missing shows with the next one.
              arriving.splice(at, 1, ...(at === texts.length - 1 ? [new Uint8Array(0)] : []));
              break;
            case 'double':
              arriving.splice(at, 0, frame);
              break;
            case 'cut':
              arriving[at] = frame.subarray(0, -1);
              break;
            case 'longer':
              arriving[at] = Buffer.concat([frame, Uint8Array.of(0)]);
              break;
            case 'swap':
              arriving.splice(at, 2, frames[at + 1]!, frame);
              break;
            case 'garbage':
              arriving.splice(at, 0, harmed.bytes);
              break;
            case 'replay':
              arriving.splice(at + 1, 0, frames[harmed.back % (at + 1)]!);
              break;
          }
          for (const bytes of arriving) wire.listener.deliver(bytes);
          expect(texts.slice(0, listener.messages.length)).toEqual(listener.messages);
          expect(listener.messages.length).toBeLessThanOrEqual(at + 1);
          expect(wire.listener.isClosed).toBe(true);
          wire.settle();
          expect(listener.closes).toEqual(['SealBroken']);
        },
      ),
    );
  });

  test('no plaintext is visible, and equal messages have different ciphertexts', async () => {
    const word = 'a word that nobody should see';
    const frames: string[] = [];
    for (const { wire, dialer, listener } of [meet(), meet()]) {
      for (const end of [dialer, dialer, listener]) await end.say(word);
      for (const { bytes } of wire.sent.slice(-3)) frames.push(Buffer.from(bytes).toString('latin1'));
    }
    expect(frames.filter((frame) => frame.includes(word.slice(0, 6)))).toEqual([]);
    expect(new Set(frames).size).toBe(6);
    expect(frames.map(({ length }) => length)).toEqual(frames.map(() => word.length + 17));
    const { wire } = meet({ self: selfOf(0x41), dialerSelf: selfOf(0x42) });
    const handshake = wire.sent.map(({ bytes }) => Buffer.from(bytes).toString('latin1')).join('|');
    for (const secret of ['A'.repeat(8), 'B'.repeat(8), '\xcc'.repeat(8)]) expect(handshake).not.toContain(secret);
    expect(handshake).not.toContain(Buffer.from(KEY.discoveryTag).toString('latin1'));
  });

  test('a close reason is trusted only if encrypted; any other close counts as a lost connection', async () => {
    const honest = meet();
    honest.dialer.connection?.close('Renamed', 'because');
    honest.wire.settle();
    expect([honest.listener.closes, honest.dialer.closes]).toEqual([['Renamed'], ['Renamed']]);
    const forged = meet();
    forged.wire.listener.end('Renamed', 'because');
    forged.wire.settle();
    expect(forged.listener.closes).toEqual(['Lost']);
    const slow = meet();
    slow.wire.listener.end('TooSlow', 'found by the transport');
    slow.wire.settle();
    expect(slow.listener.closes).toEqual(['TooSlow']);
    // The last frame of another number, or one that was no last frame, is no end.
    const cut = meet();
    cut.wire.tamper = (bytes, _, number) => (number === 2 ? [] : [bytes]);
    await cut.dialer.say('left out');
    cut.dialer.connection?.close('Renamed', 'because');
    cut.wire.settle();
    expect([cut.listener.messages, cut.listener.closes]).toEqual([[], ['SealBroken']]);
  });

  test('messages of one turn share frames, in order and at any size, and a close follows them', () => {
    const sizes = [0, 1, 127, 128, 16_383, 16_384, 40_000, SEALED_MESSAGE_BYTES_MAX, 3, 0, 60_000, 60_000, 5];
    const { wire, dialer, listener } = meet();
    const begin = wire.sent.length;
    for (const [i, size] of sizes.entries()) dialer.connection?.send(new Uint8Array(size).fill(97 + i));
    expect(dialer.connection?.bufferedBytes).toBeGreaterThan(5);
    dialer.connection?.close('Bye', 'enough');
    expect(dialer.connection?.bufferedBytes).toBe(0);
    wire.settle();
    const expected = sizes.map((size, i) => String.fromCharCode(97 + i).repeat(size));
    expect(listener.messages.map((text) => text.length)).toEqual(sizes);
    expect(listener.messages.every((text, i) => text === expected[i])).toBe(true);
    expect(listener.closes).toEqual(['Bye']);
    const frames = wire.sent.slice(begin);
    expect(frames.length).toBeLessThan(sizes.length);
    for (const { bytes } of frames) expect(bytes.length).toBeLessThanOrEqual(MESSAGE_BYTES_MAX);
  });

  test('a side that closes in the middle of a frame receives no more of its messages', () => {
    const { wire, dialer, listener } = meet();
    const heard: string[] = [];
    listener.connection!.onMessage = (bytes) => {
      heard.push(Buffer.from(bytes).toString());
      listener.connection!.close('Bye', 'enough');
    };
    for (const text of ['a', 'b']) dialer.connection?.send(Buffer.from(text));
    queueMicrotask(() => wire.settle());
    return Promise.resolve().then(() => expect([heard, listener.closes]).toEqual([['a'], ['Bye']]));
  });

  test('correctly encrypted garbage closes the link, and harms nothing else', () => {
    fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 20 }), (content) => {
        const [wire, listener] = [new Wire(), new End()];
        listenerOf({ opened: listener.opened, refused: listener.refused }).accept(wire.listener);
        wire.dialer.onMessage = (challenge) => {
          const open = Buffer.from('hsl\x01\x01\x01\x01\x00\x00\x00');
          const initiator = new Initiator(nodePrimitives, KEY.sealPsk, Buffer.concat([challenge, open]));
          wire.dialer.send(Buffer.concat([open, initiator.write(nodeOf(1))]));
          wire.dialer.onMessage = (answer) => {
            const { sealer } = initiator.read(answer.subarray(4))!.keys;
            wire.dialer.onMessage = () => {};
            wire.dialer.send(sealer.seal([]));
            wire.dialer.send(sealer.seal([content]));
          };
        };
        wire.settle();
        const heardBytes = listener.messages.reduce((sum, text) => sum + text.length, 0);
        expect(heardBytes).toBeLessThan(content.length);
        expect([[], ['BadMessage']]).toContainEqual(listener.closes);
      }),
    );
  });

  test('a close reason of any length and characters is delivered, truncated to fit', () => {
    for (const reason of ['', '✓'.repeat(2_000), 'a\nb: c', '\ud800']) {
      const { wire, dialer, listener } = meet();
      const reasons: string[] = [];
      listener.connection!.onClose = (_, told) => reasons.push(told);
      dialer.connection?.close('Bye', reason);
      wire.settle();
      expect(reasons).toEqual([Buffer.from(reason.slice(0, 500)).toString()]);
    }
  });
});

// ---------------------------------------------------------------- strangers

describe('[seal] an unauthenticated peer', () => {
  test('that sends nothing is disconnected after a timeout', () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const [wire, listener] = [new Wire(), new End()];
    const server = listenerOf({ opened: listener.opened, refused: listener.refused, handshakeTimeoutMs: 3_000 });
    server.accept(wire.listener);
    vi.advanceTimersByTime(2_999);
    expect([listener.refusal, server.halfOpenCount]).toEqual([undefined, 1]);
    vi.advanceTimersByTime(1);
    expect([listener.refusal, server.halfOpenCount, wire.listener.isClosed]).toEqual(['HandshakeTimeout', 0, true]);
    expect(vi.getTimerCount()).toBe(0);
    const dialer = new End();
    sealAsDialer(new Wire().dialer, { credentials: asMember(), self: selfOf(1) }, dialer.opened, dialer.refused);
    vi.advanceTimersByTime(20_000);
    expect(dialer.refusal).toBe('HandshakeTimeout');
    meet();
    expect(vi.getTimerCount()).toBe(0);
  });

  test('that sends anything but a proof is refused and counted, and gets no information', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), fc.boolean(), (bytes, isHeaded) => {
        const [wire, listener] = [new Wire(), new End()];
        const server = listenerOf({ opened: listener.opened, refused: listener.refused });
        server.accept(wire.listener);
        wire.dialer.send(isHeaded ? Buffer.concat([Buffer.from('hsl\x01\x01\x01\x01'), bytes]) : bytes);
        wire.settle();
        expect(listener.connection).toBeUndefined();
        expect(['Malformed', 'KeyUnexpected', 'WrongKey', 'VersionMismatch']).toContain(listener.refusal);
        expect(wire.sent.filter(({ from }) => from === 'listener')).toHaveLength(1);
        expect(server.halfOpenCount).toBe(0);
      }),
    );
  });

  test('that listens and sends arbitrary data is refused by the dialer', () => {
    const { wire } = meet();
    const challenge = wire.sent[0]!.bytes;
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 120 }), fc.boolean(), (bytes, isLate) => {
        const [wire2, dialer] = [new Wire(), new End()];
        sealAsDialer(wire2.dialer, { credentials: asMember(), self: selfOf(1) }, dialer.opened, dialer.refused);
        if (isLate) wire2.listener.send(challenge);
        wire2.settle();
        wire2.listener.send(isLate ? Buffer.concat([Buffer.from('hsl\x02'), bytes.subarray(0, 65)]) : bytes);
        wire2.settle();
        expect(dialer.connection).toBeUndefined();
        expect(dialer.refusal).toBeDefined();
      }),
    );
  });

  test('is evicted first at the limit, and peers with the key can still connect', () => {
    const refusals: string[] = [];
    const ends = new Set<End>();
    const server = listenerOf({
      halfOpenMax: 8,
      opened: (connection) => {
        const end = new End();
        end.opened(connection);
        ends.add(end);
      },
      refused: (error) => refusals.push(codeOf(error)),
    });
    const strangers: Wire[] = [];
    const flood = (count: number): void => {
      for (let i = 0; i < count; i++) {
        const wire = new Wire();
        strangers.push(wire);
        server.accept(wire.listener);
        expect(server.halfOpenCount).toBeLessThanOrEqual(8);
      }
    };
    for (let round = 0; round < 20; round++) {
      flood(5);
      const [wire, dialer] = [new Wire(), new End()];
      server.accept(wire.listener);
      sealAsDialer(wire.dialer, { credentials: asMember(), self: selfOf(1) }, dialer.opened, dialer.refused);
      // Fewer than the limit arrive while the honest one makes its two trips.
      flood(5);
      wire.settle();
      expect(dialer.connection).toBeDefined();
    }
    expect(ends.size).toBe(20);
    expect(refusals).toEqual(refusals.map(() => 'Refused'));
    expect(server.halfOpenCount + refusals.length).toBe(strangers.length);
    expect(strangers.filter(({ listener }) => !listener.isClosed)).toHaveLength(server.halfOpenCount);
    server.close();
    expect(server.halfOpenCount).toBe(0);
  });

  test('over ws: floods of connections and garbage harm neither an encrypted link nor new ones', async () => {
    const probes: Probe[] = [];
    let accepted = (): void => {};
    const server = listenerOf({
      halfOpenMax: 16,
      opened: (connection) => {
        probes.push(new Probe(connection));
        accepted();
      },
    });
    const { url } = await listenWs((connection) => server.accept(connection));
    const dial = sealedDial(dialWebSocket, { credentials: asMember(), self: selfOf(1) });
    const connect = async (): Promise<{ here: Probe; there: Probe }> => {
      const isAccepted = new Promise<void>((resolve) => (accepted = resolve));
      const here = await new Promise<Probe>((resolve, reject) => dial(url, (each) => resolve(new Probe(each)), reject));
      await isAccepted;
      return { here, there: probes.at(-1)! };
    };
    const stranger = (first: Uint8Array | undefined): Promise<Probe> =>
      new Promise((resolve, reject) => {
        const isOpen = (connection: Connection): void => {
          if (first !== undefined) connection.send(first);
          resolve(new Probe(connection));
        };
        dialWebSocket(url, isOpen, reject);
      });
    const { here, there } = await connect();
    const silent = await Promise.all(Array.from({ length: 100 }, () => stranger(undefined)));
    const noisy = await Promise.all(
      Array.from({ length: 50 }, (_, i) => stranger(new Uint8Array(i % 2 === 0 ? 60_000 : i).fill(i))),
    );
    here.send('still there');
    expect((await there.received(1)).texts).toEqual(['still there']);
    const second = await connect();
    second.here.send('new here');
    expect((await second.there.received(1)).texts).toEqual(['new here']);
    for (const probe of noisy) await probe.closed();
    expect(server.halfOpenCount).toBeLessThanOrEqual(16);
    // The two that were let in took a place each for a moment.
    expect(silent.filter(({ closes }) => closes.length === 0).length).toBeLessThanOrEqual(16);
    const refused = [...server.refusedCounts.values()].reduce((sum, count) => sum + count, 0);
    expect(refused + server.halfOpenCount).toBe(150);
    expect(server.openedCount).toBe(2);
  });

  test('that injects garbage into an encrypted link over ws ends only that link', async () => {
    const opened: Probe[] = [];
    let raw: Connection | undefined;
    let accepted = (): void => {};
    const both = new Promise<void>((resolve) => (accepted = resolve));
    const server = listenerOf({
      opened: (connection) => {
        opened.push(new Probe(connection));
        if (opened.length === 2) accepted();
      },
    });
    const { url } = await listenWs((connection) => server.accept(connection));
    const dialSealed = (seen: (connection: Connection) => void): Promise<Probe> =>
      new Promise((resolve, reject) => {
        const options = { credentials: asMember(), self: selfOf(1) };
        const isOpen = (connection: Connection): void => {
          seen(connection);
          sealAsDialer(connection, options, (sealed) => resolve(new Probe(sealed)), reject);
        };
        dialWebSocket(url, isOpen, reject);
      });
    const first = await dialSealed((connection) => (raw = connection));
    const second = await dialSealed(() => {});
    await both;
    raw!.send(new Uint8Array(100));
    await first.closed();
    expect(first.closes[0]?.code).toBe('SealBroken');
    second.send('unharmed');
    expect((await opened[1]!.received(1)).texts).toEqual(['unharmed']);
    expect(opened.map(({ closes }) => closes.map(({ code }) => code))).toEqual([['SealBroken'], []]);
  });
});

describe('[seal] dialling', () => {
  test('a cancelled handshake makes no more callbacks, and its connection is closed', () => {
    for (const steps of [0, 1]) {
      const [wire, dialer, listener] = [new Wire(), new End(), new End()];
      const server = listenerOf({ opened: listener.opened, refused: listener.refused });
      if (steps === 1) server.accept(wire.listener);
      const dial = sealAsDialer(
        wire.dialer,
        { credentials: asMember(), self: selfOf(1) },
        dialer.opened,
        dialer.refused,
      );
      dial.cancel();
      dial.cancel();
      wire.settle();
      expect([dialer.connection, dialer.refusal, wire.dialer.isClosed]).toEqual([undefined, undefined, true]);
    }
  });

  test('cancelling after it is open changes nothing', () => {
    const [wire, dialer] = [new Wire(), new End()];
    listenerOf({}).accept(wire.listener);
    const dial = sealAsDialer(wire.dialer, { credentials: asMember(), self: selfOf(1) }, dialer.opened, dialer.refused);
    wire.settle();
    dial.cancel();
    expect(wire.dialer.isClosed).toBe(false);
  });
});
