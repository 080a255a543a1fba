/**
 * A scripted peer of one replica, as a member or as a leaf with a token for all keys. It sends whatever the test wants,
 * including invalid messages, and acknowledges nothing by itself.
 */
import { type LinkId, type Role, unhex } from '../../../src/core/protocol/terms.ts';
import type { Grant } from '../../../src/core/cluster/grants.ts';
import { decodeMessage, encodeMessage } from '../../../src/core/protocol/codec.ts';
import type { Message } from '../../../src/core/protocol/messages.ts';
import type { WireNode, World } from './wire.ts';

const NONE = new Uint8Array(0);
const HASH = new Uint8Array(8);
const GRANT: Grant = { id: '0123456789abcdef', mode: 'write', prefixes: [''], expiresMs: null };

export class ScriptedPeer {
  readonly link: LinkId;
  readonly node: string;
  /** How many messages of each type the replica has sent. */
  readonly heard = new Map<Message['type'], number>();
  onMessage: (message: Message) => void = () => {};
  readonly #role: Role;
  readonly #replica: WireNode;
  readonly #world: World;
  #said = 0;
  /** Whether the replica has asked for this peer's clock. */
  #isAsked = false;

  /** `number` determines its node id, so that several peers can coexist. */
  constructor(world: World, replica: WireNode, role: Role = 'leaf', number = 1) {
    this.link = world.newLink();
    this.node = number.toString(16).padStart(32, 'e');
    this.#role = role;
    this.#replica = replica;
    this.#world = world;
    replica.strangers.set(this.link, (bytes) => {
      const message = decodeMessage(bytes);
      if (message === null) return;
      this.heard.set(message.type, this.count(message.type) + 1);
      if (message.type === 'ask') this.#isAsked = message.clock !== null || message.floors !== null;
      this.onMessage(message);
    });
    const proven = { node: this.node, role, ...(role === 'leaf' && { grant: GRANT }) };
    replica.replica.connect(this.link, world.now(), false, proven);
  }

  count(type: Message['type']): number {
    return this.heard.get(type) ?? 0;
  }

  hello(): this {
    this.say({
      type: 'hello',
      versionMin: 1,
      versionMax: 1,
      cluster: unhex(this.#replica.replica.cluster ?? ''),
      node: unhex(this.node),
      name: 'scripted',
      role: this.#role,
      actor: NONE,
      nonce: HASH,
      interests: null,
      wallMs: this.#world.now().wallMs,
      clockHash: HASH,
      floorsHash: HASH,
      isLone: false,
    });
    return this;
  }

  /** Sends its hello and its clock (default: empty). Both sides may then send data. */
  ready(clock: Uint8Array = NONE): this {
    this.hello();
    this.say({ type: 'ask', clock: NONE, floors: NONE });
    if (this.#isAsked) this.say({ type: 'entries', clockBuckets: NONE, clock, floorsBuckets: NONE, floors: NONE });
    return this;
  }

  say(message: Message): void {
    this.saySoon(message);
    this.#world.settle();
  }

  /** Queues a message, which takes effect with the next `say` or when the world advances. */
  saySoon(message: Message): void {
    const isNumbered = message.type !== 'part' && message.type !== 'part-ack' && message.type !== 'beat';
    this.#replica.replica.receive(this.link, encodeMessage(message, isNumbered ? ++this.#said : 0), this.#world.now());
  }

  /** Keeps the link alive. */
  beat(): void {
    this.saySoon({ type: 'beat', wallMs: this.#world.now().wallMs, sent: this.#said, suspects: NONE });
  }

  /** Sends the bytes as one message, in parts of `partBytes`. */
  sayInParts(whole: Uint8Array, partBytes = 65_000): void {
    for (let at = 0; at < whole.length; at += partBytes)
      this.say({ type: 'part', bytes: whole.subarray(at, at + partBytes), isLast: at + partBytes >= whole.length });
  }

  /** Sends an encoded message in parts. */
  sayLarge(message: Message): void {
    this.sayInParts(encodeMessage(message, ++this.#said));
  }
}
