/**
 * A build plugin that tells the minifier that a page is always a leaf (src/browser/config.ts refuses any other role).
 * It replaces reads of the node's own role, and of what only a member has, with constants. The minifier then removes
 * the branches that only a member takes.
 *
 * An expression that is not listed here is left alone, which costs bytes but never changes behaviour. A name that
 * is listed for a file must have that one meaning throughout the file.
 */
import { basename } from 'node:path';
import type { Plugin } from 'rolldown';
import { keyOf, type Node, parse, type Replacement, replaced, walk } from './syntax.ts';

const MODULES = /[\\/]src[\\/](cluster|sync|repair|quorum|replica|node|store)[\\/]/;

/** The objects whose `role` is that of this node. The role of a peer is in `link.info` or in a table entry. */
const HAS_OWN_ROLE = /^(core|(this\.)?options|this\.#(core|config|options|parts|parts\.core))$/;

type ByFile = Readonly<Record<string, readonly string[]>>;

/** Only a member gives a link the state of a connected leaf. */
const NULL_EVERYWHERE = ['link.rights', 'link.parking', 'peer.link.parking', 'link.notToCome'];

/** By file name, the expressions that are always null in a page. It has no member's role, listener or tracer. */
const NULL: ByFile = {
  'components.ts': ['this.roleHooks.wallClock'],
  'dispatch.ts': ['parts.links.parking', 'peer.traces', 'sender.answers'],
  'events.ts': ['links.parking', 'roleHooks.wallClock'],
  'expiry.ts': ['turns', 'this.#parts.turns'],
  'forwarding.ts': ['this.secondHop'],
  'joining.ts': ['this.#leaving'],
  'link-timers.ts': ['parking', 'this.#parts.links.parking'],
  'link.ts': ['this.rights', 'this.parking', 'this.notToCome', 'this.unrelated'],
  'links.ts': ['this.parking'],
  'liveness.ts': ['this.#detector'],
  'node.ts': ['this.spans'],
  'progress.ts': ['links.parking', 'roleHooks.wallClock'],
  'quorum.ts': ['this.#parts.spans'],
  'receiver.ts': ['this.#leafParts'],
  'round.ts': ['this.#paths', 'this.#alivePaths', 'this.#whole'],
  'sender.ts': ['this.answers'],
  'status.ts': ['this.#parts.wallClock'],
  'store-host.ts': ['spans', 'this.#node.spans', 'this.#wallClock'],
  'store.ts': ['this.#served', 'where', 'swarm'],
};

/** Likewise, those that are always undefined. */
const UNDEFINED: ByFile = {
  'group-commit.ts': ['this.#followers'],
  'node.ts': ['follower'],
  'receiver.ts': ['this.gate'],
  'store-host.ts': ['follower', 'this.#rules'],
};

/** By file name, the methods that are never called in a page. They are left out. */
const NEVER_CALLED: ByFile = {
  'group-commit.ts': ['follow'],
  'guard.ts': ['buckets'],
  'mesh.ts': ['accepted'],
  'send-queue.ts': ['asked', 'answered'],
  'sender.ts': ['copy'],
  'tokens.ts': ['note'],
};

export function leafOnly(): Plugin {
  return {
    name: 'leaf-only',
    transform: { filter: { id: MODULES }, handler: (code, id) => asLeaf(id, code) },
  };
}

export function asLeaf(fileName: string, code: string): string {
  const textOf = ({ start, end }: Node): string => code.slice(start, end);
  const name = basename(fileName);
  const constants = new Map([
    ...[...NULL_EVERYWHERE, ...(NULL[name] ?? [])].map((text) => [text, 'null'] as const),
    ...(UNDEFINED[name] ?? []).map((text) => [text, 'undefined'] as const),
  ]);
  const replacements: Replacement[] = [];
  const replace = ({ start, end }: Node, text: string): false => {
    replacements.push({ start, end, text });
    return false;
  };
  walk(parse(fileName, code), (node, parent) => {
    if (parent?.type === 'AssignmentExpression' && parent.left === node) return false;
    if (node.type === 'CallExpression' && textOf(node) === 'isLeaf(link)') return replace(node, 'false');
    if (node.type === 'MethodDefinition' && NEVER_CALLED[name]?.includes(keyOf(node) ?? '')) return replace(node, '');
    if (node.type === 'MemberExpression' || (node.type === 'Identifier' && isOperand(node, parent))) {
      const constant = constants.get(textOf(node));
      if (constant !== undefined) return replace(node, constant);
    }
    if (node.type === 'MemberExpression') {
      if (textOf(node.property) === 'role' && HAS_OWN_ROLE.test(textOf(node.object))) return replace(node, "'leaf'");
    }
    if (node.type === 'VariableDeclarator' && node.id.type === 'ObjectPattern' && node.init !== null) {
      const others = node.id.properties.map(textOf).filter((text) => text !== 'role');
      if (others.length < node.id.properties.length && HAS_OWN_ROLE.test(textOf(node.init)))
        return replace(node, `role = 'leaf', { ${others.join(', ')} } = ${textOf(node.init)}`);
    }
    return true;
  });
  return replaced(code, replacements);
}

/** Whether a variable is compared, or one of its properties is read. */
const isOperand = (node: Node, parent: Node | null): boolean =>
  parent?.type === 'BinaryExpression' || (parent?.type === 'MemberExpression' && parent.object === node);
