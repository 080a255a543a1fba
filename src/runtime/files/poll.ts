/**
 * Asks every member what it knows about some file contents in a named space. Any member may have a guest copy with events
 * that no holder has yet, such as the commit of an upload, so the holders' own records do not show that contents are unused.
 *
 * The question is the header of a tunnel, and the answer its only message. A member that is down, or of a release without
 * this poll, does not answer, and nothing is freed.
 */
import { decodeUtf8, encodeUtf8 } from '../../../crdts/encoding/bytes.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { isSpaceName } from '../../core/cluster/space-name.ts';
import type { Channel } from '../../core/spaces/contract.ts';
import { idle } from '../../platform/system/timers.ts';
import { QUORUM_TIMEOUT_MS } from '../node/limits.ts';
import type { Node } from '../node/node.ts';
import type { MemberSpaces } from '../spaces/member-spaces.ts';
import { HEADERS } from './records.ts';

/**
 * In the order in which they override each other. A vote is sent as its index in this list, so the order must not
 * change.
 */
const VOTES = ['absent', 'unused', 'needed'] as const;
export type Vote = (typeof VOTES)[number];

/** Prefixes per question, so that it fits a tunnel's header. */
const PREFIXES_MAX = 32;
/** A place, and perhaps an owner (records.ts). */
const PREFIX = /^[0-9a-f]{32,128}$/;

/** Returns the voter of a space, if that is loaded. */
type VoterOf = (space: string) => { vote(prefix: Path): Vote } | undefined;

export class FilePoll {
  readonly #node: Node;
  readonly #spaces: MemberSpaces;
  readonly #voterOf: VoterOf;

  /** `node` is that of the default space. */
  constructor(node: Node, spaces: MemberSpaces, voterOf: VoterOf) {
    this.#node = node;
    this.#spaces = spaces;
    this.#voterOf = voterOf;
    spaces.onTunnel('file-poll', (tunnel, question) => void this.#answer(tunnel, question));
  }

  /** Returns the strongest vote of the other members for each prefix of headers, or undefined unless all have answered. */
  async ask(space: string, prefixes: readonly Path[]): Promise<Vote[] | undefined> {
    const others = [...this.#node.memberIds()].filter((node) => node !== this.#node.id);
    if (!others.every((node) => this.#spaces.running.isConnected(node))) return undefined;
    const votes: Vote[] = [];
    while (votes.length < prefixes.length) {
      const names = prefixes.slice(votes.length, votes.length + PREFIXES_MAX).map((path) => path.slice(HEADERS.length));
      const question = encodeUtf8(JSON.stringify([space, ...names]));
      const answers = await Promise.all(others.map((node) => this.#askOne(node, question)));
      if (answers.some((answer) => answer.length !== names.length)) return undefined;
      votes.push(...names.map((_, i) => VOTES[Math.max(0, ...answers.map((each) => each[i] as number))] ?? 'needed'));
    }
    return votes;
  }

  /** Resolves with no votes if the member does not answer. */
  #askOne(node: string, question: Uint8Array): Promise<readonly number[]> {
    const tunnel = this.#spaces.tunnel(node, 'file-poll', question);
    if (tunnel === undefined) return Promise.resolve([]);
    const timer = idle(setTimeout(() => tunnel.close('Silence', 'The poll was not answered.'), QUORUM_TIMEOUT_MS));
    return new Promise((resolve) => {
      tunnel.onMessage = (bytes) => resolve([...bytes]);
      tunnel.onClose = () => {
        clearTimeout(timer);
        resolve([]);
      };
    });
  }

  /** Never rejects. */
  async #answer(tunnel: Channel, question: Uint8Array): Promise<void> {
    try {
      const [space, ...names] = JSON.parse(decodeUtf8(question)) as [string, ...string[]];
      if (!isSpaceName(space) || names.length > PREFIXES_MAX || !names.every((name) => PREFIX.test(name)))
        return tunnel.close('Malformed', 'Invalid poll about files.');
      // A tunnel opens within a call to `Spaces`, which must return before it is called again.
      await Promise.resolve();
      const votes = await this.#votes(
        space,
        names.map((name) => HEADERS + name),
      );
      tunnel.send(Uint8Array.from(votes, (vote) => VOTES.indexOf(vote)));
      tunnel.close('Closing', 'The poll is answered.');
    } catch {
      tunnel.close('Refused', 'This member cannot answer the poll about files.');
    }
  }

  async #votes(space: string, prefixes: readonly Path[]): Promise<Vote[]> {
    const spaces = this.#spaces;
    const isHolder = spaces.quorumsOf(space)?.listed.has(this.#node.id) === true;
    // A guest copy is not loaded for this, because that would delay its hand-over.
    const release = isHolder && spaces.has(space) ? await spaces.hold(space) : undefined;
    try {
      const voter = this.#voterOf(space);
      return prefixes.map((prefix) => voter?.vote(prefix) ?? (spaces.has(space) ? 'needed' : 'absent'));
    } finally {
      release?.();
    }
  }
}
