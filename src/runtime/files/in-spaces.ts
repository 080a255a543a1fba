/**
 * The files of a member's named spaces: it keeps those of the loaded copies, and finds the holder for a leaf's connection.
 *
 *     a leaf names a space ─▶ its rights there ─┬─▶ a serving holder: the space stays loaded until the connection ends
 *                                               └─▶ any other member: a tunnel to a holder, which trusts those rights
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { userOf } from '../../core/cluster/fair-share.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import type { FileRequest } from '../../core/protocol/files.ts';
import type { Channel } from '../../core/spaces/contract.ts';
import { idle } from '../../platform/system/timers.ts';
import type { Node } from '../node/node.ts';
import { encodeVisitor } from '../spaces/leaves/relay.ts';
import type { MemberSpaces } from '../spaces/member-spaces.ts';
import type { FileContents } from './contents.ts';
import { CopyFiles, type FileSetting, type FileSite } from './copy-files.ts';
import { FilePoll } from './poll.ts';

/** How long a holder may take to load the space. The leaf waits 20 s in all. */
const HOLDER_MS = 10_000;

/** The connection of a leaf that has named a space. */
export interface FileVisit {
  readonly space: string;
  readonly address: string;
  /** Aborts when the connection has ended. */
  readonly signal: AbortSignal;
  readonly close: (code: string, reason: string) => void;
}

/** Returns the contents for a request, or undefined if the leaf must connect again. */
export type ContentsFor = (request: FileRequest) => FileContents | undefined;

export class FilesInSpaces {
  readonly #spaces: MemberSpaces;
  readonly #setting: FileSetting;
  readonly #loaded = new Map<string, CopyFiles>();

  /** `node` is that of the default space. */
  constructor(node: Node, setting: Omit<FileSetting, 'poll'>) {
    const { spaces, limits } = setting;
    this.#spaces = spaces;
    this.#setting = { ...setting, poll: new FilePoll(node, spaces, (space) => this.#running(space)) };
    limits.allowance.isStored = (space) => space === '' || spaces.has(space) || this.#loaded.has(space);
  }

  /** Call when a copy is loaded, and call `unloaded` when it has ended. */
  loaded(site: FileSite): CopyFiles {
    const files = new CopyFiles(site, this.#setting);
    this.#loaded.set(site.name, files);
    return files;
  }

  unloaded(files: CopyFiles): void {
    files.close();
    if (this.#loaded.get(files.space) === files) this.#loaded.delete(files.space);
  }

  #running(space: string): CopyFiles | undefined {
    const files = this.#loaded.get(space);
    return files?.node.state === 'open' ? files : undefined;
  }

  /** Returns what a token allows in the space, and closes the connection when that changes. Rejects like `SpaceRights.grant`. */
  rightsOf(token: Grant, { space, signal, close }: FileVisit): Promise<Grant> {
    const changed = (): void => close('PrefixesChanged', "The leaf's rights have changed. Reconnect.");
    return this.#spaces.rights.grant(token, space, { signal, changed });
  }

  /** Throws `SpacesOff` or `SpaceDeleted`. */
  isHere(space: string): boolean {
    return this.#spaces.route(space).isHere;
  }

  /**
   * Keeps the space loaded until the connection ends. If the space moves away, uploads that have begun finish in the guest
   * copy. Rejects like `MemberSpaces.hold`.
   */
  async attach({ space, signal, close }: FileVisit, rights: Grant | undefined): Promise<ContentsFor> {
    const revoke = ({ message }: Error): void => close('Overloaded', message);
    const release = await this.#spaces.hold(space, { signal }, { user: userOf(rights), revoke });
    if (signal.aborted) release();
    else signal.addEventListener('abort', release);
    if (rights !== undefined) this.#spaces.countCreation(space, rights);
    const files = this.#running(space);
    return ({ type }) => {
      if (files?.node.failure?.code === 'SpaceDeleted') throw files.node.failure;
      const isServed = type === 'write' || type === 'commit' || this.isHere(space);
      return isServed && files?.node.state === 'open' ? files.contents : undefined;
    };
  }

  /**
   * Resolves with a tunnel to a holder, and that holder's answer to the leaf. An upload resumes only on the holder that has
   * begun it, so the order is stable: `preferred`, and then the others by id. Rejects with `FileUnavailable`.
   */
  async tunnel(visit: FileVisit, rights: Grant | undefined, preferred: unknown): Promise<[Channel, Uint8Array]> {
    const { space, address, signal } = visit;
    const header = encodeVisitor({ space, address, proof: rights && { node: '', grant: rights } });
    const rank = (node: string): number =>
      2 * Number(this.#spaces.running.isSuspected(node)) + Number(node !== preferred);
    let reason = 'None is connected.';
    for (const holder of this.#spaces.route(space).nodes.toSorted((a, b) => rank(a) - rank(b) || (a < b ? -1 : 1))) {
      signal.throwIfAborted();
      const tunnel = this.#spaces.tunnel(holder, 'files', header);
      const answer = tunnel === undefined ? reason : await firstMessageOf(tunnel);
      if (typeof answer !== 'string') return [tunnel as Channel, answer];
      reason = answer;
    }
    throw new HearsayError('FileUnavailable', `No holder of the space serves its files. ${reason}`);
  }
}

/** Resolves with the reason if the tunnel closes first. */
function firstMessageOf(tunnel: Channel): Promise<Uint8Array | string> {
  const timer = idle(setTimeout(() => tunnel.close('Silence', 'The holder does not answer.'), HOLDER_MS));
  return new Promise<Uint8Array | string>((resolve) => {
    tunnel.onMessage = (bytes) => resolve(Uint8Array.from(bytes));
    tunnel.onClose = (_, reason) => resolve(reason);
  }).finally(() => clearTimeout(timer));
}
