/** The roles (role.ts) of a replica outside a web page. */
import { journalOf } from '../inspect/journal.ts';
import { Answers } from '../sync/answers.ts';
import { LeafRole } from './leaf-role.ts';
import { MemberRole } from './member-role.ts';
import { Monitor, type MonitorParts } from './members/monitor.ts';
import type { RoleMaker, RoleParts } from './role.ts';
import type { ClusterRules } from './rules/missing-rules.ts';
import type { AnyRule } from './rules/validation/rule.ts';
import { WallClock } from './checks/wall-clock.ts';

/** Creates the role that `ReplicaOptions.role` names. A member applies these write rules, or lacks those of `cluster`. */
export const roleInNodeWith =
  (rules: readonly AnyRule[], cluster?: ClusterRules): RoleMaker =>
  (parts) =>
    parts.core.role === 'member' ? new MemberRole(parts, rules, cluster) : new MonitoringLeafRole(parts);

export const roleInNode: RoleMaker = roleInNodeWith([]);

/** A leaf that also monitors the members and its wall clock, and answers reads. A web page does without that code. */
class MonitoringLeafRole extends LeafRole {
  override readonly wallClock: WallClock;
  protected override readonly answers = Answers;

  constructor(parts: RoleParts) {
    super(parts, journalOf(parts));
    this.wallClock = new WallClock(parts.core);
  }

  override newMonitor(parts: MonitorParts): Monitor {
    return new Monitor(parts);
  }
}
