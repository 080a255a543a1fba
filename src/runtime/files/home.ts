/**
 * What the contents of files and their sweeper need to know about the space that they are in.
 *
 * src/runtime/files/records.ts defines a blob's *owner*, and src/runtime/files/sweeper.ts says which member may free a
 * blob. copy-files.ts implements `FileHome` for a named space.
 */
import type { Path } from '../../../crdts/encoding/path.ts';
import { type RecoveryWindow, windowIn } from '../../core/cluster/recovery-window.ts';
import type { Node } from '../node/node.ts';
import { FileAllowance } from './allowance.ts';
import { GracePeriods } from './grace-periods.ts';
import { ownerOf } from './records.ts';
import { ChunkTurns } from './turns.ts';

/** How long the list of connected members is reused. Computing it visits every link. */
const MEMBERS_CACHE_MS = 500;

/** The limits that all spaces of a member share. They outlast the unloading of a space. */
export class FileLimits {
  readonly allowance = new FileAllowance();
  readonly turns = new ChunkTurns();
  readonly graces = new GracePeriods();
}

export interface FileHome {
  readonly node: Node;
  /** Empty for the default space. */
  readonly space: string;
  readonly limits: FileLimits;
  /** The cluster's latest window, open or not. */
  readonly recoveryWindow: () => RecoveryWindow | null;
  /** The owner of the blobs that are written here (records.ts). */
  owner(): string;
  /** The other members that store the space and can be expected to acknowledge a write. */
  connected(): readonly string[];
  /** Whether no other member has contents under this prefix, so that lacking them here means that they are gone. */
  isNowhereElse(blobs: Path): Promise<boolean>;
  /**
   * Returns a test for one sweep: whether this member decides about a blob of which another member may know more. That is
   * a blob of another owner, or an upload from an earlier run.
   */
  mayDecide(): (blob: Path) => boolean;
  /** Returns those of such blobs that no other member needs. */
  confirmUnused(blobs: readonly Path[]): Promise<readonly Path[]>;
}

/** Every member holds the default space and is linked to it, so a member that has caught up knows all that matters. */
export function defaultHome(node: Node, limits: FileLimits): FileHome {
  let cached = { nodes: [] as readonly string[], untilMs: 0 };
  return {
    node,
    space: '',
    limits,
    recoveryWindow: () => windowIn(node.subject().engine),
    owner: () => node.id,
    connected: () => {
      const nowMs = performance.now();
      if (nowMs < cached.untilMs) return cached.nodes;
      const connected = node.status().members.filter(({ peer }) => peer?.state === 'alive' && peer.link !== null);
      cached = { nodes: connected.map((member) => member.node), untilMs: nowMs + MEMBERS_CACHE_MS };
      return cached.nodes;
    },
    isNowhereElse: async () => isCaughtUp(node),
    mayDecide: () => {
      let isUpToDate: boolean | undefined;
      return (blob) =>
        (ownerOf(blob) === node.id || !node.memberIds().has(ownerOf(blob))) && (isUpToDate ??= isCaughtUp(node));
    },
    confirmUnused: async (blobs) => (isCaughtUp(node) ? blobs : []),
  };
}

/** Whether this member has all that the others are known to have written. */
function isCaughtUp(node: Node): boolean {
  const { members, isReturning } = node.status();
  const others = members.filter(({ isCurrent, isSelf }) => isCurrent && !isSelf);
  return !isReturning && others.every(({ peer }) => peer?.state !== 'down' && peer?.eventsToReceive === 0);
}
