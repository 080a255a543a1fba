/**
 * Tells a leaf which of its spaces it may no longer read, and which were deleted (protocol/lost-spaces.ts). It loads no
 * space. Only a holder knows of a deletion, so the member asks one holder about the spaces that it does not hold.
 *
 * Invariant: a space is reported as lost or deleted only if that is certain. `Partial` only makes the device sync it.
 */
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { grantIn, type SpaceAccess } from '../../../core/cluster/space-grants.ts';
import { isSpaceName } from '../../../core/cluster/space-name.ts';
import { decodeNames, encodeLosses, type Loss } from '../../../core/protocol/lost-spaces.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import { FeatureServer, type FeatureSession } from '../../leaves/feature-server.ts';
import type { Node } from '../../node/node.ts';
import type { Config } from '../../options/options.ts';
import type { MemberSpaces } from '../member-spaces.ts';
import { askLost } from './ask-lost.ts';

/** Questions in progress. Each holds up to 52 kB of names. */
const QUESTIONS_MAX = 500;
/** How many rights of one question are looked up at once. The lookup may call the app. */
const LOOKUPS_MAX = 8;
const QUESTION_MS = 60_000;
const HOLDER_MS = 5_000;

type Answer = (names: readonly string[], isOver: () => boolean) => Promise<ReadonlyMap<string, Loss>>;

export function lostSpacesServer(node: Node, spaces: MemberSpaces, config: Config): FeatureServer {
  const serve = (channel: Connection, answer: Answer, ended?: () => void): FeatureSession => {
    let isOver = false;
    const timer = setTimeout(() => channel.close('Silence', 'The question took too long.'), QUESTION_MS).unref();
    channel.onClose = () => {
      isOver = true;
      clearTimeout(timer);
      ended?.();
    };
    const asked = async (bytes: Uint8Array): Promise<void> => {
      try {
        const names = decodeNames(bytes);
        // A tunnel delivers within a call to `Spaces`, which must return before it is called again.
        await Promise.resolve();
        channel.send(encodeLosses(names, await answer(names.filter(isSpaceName), () => isOver)));
      } catch (cause) {
        if (cause instanceof HearsayError) return channel.close(cause.code, cause.message);
        config.logger.error({ cause }, 'cannot tell which spaces a leaf has lost');
        channel.close('Refused', 'The member cannot answer. See its log.');
      }
    };
    channel.onMessage = (bytes) => {
      channel.onMessage = () => channel.close('Malformed', 'A channel carries one question.');
      void asked(bytes);
    };
    return channel;
  };

  spaces.onTunnel('deleted', (tunnel) => serve(tunnel, async (names) => lookUp(spaces, names).losses));

  const server: FeatureServer = new FeatureServer(node, config.keyring, config.logger, {
    connectionsMax: QUESTIONS_MAX,
    tooMany: 'Too many leaves are asking about their spaces.',
    open: (channel, grant, ended) => {
      const answer: Answer = async (names, isOver) => {
        const refusal = grant && server.refusalOf(grant);
        if (refusal !== undefined) throw refusal;
        if (grant === undefined) return deletedOf(spaces, names);
        const prefixes = await readable(names, (name) => spaces.rights.access(grant, name), isOver);
        // A user learns nothing about a space that they may not read.
        const losses = await deletedOf(
          spaces,
          names.filter((name) => prefixes.get(name)?.length),
        );
        for (const [name, read] of prefixes) {
          // The device follows the rights in its token by itself.
          const isPartial = !read.includes('') && grantIn(grant, name) === null;
          if (read.length === 0) losses.set(name, 'NotPermitted');
          else if (isPartial && !losses.has(name)) losses.set(name, 'Partial');
        }
        return losses;
      };
      return serve(channel, answer, ended);
    },
  });
  return server;
}

/** Returns the readable key prefixes of each space. Leaves out the names whose lookup failed. */
export async function readable(
  names: readonly string[],
  rightsIn: (name: string) => Promise<SpaceAccess>,
  isOver: () => boolean,
): Promise<Map<string, readonly string[]>> {
  const answers = new Map<string, readonly string[]>();
  const rest = [...names];
  const work = async (): Promise<void> => {
    for (let name = rest.pop(); name !== undefined && !isOver(); name = rest.pop()) {
      const rights = await rightsIn(name).catch(() => undefined);
      if (rights !== undefined) answers.set(name, rights.read);
    }
  };
  await Promise.all(Array.from({ length: LOOKUPS_MAX }, work));
  return answers;
}

async function deletedOf(spaces: MemberSpaces, names: readonly string[]): Promise<Map<string, Loss>> {
  const { losses, elsewhere } = lookUp(spaces, names);
  const asking = Array.from(elsewhere, async ([holder, held]) => {
    const tunnel = spaces.tunnel(holder, 'deleted', new Uint8Array(0));
    // A holder that does not answer leaves the question open. The leaf asks again later.
    const answer = (await (tunnel && askLost(tunnel, held, HOLDER_MS).catch(() => []))) ?? [];
    for (const [name, loss] of answer) if (loss === 'SpaceDeleted') losses.set(name, loss);
  });
  await Promise.all(asking);
  return losses;
}

/** Returns the deletions that this member knows of, and per holder the names that it cannot decide on itself. */
function lookUp(
  spaces: MemberSpaces,
  names: readonly string[],
): { losses: Map<string, Loss>; elsewhere: Map<string, string[]> } {
  const losses = new Map<string, Loss>();
  const elsewhere = new Map<string, string[]>();
  for (const name of spaces.copies === null ? [] : names) {
    try {
      const { isHere, nodes } = spaces.route(name);
      const [holder] = nodes;
      if (!isHere && holder !== undefined) elsewhere.set(holder, [...(elsewhere.get(holder) ?? []), name]);
    } catch (error) {
      if (!hasCode(error, ['SpaceDeleted'])) throw error;
      losses.set(name, 'SpaceDeleted');
    }
  }
  return { losses, elsewhere };
}
