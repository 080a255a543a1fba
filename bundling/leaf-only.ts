/**
 * A build plugin that tells the minifier that a page is always a leaf (src/browser/config.ts refuses any other role).
 * It replaces reads of the node's own role, and of what only a member has, with constants. The minifier then removes
 * the branches that only a member takes.
 *
 * An expression that is not listed here is left alone, which costs bytes but never changes behaviour.
 */
import { basename } from 'node:path';
import type { Plugin } from 'rolldown';
import { type Node, parse, type Replacement, replaced, walk } from './syntax.ts';

const MODULES = /[\\/]src[\\/](cluster|sync|repair|quorum|replica|node|store)[\\/]/;

/** The objects whose `role` is that of this node. The role of a peer is in `link.info` or in a table entry. */
const HAS_OWN_ROLE = /^(core|options|this\.#(core|config|options|parts))$/;

/** By file name, the fields that stay null without `memberParts`. Only a member gives a link the `rights` of a leaf. */
const NULL_FIELDS: Readonly<Record<string, readonly string[]>> = {
  'link.ts': ['this.rights', 'this.parking'],
  'liveness.ts': ['this.#detector'],
  'forwarding.ts': ['this.secondHop'],
  'links.ts': ['this.parking'],
  'receiver.ts': ['this.#leafTrust'],
  'replica.ts': ['this.#memberParts', 'this.#writerIds', 'this.#baseMaker', 'this.#links.parking', 'this.wallClock'],
  'round.ts': ['this.#paths', 'this.#alivePaths', 'this.#whole'],
  'sender.ts': ['this.answers'],
  // A page never listens.
  'store.ts': ['this.#served'],
};

export function leafOnly(): Plugin {
  return {
    name: 'leaf-only',
    transform: { filter: { id: MODULES }, handler: (code, id) => asLeaf(id, code) },
  };
}

export function asLeaf(fileName: string, code: string): string {
  const textOf = ({ start, end }: Node): string => code.slice(start, end);
  const nullFields = ['link.rights', 'link.parking', 'peer.link.parking', ...(NULL_FIELDS[basename(fileName)] ?? [])];
  const replacements: Replacement[] = [];
  const replace = ({ start, end }: Node, text: string): false => {
    replacements.push({ start, end, text });
    return false;
  };
  walk(parse(fileName, code), (node, parent) => {
    if (parent?.type === 'AssignmentExpression' && parent.left === node) return false;
    if (node.type === 'CallExpression' && textOf(node) === 'isLeaf(link)') return replace(node, 'false');
    if (node.type === 'MemberExpression') {
      if (nullFields.includes(textOf(node))) return replace(node, 'null');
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
