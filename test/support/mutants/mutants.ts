/**
 * Mutants: each removes one rule of docs/internals/RULES.md from the source, and the simulator must detect it.
 *
 * A patch is an exact text inside a function, and its replacement. A patch that no longer applies is an error, so a
 * mutant must move with its rule. The shipped code has no switches for mutants.
 */
import type { ProfileName } from '../../../src/testing/index.ts';

export interface Patch {
  /** From the root of the repository. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

export interface Mutant {
  /** Its name in docs/internals/RULES.md. */
  readonly rule: string;
  /** The guarantee that the mutant breaks. */
  readonly without: string;
  /** The code of the simulator's failure. A mutant that fails in another way, for example by crashing, is not caught. */
  readonly failure: string;
  readonly patches: readonly Patch[];
  /** The profile in which random runs find it soonest, if the saved schedules miss it. Absent: any profile. */
  readonly profile?: ProfileName;
  /** For a law of write rules: the script of test/support/rules/scripts.ts that has to fail, or a seed of `simulateRules`. */
  readonly ruled?: string | number;
  /** With `ruled`: the leaves upload their batches, and a seed is one of `simulateUploads`. */
  readonly isUploading?: true;
}

const patch = (file: string, find: string, replace: string): Patch => ({ file, find, replace });

/** Makes the simulated clients carry partial session tokens, as older builds issue them. */
const PARTIAL_TOKENS: readonly Patch[] = [
  patch('src/testing/core/clients.ts', 'from.core.sessionClock()', 'from.core.seenHere()'),
  patch('src/testing/core/clients.ts', 'awaitClock(token, true,', 'awaitClock(token, false,'),
];

/**
 * Makes the leaves overlook that a member lacks writes of another member, as those of 0.6.0 do. Otherwise they say `keeping` and
 * await authors, which is a second guard for some rules.
 */
const NOTHING_KEPT = patch('src/core/sync/author-wait.ts', 'peer.behind.minus(this.#givenUp.dots)', 'new Clock()');

export const MUTANTS: readonly Mutant[] = [
  {
    rule: 'tombstone-join',
    without: 'a tombstone of mine is kept, whatever the peer covers',
    failure: 'CounterNotExact',
    patches: [
      patch(
        'crdts/records/record.ts',
        '(dot) => dot.kind === TOMBSTONE || isTheirs(dot) ||',
        '(dot) => isTheirs(dot) ||',
      ),
    ],
  },
  {
    rule: 'tombstone-join',
    without: 'a tombstone is added when my clock lacks it, though my coverage has it',
    failure: 'CameBack',
    patches: [
      patch('crdts/records/record.ts', '!(dot.kind === TOMBSTONE ? myClock : myCoverage).has', '!myCoverage.has'),
    ],
  },
  {
    rule: 'exact-push',
    without: 'the clock gains exactly the dots received',
    failure: 'EqualClocks',
    patches: [
      patch(
        'crdts/engine/receiver.ts',
        '      this.#engine.leaveRow(row, records[at]?.path);\n    }\n  }',
        '      this.#engine.leaveRow(row, records[at]?.path);\n    }\n    ahead.clone().forEach((actor, from, to) => this.#parts.learn(actor, from, to));\n  }',
      ),
    ],
  },
  {
    rule: 'residue',
    without: 'what else is covered stays as residue',
    failure: 'CauseNotShown',
    patches: [patch('crdts/engine/record-contexts.ts', 'if (more === null || more.isEmpty) return own', 'return own')],
  },
  {
    rule: 'residue',
    without: 'what a record covered before is kept when more comes',
    failure: 'CauseNotShown',
    patches: [
      patch(
        'crdts/engine/record-contexts.ts',
        'own.contains(more) ? causalContext : sumOf(more, this.lacking(own))',
        'more',
      ),
    ],
  },
  {
    rule: 'residue',
    without: 'a record is sent with its own',
    failure: 'CameBack',
    patches: [
      patch(
        'src/core/sync/flow/outbox.ts',
        'const causalContext = this.#link.isReturning ? null : this.#core.engine.causalContextOf(row, path);',
        'const causalContext = null;',
      ),
    ],
  },
  {
    // No honest sender omits what the peer lacks. So the mutant also needs a sender that counts on messages in flight.
    rule: 'omitted',
    without: 'an omitted dot is never added, nor learned',
    failure: 'EqualClocks',
    patches: [
      patch('crdts/records/record.ts', "dot.kind !== 'omitted' && ", ''),
      patch(
        'crdts/engine/receiver.ts',
        "if (kind !== 'omitted') this.#parts.learn(actor, n, n + suffixes.length - 1);",
        'if (kind.length > 0) this.#parts.learn(actor, n, n + suffixes.length - 1);',
      ),
      patch(
        'src/core/sync/flow/outbox.ts',
        'if (!peer.has(entry.actor, entry.n)) entries = pushed(entries, entry);',
        'if (!peer.has(entry.actor, entry.n) && !this.willHave(entry)) entries = pushed(entries, entry);',
      ),
    ],
  },
  {
    rule: 'changed-ahead',
    without: 'a record that lost a dot ahead of the walk is put on the list',
    failure: 'EqualClocks',
    patches: [
      patch(
        'src/core/sync/rounds/round.ts',
        'if (!isLossAhead || !this.#link.wants(path)) return;',
        'if (!isLossAhead || !this.#link.wants(path) || path !== null) return;',
      ),
    ],
  },
  {
    rule: 'changed-ahead',
    without: 'a full list makes it begin again',
    failure: 'CauseNotShown',
    patches: [
      patch('src/core/sync/sender.ts', 'target, this.#changedMax, now);', 'target, 1, now);'),
      patch('src/core/sync/rounds/round.ts', "if (this.#isListFull) return 'overrun';", ''),
    ],
  },
  {
    rule: 'changed-ahead',
    without: 'in the order of paths, what was not read yet is ahead',
    failure: 'CameBack',
    patches: [
      patch(
        'src/core/sync/rounds/path-order.ts',
        'return path >= this.#at;',
        'return path > this.#at && path === this.#at;',
      ),
    ],
    profile: 'prefixes',
  },
  {
    rule: 'skip-known',
    without: 'a path is skipped only if the peer has all that its record held at the beginning',
    failure: 'CameBack',
    patches: [
      patch(
        'src/core/sync/rounds/round.ts',
        "if (row.entries.length === 0) this.#core.count('round: empty record sent');",
        'if (row.entries.every((entry) => this.#outbox.willHave(entry))) {\n        this.#changed.delete(path);\n        continue;\n      }',
      ),
    ],
  },
  {
    rule: 'changed-ahead',
    without: 'an empty record is sent with its coverage',
    failure: 'CameBack',
    patches: [
      patch(
        'src/core/sync/rounds/round.ts',
        "if (row.entries.length === 0) this.#core.count('round: empty record sent');",
        'this.#changed.delete(path);\n      if (row.entries.length === 0) continue;',
      ),
    ],
  },
  {
    rule: 'complete-last',
    without: 'the clock advances only at complete',
    failure: 'EqualClocks',
    patches: [
      patch(
        'src/core/sync/receiver.ts',
        '      hasFailed: message.acked < this.#link.refused,\n    };',
        '      hasFailed: message.acked < this.#link.refused,\n    };\n    const early = this.#round;\n    this.#hooks.from(this.#link, () => this.#core.engine.complete(early.target.clone()));',
      ),
    ],
  },
  {
    rule: 'complete-last',
    without: 'a complete is ignored when a record of the round was refused',
    failure: 'Wronged',
    patches: [patch('src/core/sync/receiver.ts', 'if (isRefused) round.hasFailed = true;', '')],
  },
  {
    rule: 'complete-last',
    without: 'a round does not count on a message that was refused before it',
    failure: 'CameBack',
    patches: [
      patch('src/core/sync/receiver.ts', 'hasFailed: message.acked < this.#link.refused,', 'hasFailed: false,'),
    ],
  },
  {
    rule: 'one-instant',
    without: 'records are read when the clock is told',
    failure: 'Vanished',
    patches: [
      patch(
        'src/core/sync/sender.ts',
        'if (this.#pending.size < PENDING_PATHS_MAX) this.#pending.add(path);',
        'if (this.#pending.size < PENDING_PATHS_MAX) { if (!this.#pending.has(path)) (this.stale ??= new Map()).set(path, this.#core.engine.read(path)); this.#pending.add(path); }',
      ),
      patch(
        'src/core/sync/sender.ts',
        'const row = this.#link.wants(path) ? this.#core.engine.read(path) : EMPTY_RECORD;',
        'const row = this.#link.wants(path) ? (this.stale?.get(path) ?? this.#core.engine.read(path)) : EMPTY_RECORD;',
      ),
    ],
  },
  {
    rule: 'tombstone-known',
    without: 'dropped only when every member has them',
    failure: 'DroppedTooEarly',
    patches: [
      patch(
        'src/core/sync/tombstones/stable-tombstones.ts',
        'if (!isKnownTo(others, tombstone)) blockedCount++;',
        'if (others === null) blockedCount++;',
      ),
    ],
  },
  {
    rule: 'tombstone-known',
    without: 'never dropped while the record has residue',
    failure: 'DroppedTooEarly',
    patches: [
      patch(
        'src/core/sync/tombstones/tombstones.ts',
        "if (this.#core.engine.causalContextOf(row, path) !== null) yield { for: 'residue' };",
        '',
      ),
    ],
  },
  {
    rule: 'mark-heard',
    without: 'wait until every actor they name was heard',
    failure: 'CounterNotExact',
    patches: [
      patch(
        'src/core/sync/tombstones/actor-hearing.ts',
        'for (const { actor } of chains) yield* this.#unheard(mark, actor, heard);',
        '',
      ),
    ],
  },
  {
    rule: 'mark-chain',
    without: 'stay while a chain that they name is left',
    failure: 'CounterNotExact',
    patches: [patch('src/core/sync/tombstones/reset-tombstones.ts', "yield { for: 'chain', actor };", 'continue;')],
  },
  {
    rule: 'claim',
    without: 'a clock counts as heard once mine contains it',
    failure: 'CounterNotExact',
    patches: [
      patch(
        'src/core/sync/tombstones/reset-tombstones.ts',
        '{ lacking: link.peer.ahead.clone(), known,',
        '{ lacking: link.peer.ahead.minus(link.peer.ahead), known,',
      ),
    ],
  },
  {
    rule: 'ended-heard',
    without: 'an ended actor was heard once every member was',
    failure: 'CounterNotExact',
    patches: [
      patch(
        'src/core/sync/tombstones/actor-hearing.ts',
        'if (member !== identity.node && !nodes.has(member)) yield',
        "if (!nodes.has(node ?? '')) yield",
      ),
    ],
  },
  {
    rule: 'leaf-stable',
    without: 'drop nothing but what a member says is stable',
    failure: 'CounterNotExact',
    patches: [
      patch(
        'src/core/sync/tombstones/tombstones.ts',
        '      this.#askStable(slice);\n      return false;',
        "      for (const tombstone of slice) this.dropIfFree(tombstone, 'confirmed');\n      return false;",
      ),
    ],
  },
  {
    rule: 'leaf-stable',
    without: 'a member confirms no delete that it keeps itself',
    failure: 'CauseNotShown',
    patches: [
      patch(
        'src/core/sync/tombstones/stable-tombstones.ts',
        'isKnownTo(others, dot) && !this.#isKept(dot)',
        'isKnownTo(others, dot) && !this.#tombstones.isMark(dot)',
      ),
    ],
  },
  {
    rule: 'ended-heard',
    without: 'an ended actor of a leaf is heard only with all that the leaf has',
    failure: 'CounterNotExact',
    patches: [
      patch(
        'src/core/sync/tombstones/actor-hearing.ts',
        "if (node !== null && !this.#hasUploaded(actor, nodes)) yield { for: 'leaf', actor, node };",
        '',
      ),
    ],
  },
  {
    rule: 'leaf-own',
    without: 'complete for their own actors only',
    failure: 'Wronged',
    patches: [
      patch(
        'src/core/sync/rounds/round.ts',
        "const actors = role === 'leaf' ? [...target.actors()].filter((actor) => identity.isOwn(actor)) : null;",
        'const actors = null as Actor[] | null;',
      ),
      patch(
        'src/core/sync/sender.ts',
        "if (role === 'member' || identity.isOwn(actor)) gained.add(actor, from, to);",
        "if (role === 'member' || identity !== null) gained.add(actor, from, to);",
      ),
    ],
  },
  {
    rule: 'late-floors',
    without: 'told as they are when complete is sent',
    failure: 'CameBack',
    patches: [
      patch(
        'src/core/sync/rounds/round.ts',
        "core.count('round: begun');",
        "core.count('round: begun');\n  round.early = link.takeUnadvertisedWatermarks();",
      ),
      patch(
        'src/core/sync/rounds/round.ts',
        'floors: this.#link.takeUnadvertisedWatermarks() }',
        'floors: this.early ?? new Uint8Array(0) }',
      ),
    ],
  },
  {
    rule: 'late-floors',
    without: 'taken from every complete',
    failure: 'CauseNotShown',
    patches: [
      patch(
        'src/core/sync/receiver.ts',
        '    engine.raiseWatermarks(this.#trust.watermarksOf(readClock(this.#link, message.floors)));\n',
        '',
      ),
      patch(
        'src/core/sync/receiver.ts',
        '    this.#hooks.from(this.#link, () => engine.complete(round.target.minus(this.#link.held)));',
        '    engine.raiseWatermarks(this.#trust.watermarksOf(readClock(this.#link, message.floors)));\n    this.#hooks.from(this.#link, () => engine.complete(round.target.minus(this.#link.held)));',
      ),
    ],
  },
  {
    rule: 'slow-round',
    without: 'of what a leaf with few records has seen, all that lies there is told to be alive',
    failure: 'Vanished',
    patches: [
      patch('src/core/sync/rounds/path-order.ts', 'if (most < 1) return false;', 'if (most >= 0) return true;'),
      patch('src/core/sync/rounds/path-order.ts', 'if (seen.has(actor, n)) held.add(actor, n);', ''),
    ],
    profile: 'prefixes',
  },
  {
    rule: 'slow-round',
    without: 'tells what is alive',
    failure: 'CameBack',
    patches: [
      patch('src/core/sync/rounds/round.ts', 'const isSlow = isBelow(', 'const isSlow = engine === null && isBelow('),
    ],
  },
  {
    rule: 'scope',
    without: 'alive removes only inside its scope',
    failure: 'CauseNotShown',
    patches: [
      patch(
        'src/core/sync/receiver.ts',
        'return readGone(scope, new Reader(gone));',
        'return this.#core.engine.clock.minus(scope.minus(readGone(scope, new Reader(gone))));',
      ),
    ],
  },
  {
    rule: 'slow-round',
    without: 'alive is read after the target was noted',
    failure: 'Vanished',
    patches: [
      patch(
        'src/core/sync/sender.ts',
        '  learned(now: Now): void {',
        '  learned(now: Now): void {\n    if (this.#round === null && this.#roundMs === Number.POSITIVE_INFINITY) {\n      const { engine } = this.#core;\n      this.early = new Clock();\n      for (const { actor, n } of engine.walk(engine.clock.clone(), Number.POSITIVE_INFINITY)) this.early.add(actor, n);\n    }',
      ),
      patch(
        'src/core/sync/sender.ts',
        'target, this.#changedMax, now);',
        'target, this.#changedMax, now);\n    this.#round.early = this.early ?? new Clock();',
      ),
      patch(
        'src/core/sync/rounds/round.ts',
        'this.#sendAlive(scope, this.#alive);',
        'this.#sendAlive(scope, this.#alive.intersect(this.early));',
      ),
    ],
  },
  {
    rule: 'dead-last',
    without: 'what is dead goes when it completes',
    failure: 'EqualClocks',
    patches: [
      patch(
        'src/core/sync/receiver.ts',
        'round.dead.addAll(this.#trust.deadOf(dead));',
        'this.#core.engine.removeDead(this.#trust.deadOf(dead), new Clock());',
      ),
    ],
  },
  {
    rule: 'leaf-ahead',
    without: 'of a leaf it completes only when nothing that the leaf has seen can still come',
    failure: 'CameBack',
    patches: [
      patch('src/core/sync/validation/leaf-trust.ts', 'if (this.#isAhead(target, isSlow)) {', 'if (target === null) {'),
    ],
  },
  {
    rule: 'accounted',
    without: 'completes only when every dot held was sent or listed',
    failure: 'CameBack',
    patches: [patch('src/core/sync/receiver.ts', 'if (!unaccounted.isEmpty) {', 'if (unaccounted === null) {')],
  },
  {
    rule: 'new-actor',
    without: 'a new actor at every start',
    failure: 'DotReused',
    patches: [
      patch(
        'src/core/cluster/identity.ts',
        'const actor = actorFrom(this.#options.randomBytes(8));',
        'const actor = actorFrom(unhex(this.#node).slice(0, 8));',
      ),
      patch('crdts/records/records.ts', 'if (this.clock.max(actor) !== 0)', 'if (actor === null)'),
    ],
  },
  {
    rule: 'durable-first',
    without: 'nothing is told before it is durable',
    failure: 'ToldBeforeDurable',
    patches: [
      patch('src/core/sync/flow/send-queue.ts', 'if (batch > durable) break;', 'if (batch < 0 || durable < 0) break;'),
    ],
  },
  {
    rule: 'durable-first',
    without: 'an acknowledgement waits for the batch of what it acknowledges',
    failure: 'DroppedTooEarly',
    patches: [
      patch('src/core/sync/receiver.ts', 'this.#number, refused, this.#core.batch());', 'this.#number, refused, 0);'),
      patch('src/core/replica/rules/receiving/held-records.ts', 'isRefused, this.#core.batch());', 'isRefused, 0);'),
    ],
  },
  {
    rule: 'next-message',
    without: 'a lost or repeated message is noticed',
    failure: 'Vanished',
    patches: [
      patch(
        'src/core/replica/dispatch.ts',
        'if (!peer.link.isNext(number))',
        'if (!peer.link.isNext(number) && number < 0)',
      ),
    ],
  },
  {
    rule: 'own-chain',
    without: 'a chain is extended only by the actor that began it',
    failure: 'CounterNotExact',
    patches: [patch('crdts/types/counter.ts', 'entry.actor === actor && entry.n >', 'actor !== null && entry.n >')],
  },
  {
    rule: 'seen-mark',
    without: 'a mark says "seen up to", not "minus"',
    failure: 'CounterNotExact',
    patches: [
      patch(
        'crdts/types/counter.ts',
        'value += BigInt(Math.max(0, plus - (mark?.plus ?? 0)))',
        'value += BigInt(Math.max(0, plus - (mark === undefined ? 0 : 0)))',
      ),
    ],
  },
  {
    rule: 'never-remove',
    without: 'never heals by removing',
    failure: 'Vanished',
    patches: [
      patch(
        'src/core/repair/peer-audits.ts',
        "if (differing.length > 0) this.#copying.push({ link, buckets: new Set(differing), at: '' });",
        `for (const [path, row] of [...this.#core.engine.records('', PATHS_END)]) {
        if (!differing.includes(this.#bucketOf(path))) continue;
        for (const { actor, n } of row.entries) {
          const Clock = this.#core.engine.clock.constructor;\n          const dot = new Clock();
          dot.add(actor, n);
          this.#core.engine.removeDead(dot, new Clock());
        }
      }`,
      ),
    ],
    profile: 'rot',
  },
  {
    rule: 'forget-lost',
    without: 'a replica that lost events forgets what it does not hold',
    failure: 'NotSettled',
    patches: [patch('src/core/repair/guard.ts', '    this.#running.lost(isRepair);\n', '')],
    profile: 'rot',
  },
  {
    rule: 'forget-lost',
    without: 'a replica that lost a record still knows what other records replaced',
    failure: 'CameBack',
    patches: [
      patch(
        'crdts/engine/repairs.ts',
        'indexed.contains(held) && isWholeLoss(lost) ? engine.clock.minus(lost) : held',
        'held',
      ),
    ],
    profile: 'rot',
  },
  {
    rule: 'backup-alive',
    without: 'an incremental one tells what is still there',
    failure: 'BackupFailed',
    patches: [patch('src/runtime/backup/pieces.ts', '    yield* alive(engine, since.clock, tally);\n', '')],
    profile: 'backups',
  },
  {
    rule: 'forget-lost',
    without: 'a record that is not where the index says has vanished',
    failure: 'DamageUnseen',
    patches: [
      patch(
        'src/core/inspect/verify.ts',
        "    if (this.#engine.storedEntry(path, dot) === undefined) this.#found('record-missing', path, dot);\n",
        '',
      ),
    ],
    profile: 'rot',
  },
  {
    rule: 'forget-lost',
    without: 'the scrub finds what a disk has lost, with no alarm',
    failure: 'NotSettled',
    patches: [patch('src/core/repair/guard.ts', '    if (isScrubDue) this.#pass ??= this.#newPass();\n', '')],
    profile: 'rot',
  },
  {
    rule: 'forget-lost',
    without: 'a record that is not where the index says is told to nobody',
    failure: 'Vanished',
    patches: [patch('src/core/sync/rounds/round.ts', 'engine.recordOf({ actor, n, path });', 'engine.read(path);')],
    profile: 'rot',
  },
  {
    rule: 'expiry-seen',
    without: 'only what has expired is removed, and only the dots seen',
    failure: 'UninvitedWrite',
    patches: [
      patch(
        'src/core/replica/data/expiry-turns.ts',
        'this.#core.pace.expiryGraceMs * (1 + this.#rank())',
        'this.#core.pace.expiryGraceMs * (1 + this.#rank()) - 100',
      ),
      patch(
        'src/core/replica/data/expiry.ts',
        'isExpired(this.#core.engine.read(path).entries, wallMs)',
        'isExpired(this.#core.engine.read(path).entries, wallMs + 100)',
      ),
    ],
    profile: 'expiry',
  },
  {
    rule: 'expiry-clock',
    without: 'who is connected removes nothing by a clock that others do not agree with',
    failure: 'UninvitedWrite',
    patches: [
      patch(
        'src/core/replica/data/expiry-turns.ts',
        'const isAgreed = 2 * agreeing >= all;',
        'const isAgreed = all >= 0;',
      ),
    ],
    profile: 'expiry',
  },
  {
    rule: 'expiry-clock',
    without: 'nor does who is cut off by one that nobody has agreed with',
    failure: 'UninvitedWrite',
    patches: [
      patch(
        'src/core/replica/data/expiry-turns.ts',
        'this.#core.holders.listed().size <= 1 || Math.abs(this.#agreedMs - aheadMs) <= SKEW_MAX_MS;',
        'true;',
      ),
    ],
    profile: 'expiry',
  },
  {
    rule: 'not-waited-for',
    without: 'who was removed is not waited for',
    failure: 'GhostsLeft',
    patches: [
      patch(
        'src/core/cluster/membership.ts',
        "role === 'member' && status !== 'left' && status !== 'removed';",
        "role === 'member' && status !== 'left';",
      ),
    ],
    profile: 'membership',
  },
  {
    rule: 'not-waited-for',
    without: 'who left is not waited for',
    failure: 'NotSynced',
    patches: [
      patch(
        'src/core/cluster/membership.ts',
        "role === 'member' && status !== 'left' && status !== 'removed';",
        "role === 'member' && status !== 'removed';",
      ),
    ],
    profile: 'membership',
  },
  {
    rule: 'leave-heard',
    without: 'of two that leave at once, one has to stay',
    failure: 'WriteLost',
    patches: [
      patch(
        'src/core/replica/members/leaving.ts',
        "return status === 'up' || status === 'joining';",
        "return status !== 'removed';",
      ),
    ],
    profile: 'membership',
  },
  {
    rule: 'not-waited-for',
    without: 'removal is final, whatever the node says of itself later',
    failure: 'GhostsLeft',
    patches: [
      patch(
        'src/core/cluster/node-table.ts',
        'return removal ? {',
        'return removal && record.entry.incarnation <= 1 ? {',
      ),
    ],
    profile: 'membership',
  },
  {
    rule: 'leaf-counts',
    without: 'a member reports only the dots that the other member has',
    failure: 'FalseAcknowledgement',
    patches: [patch('src/core/replica/leaves/leaf-quorums.ts', '.minus(peer.behind);', ';')],
    profile: 'quorums',
  },
  {
    rule: 'durable-ack',
    without: 'an acknowledgement counts once it is durable',
    failure: 'FalseAcknowledgement',
    patches: [
      patch(
        'src/core/quorum/requests.ts',
        'if (durable < pending.batch || !pending.missing.delete(node)) return;',
        'if (durable < 0 || !pending.missing.delete(node)) return;',
      ),
    ],
    profile: 'quorums',
  },
  {
    rule: 'answer-alive',
    without: 'a read below a floor is answered with what is alive',
    failure: 'StaleRead',
    patches: [
      patch(
        'src/core/sync/answers.ts',
        'const alive = isBelow(behind, engine.watermarks) ? new Clock() : null;',
        'const alive = null as Clock | null;',
      ),
    ],
    profile: 'quorums',
  },
  {
    rule: 'dead-covered',
    without: 'what a read has found dead is covered by what the answerer had seen',
    failure: 'EqualClocks',
    patches: [patch('src/core/sync/receiver.ts', 'dead, decodeClock(seen));', 'dead, new Clock());')],
    profile: 'quorums',
  },
  {
    rule: 'down-grounds',
    without: 'down has grounds, not silence alone',
    failure: 'WronglyDown',
    patches: [patch('src/core/cluster/detector.ts', 'if (!isConfirmed && !isUnreachable) return null;', '')],
    profile: 'verdicts',
  },
  {
    rule: 'down-grounds',
    without: 'dials decide only if none of the others hears it',
    failure: 'WronglyDown',
    patches: [
      patch(
        'src/core/cluster/detector.ts',
        'const isUnreachable = peer.dialFailures >= dialFailuresMin && hearing.length === 0;',
        'const isUnreachable = peer.dialFailures >= dialFailuresMin;',
      ),
    ],
    profile: 'verdicts',
  },
  {
    rule: 'down-grounds',
    without: 'a node that has paused counts the pause as the silence of no peer',
    failure: 'WronglyDown',
    patches: [
      patch('src/core/cluster/detector.ts', '    this.#pausedMs += lateMs;\n', ''),
      patch('src/core/cluster/detector.ts', '    this.#pausedSinceTickMs += lateMs;\n', ''),
      patch('src/core/cluster/detector.ts', '    if (lateMs >= 1_000 * this.#options.sleepS) this.#wake();\n', ''),
    ],
    profile: 'verdicts',
  },
  {
    rule: 'down-grounds',
    without: 'heartbeats are heard',
    failure: 'WronglyDown',
    patches: [patch('src/core/replica/members/monitor.ts', '    this.detector.heartbeat(node, now.monoMs);\n', '')],
    profile: 'verdicts',
  },
  {
    rule: 'known-members',
    without: 'how many there are is unknown until one of them has told',
    failure: 'StaleRead',
    patches: [
      patch(
        'src/core/replica/members/roster.ts',
        'return this.#hasReceivedTable || (this.#isAlone && this.#areAllKnown());',
        'return this.#core.identity.isKnown;',
      ),
    ],
    profile: 'quorums',
  },
  {
    rule: 'one-of-all',
    without: 'who may lack what all members have asks one of them first',
    failure: 'SessionBackwards',
    patches: [
      patch(
        'src/core/quorum/requests.ts',
        'if (!isWhole && !this.#core.holders.isOneOfAll())',
        'if (this.#last < 0 && !isWhole)',
      ),
      ...PARTIAL_TOKENS,
    ],
    profile: 'sessions',
  },
  {
    rule: 'known-members',
    without: 'of whom nobody has told, nobody can say what they have',
    failure: 'SessionBackwards',
    patches: [
      patch('src/core/replica/members/seen.ts', '  if (core.holders.copies() === null) return seen;\n', ''),
      ...PARTIAL_TOKENS,
    ],
    profile: 'sessions',
  },
  {
    rule: 'token-maker',
    without: 'a token names who made it',
    failure: 'SessionBackwards',
    patches: [
      patch(
        'src/core/replica/members/seen.ts',
        'if (run !== undefined && others.some((other) => other?.has(run.actor, 1) === true))',
        'if (run !== undefined && others.length < 0)',
      ),
      ...PARTIAL_TOKENS,
    ],
    profile: 'sessions',
  },
  {
    rule: 'marker',
    without: 'only a completed round delivers a marker',
    failure: 'SessionBackwards',
    patches: [patch('src/core/replica/members/base-maker.ts', '    this.#write(setRegister(MARKERS, 1, 0));\n', '')],
    profile: 'sessions',
  },
  {
    rule: 'answer-alive',
    without: 'what is alive counts only with all records that were told beside it',
    failure: 'Vanished',
    patches: [
      patch('src/core/sync/receiver.ts', 'if (this.#link.refused > this.#before) {', 'if (this.#number < 0) {'),
    ],
    profile: 'slow',
  },
  {
    rule: 'leaf-grant',
    without: 'what one sends outside its grant is refused',
    failure: 'CauseNotShown',
    patches: [
      patch(
        'src/core/sync/validation/leaf-trust.ts',
        '    for (const record of records) if (!record.path.startsWith(NOTICES)) this.#rights.check(record);\n',
        '',
      ),
    ],
    profile: 'leaves',
  },
  {
    rule: 'removal-seen',
    without: 'what a peer sends is taken in after what is there was removed',
    failure: 'UninvitedWrite',
    patches: [
      patch(
        'src/core/replica/events.ts',
        'arriving: (records) => this.#parts.removals.settleRecords(records),',
        'arriving: (records) => undefined,',
      ),
    ],
    profile: 'removals',
  },
  {
    rule: 'removal-seen',
    without: 'who writes to a record removes first what is there',
    failure: 'UninvitedWrite',
    patches: [patch('src/core/replica/components.ts', 'this.removals.settle(paths)', '{}')],
    profile: 'removals',
  },
  {
    rule: 'removal-seen',
    without: 'what expires meanwhile is removed with the rest',
    failure: 'UninvitedWrite',
    patches: [
      patch(
        'src/core/replica/components.ts',
        'isLeftAlone: (path) => this.removals.notes.isAbout(path),',
        'isLeftAlone: (path) => false,',
      ),
    ],
    profile: 'removals',
  },
  {
    rule: 'earlier-clock',
    without: 'what was removed before a leaf held more does not come back',
    failure: 'CameBack',
    patches: [
      patch(
        'crdts/engine/engine.ts',
        'const clock = earlier === null ? this.clock : union(this.clock, earlier);',
        'const { clock } = this;',
      ),
    ],
    profile: 'prefixes',
  },
  {
    rule: 'earlier-clock',
    without: 'records are sent with all that covers them',
    failure: 'CameBack',
    patches: [
      patch(
        'crdts/engine/engine.ts',
        'return earlier === null ? own : sumOf(own, this.#contexts.lackingOutside(record, earlier));',
        'return own;',
      ),
    ],
    profile: 'prefixes',
  },
  {
    rule: 'narrow-safe',
    without: 'nothing is let go that no member has',
    failure: 'ResidueLeft',
    patches: [
      patch('src/core/replica/leaves/holding.ts', 'if (this.#hasAll(link)) return', 'if (link.isReady) return'),
    ],
    profile: 'prefixes',
  },
  {
    rule: 'discard-confirmed',
    without: 'only a member that has confirmed completes the unconfirmed writes',
    failure: 'DeliveredWithheld',
    profile: 'rights',
    patches: [
      patch(
        'src/core/replica/outcomes/withholding.ts',
        'this.#settling === undefined && this.#confirmedBy.has(link.info?.node)',
        'this.#settling === undefined',
      ),
    ],
  },
  {
    rule: 'confirm-fresh',
    without: 'every member answers before one confirms',
    failure: 'DeliveredWithheld',
    profile: 'rights',
    patches: [
      patch('src/core/replica/leaves/confirmations.ts', 'unansweredCount: links.length', 'unansweredCount: 0'),
      patch('src/core/replica/leaves/confirmations.ts', 'poll.unansweredCount--;', ''),
    ],
  },
  {
    rule: 'confirm-fresh',
    without: 'a member catches up with the answers before it confirms',
    failure: 'DeliveredWithheld',
    profile: 'rights',
    patches: [patch('src/core/replica/leaves/confirmations.ts', 'poll.awaited.addAll(link.peer.ahead);', '')],
  },
  {
    rule: 'confirm-fresh',
    without: 'a member does not confirm the writes of a leaf that has met a node unknown to it',
    failure: 'DeliveredWithheld',
    profile: 'rights',
    patches: [
      patch('src/core/replica/leaves/confirmations.ts', 'identity.nodeOf(actor) === null', 'false'),
      NOTHING_KEPT,
    ],
  },
  {
    rule: 'confirm-fence',
    without: "a member that is polled closes the leaf's earlier links",
    failure: 'DeliveredWithheld',
    profile: 'rights',
    patches: [patch('src/core/replica/leaves/confirmations.ts', 'request >= FIRST_REQUEST &&', 'false &&')],
  },
  {
    rule: 'narrow-actor',
    without: 'a leaf speaks no more for what it has let go',
    failure: 'Vanished',
    patches: [patch('src/core/replica/leaves/holding.ts', 'identity.disown();\n', '')],
    profile: 'prefixes',
  },
  {
    rule: 'document-whole',
    without: 'all that the peer lacks of a document goes together',
    failure: 'ReadsLess',
    profile: 'documents',
    patches: [patch('src/core/sync/flow/outbox.ts', 'all = this.#withDocuments(records)', 'all = records')],
  },
  {
    rule: 'document-whole',
    without: 'with a part of it, all is refused',
    failure: 'ReadsLess',
    profile: 'documents',
    patches: [
      patch(
        'src/core/sync/receiver.ts',
        'if (isRefused) valid = valid',
        'if (isRefused && valid.length < 0) valid = valid',
      ),
    ],
  },
  {
    rule: 'whole-seat',
    without: 'who goes on in a seat has all that the member had when it gave it',
    failure: 'DotReused',
    patches: [patch('src/core/replica/leaves/own-writer-id.ts', 'if (!isWhole || ', 'if (')],
    profile: 'visits',
  },
  {
    rule: 'whole-seat',
    without: 'a seat is kept only where all is that its leaf had seen',
    failure: 'DotReused',
    patches: [patch('src/core/replica/leaves/writer-ids.ts', 'if (link.peer.ahead.isEmpty) ', '')],
    profile: 'visits',
  },
  {
    rule: 'one-seat',
    without: 'a seat is given once',
    failure: 'DotReused',
    patches: [
      patch(
        'src/core/replica/leaves/writer-ids.ts',
        '    this.#left.delete(writerId.node);\n    this.#asking',
        '    this.#asking',
      ),
    ],
    profile: 'visits',
  },
  {
    rule: 'view-whole',
    without: 'a view waits while the store lacks a cause',
    failure: 'CauseNotShown',
    patches: [patch('src/app/live/cause-wait.ts', 'return store.hasCausalContext && ', 'return false && ')],
  },
  {
    rule: 'view-whole',
    without: 'a view keeps the earlier version of a record',
    failure: 'CauseNotShown',
    patches: [
      patch(
        'crdts/records/records.ts',
        'this.changing?.(path);',
        'if (before.entries.length === 0) this.changing?.(path);',
      ),
    ],
  },
  {
    rule: 'refusal-unseen',
    without: 'a refused write is never joined',
    failure: 'RefusedSeen',
    ruled: 'a refused write reverts, and nobody else holds it',
    patches: [
      patch(
        'src/core/replica/rules/validation/batch-validator.ts',
        'if (refusal !== null) this.#revert(changed, refusal);\n    else {',
        '{',
      ),
    ],
  },
  {
    rule: 'refusal-unseen',
    without: 'a copy gives the writer the old value back',
    failure: 'Diverged',
    ruled: 'a refused write reverts, and nobody else holds it',
    patches: [
      patch(
        'src/core/replica/rules/compensation/compensations.ts',
        'this.#values.revert(path, removed,',
        'this.#values.revert(path, [],',
      ),
    ],
  },
  {
    rule: 'refusal-closed',
    without: 'a rule that throws refuses',
    failure: 'RefusedSeen',
    ruled: 'a refused write reverts, and nobody else holds it',
    patches: [
      patch(
        'src/core/replica/rules/validation/rule-runner.ts',
        'return { path, key, reason: FAILED };',
        'return null;',
      ),
    ],
  },
  {
    rule: 'refusal-whole',
    without: 'the events of a batch share a timestamp',
    failure: 'HalfRefused',
    ruled: 'megabytes of offline batches are each allowed or refused whole',
    patches: [patch('src/core/replica/writing.ts', 'time ??= this', 'time = this')],
  },
  {
    rule: 'refusal-whole',
    without: 'records are held until their batch is whole',
    failure: 'HalfRefused',
    ruled: 'megabytes of offline batches are each allowed or refused whole',
    patches: [
      patch(
        'src/core/replica/rules/receiving/held-records.ts',
        'if (this.#outstandingEvents().isEmpty) return',
        'if (number > 0) return',
      ),
    ],
  },
  {
    rule: 'refusal-whole',
    without: 'a full gate keeps the batch that may go on',
    failure: 'HalfRefused',
    ruled: 'megabytes of offline batches are each allowed or refused whole',
    patches: [
      patch('src/core/replica/rules/receiving/held-records.ts', '(batch) => batch.includes(last)', '() => false'),
    ],
  },
  {
    rule: 'refusal-covers',
    without: 'a correction covers the events that the round has skipped',
    failure: 'Diverged',
    ruled: 'a value that one member has accepted is removed when another refuses its overwrite early in a round',
    patches: [patch('src/core/replica/rules/receiving/held-records.ts', 'if (skipped.isEmpty) continue;', 'continue;')],
  },
  {
    rule: 'refusal-whole',
    without: 'the rest of a batch that another member has refused waits',
    failure: 'RefusedSeen',
    ruled: 439,
    patches: [
      patch(
        'src/core/replica/rules/receiving/held-records.ts',
        '= this.#waitForRefusalsElsewhere(isAllSent);',
        '= () => false;',
      ),
    ],
  },
  {
    rule: 'refusal-once',
    without: 'a tombstone names how much of the chain is refused in all',
    failure: 'Miscounted',
    ruled: 'two members refuse one addition',
    patches: [
      patch(
        'src/core/replica/rules/compensation/counters.ts',
        'subtracted.raise(chain, sum(subtractedBefore.of(chain), excess(chain, from)));',
        'this.#writeAgain(path, { original: { actor: this.#engine.actor ?? chain.actor, n: 1 }, generation: 1, stretch: { from: ZERO, to: { plus: 0, minus: chain.plus - from.plus } } }, null);',
      ),
    ],
  },
  {
    rule: 'refusal-once',
    without: 'one of two copies of a chain is cancelled',
    failure: 'Miscounted',
    ruled: 'two members refuse one reset, twice',
    patches: [
      patch(
        'src/core/replica/rules/compensation/counters.ts',
        'some(([, other]) => overlaps(compensatingValue, other))',
        'some(() => false)',
      ),
    ],
  },
  {
    rule: 'refusal-once',
    without: 'one of two copies of a value is removed',
    failure: 'Diverged',
    ruled: 'two members refuse one write, and one copy remains',
    patches: [patch('src/core/replica/rules/compensation/values.ts', 'if (spare.length > 0)', 'if (spare.length < 0)')],
  },
  {
    rule: 'refusal-follows',
    without: "a peer's delete of the original removes the copy",
    failure: 'OtherUndone',
    ruled: 'an offline delete outlasts the refusals that it had not seen',
    patches: [
      patch(
        'src/core/replica/rules/compensation/values.ts',
        'return !isCauseUnclear || later.some((each) => hadSeen(each, original));',
        'return false;',
      ),
    ],
  },
  {
    rule: 'refusal-follows',
    without: 'a copy is removed on arrival if its original was deleted here',
    failure: 'OtherUndone',
    ruled: 'a member that has deleted a value never shows its copy',
    patches: [
      patch(
        'src/core/replica/rules/compensation/values.ts',
        'if (!wasCovered(compensatingValue.original) ||',
        'if (wasCovered(compensatingValue.original) ||',
      ),
    ],
  },
  {
    rule: 'refusal-follows',
    without: 'only a delete that had seen the original removes the copy',
    failure: 'OtherUndone',
    ruled: 'a delete that had not seen a value does not remove its copy',
    patches: [
      patch(
        'src/core/replica/rules/compensation/values.ts',
        'later.length === 0 || !theirCoverage.has(original.actor, original.n)',
        'later.length === 0',
      ),
      patch('src/core/replica/rules/receiving/pre-join.ts', 'return start === null ||', 'return true ||'),
    ],
  },
  {
    rule: 'refusal-follows',
    without: 'a concurrent reset adds to the correction of a counter',
    failure: 'OtherUndone',
    ruled: 'an offline reset outlasts a refused addition',
    patches: [
      patch(
        'src/core/replica/rules/compensation/counters.ts',
        'if (reset.has(chain)) due',
        'if (!reset.has(chain)) due',
      ),
    ],
  },
  {
    rule: 'refusal-follows',
    without: "a leaf's tombstone names what it deleted",
    failure: 'OtherUndone',
    ruled: 'a delete that a copy has overtaken removes it only if it had seen the original',
    patches: [patch('src/core/replica/writing.ts', 'expires: names[0] ?? 0', 'expires: 0')],
  },
  {
    rule: 'refusal-follows',
    without: 'a copy stays if it is unclear what a delete had seen',
    failure: 'OtherUndone',
    ruled: 'a delete that a copy has overtaken removes it only if it had seen the original',
    patches: [
      patch('src/core/replica/rules/compensation/values.ts', 'event.expires === entry.time', 'mayHaveSeen(event, dot)'),
    ],
  },
  {
    rule: 'refusal-follows',
    without: 'a reset is judged with its effect on copies',
    failure: 'NotReverted',
    ruled: 'a reset of the original is validated by what it does to the copy',
    patches: [patch('src/core/replica/rules/validation/rule-runner.ts', 'counters.settled(each)', 'each')],
  },
  {
    rule: 'refusal-once',
    without: "a leaf's members take turns to refuse a reset",
    failure: 'Miscounted',
    ruled: 'the members of a leaf take turns to refuse a reset, so nobody counts it twice',
    patches: [patch('src/core/replica/rules/receiving/held-records.ts', " && turnStep === 'proceed')", ')')],
  },
  {
    rule: 'refusal-time',
    without: 'a copy keeps the timestamp of its original',
    failure: 'OtherUndone',
    ruled: 'a copy loses against a write that would have beaten the original',
    patches: [
      patch('src/core/replica/rules/compensation/values.ts', 'body, expires }) }, time);', 'body, expires }) });'),
    ],
  },
  {
    rule: 'refusal-waits',
    without: 'a forwarded write is not refused',
    failure: 'OtherUndone',
    ruled: 'a write that a leaf only forwards is not refused',
    patches: [
      patch(
        'src/core/replica/rules/validation/missing-events.ts',
        "if (missing.isEmpty) return 'proceed';",
        "return 'proceed';",
      ),
      NOTHING_KEPT,
    ],
  },
  {
    rule: 'refusal-waits',
    without: 'a refusal waits for the value that it must restore',
    failure: 'Diverged',
    ruled: 'a refusal restores a value that the member had not received',
    patches: [
      patch(
        'src/core/replica/rules/validation/missing-events.ts',
        "wait.state === 'answered' && hasTimedOut",
        'hasTimedOut',
      ),
      NOTHING_KEPT,
    ],
  },
  {
    rule: 'refusal-removals',
    without: "the dead dots of a leaf's full round are judged",
    failure: 'NotReverted',
    ruled: 'a delete without a tombstone is validated',
    patches: [
      patch(
        'src/core/sync/receiver.ts',
        'this.gate?.validateRemovals(round.dead, isInTarget, round.target) === false',
        'false',
      ),
    ],
  },
  {
    rule: 'refusal-unseen',
    without: 'an event takes the place of a refused dot, so that rounds find its record',
    failure: 'Diverged',
    ruled: 'megabytes of offline batches are each allowed or refused whole',
    patches: [
      patch('src/core/replica/rules/compensation/values.ts', 'if (removed.length === 0) this.#remove(path, []);', ''),
    ],
  },
  {
    rule: 'refusal-removals',
    without: 'a record without a new event is judged',
    failure: 'Diverged',
    ruled: 'a delete by an empty record is validated',
    patches: [
      patch(
        'src/core/replica/rules/validation/batch-validator.ts',
        'if (path === undefined) return null;',
        'if (path === undefined || changes.every(({ added }) => added.length === 0)) return null;',
      ),
    ],
  },
  {
    rule: 'upload-first',
    without: 'rounds wait for the upload',
    failure: 'Misjudged',
    ruled: 1,
    isUploading: true,
    patches: [patch('src/core/sync/sender.ts', 'if (this.#isUploading) return;', '')],
  },
  {
    rule: 'upload-first',
    without: 'a replaced event is kept',
    failure: 'Misjudged',
    ruled: 3,
    isUploading: true,
    patches: [
      patch('src/core/sync/upload/history.ts', 'if (unsent.length === 0) return;', 'if (unsent.length >= 0) return;'),
    ],
  },
  {
    rule: 'upload-order',
    without: 'what was sent behind a refused message is refused too',
    failure: 'HalfSent',
    ruled: 22,
    isUploading: true,
    patches: [patch('src/core/sync/upload/receive.ts', 'if (message.acked < link.refused) return false;', '')],
  },
  {
    rule: 'upload-later',
    without: 'a batch does not cover the later events of its leaf',
    failure: 'Misjudged',
    ruled: 3,
    isUploading: true,
    patches: [patch('src/core/sync/upload/receive.ts', 'peer.ahead.minus(unsent)', 'peer.ahead')],
  },
  {
    rule: 'upload-one-validator',
    without: 'a second member waits for the verdicts of the first',
    failure: 'Miscounted',
    ruled: 'the members of a leaf take turns to refuse a reset, so nobody counts it twice',
    isUploading: true,
    patches: [patch('src/core/sync/upload/turn.ts', 'if (link.info?.appliesRules !== true) return 0;', 'return 0;')],
  },
  {
    rule: 'upload-spared',
    without: 'a batch removes only what it had seen',
    failure: 'OtherUndone',
    ruled: 'a batch does not remove a value that only a later, refused batch had seen',
    isUploading: true,
    patches: [patch('src/core/sync/upload/batch-reader.ts', 'of dotsOf(spared))', 'of dotsOf(new Clock()))')],
  },
  {
    rule: 'upload-forwards',
    without: 'a replaced value travels without the events of others',
    failure: 'CameBack',
    ruled: 'a replaced value is not sent together with the event of another node that has replaced it',
    isUploading: true,
    patches: [patch('src/core/sync/upload/batch-reader.ts', '(isCurrent || (', '(true || (')],
  },
  {
    rule: 'refusal-whole',
    without: 'a batch that a lost right has split is refused',
    failure: 'HalfRefused',
    ruled: 'a batch that a lost right has split is refused whole, and the next one arrives',
    isUploading: true,
    patches: [
      patch('src/core/replica/rules/receiving/gate.ts', 'isSplit ? SPLIT : dependsOnRefused', 'dependsOnRefused'),
    ],
  },
  {
    rule: 'refusal-follows',
    without: "a leaf's next write removes the copy that its refused write has caused",
    failure: 'Misjudged',
    ruled: 5,
    isUploading: true,
    patches: [
      patch(
        'src/core/replica/rules/compensation/values.ts',
        'return writer !== null && latest',
        'return writer === undefined && latest',
      ),
    ],
  },
  {
    rule: 'stock-share',
    without: 'a take needs a share',
    failure: 'Oversold',
    profile: 'stocks',
    patches: [
      patch(
        'crdts/stocks/stock.ts',
        'this.#spendable(amount).take(writer, amount)',
        'this.#ledger.take(this.#ledger.holders.find((each) => this.#ledger.shareOf(each) >= amount) ?? writer, amount)',
      ),
    ],
  },
  {
    rule: 'stock-share',
    without: 'a take lowers the share by its amount',
    failure: 'StockNotExact',
    profile: 'stocks',
    patches: [patch('crdts/stocks/stock.ts', 'takeHappened(writer, amount)', 'takeHappened(writer, 1)')],
  },
  {
    rule: 'stock-share',
    without: 'a take that has already happened needs none',
    failure: 'SaleRefused',
    profile: 'stocks',
    patches: [patch('crdts/stocks/stock.ts', 'this.#take(amount, hasHappened === true)', 'this.#take(amount, false)')],
  },
  {
    rule: 'stock-give',
    without: 'a member answers a request for a share',
    failure: 'StockUnavailable',
    profile: 'stocks',
    patches: [
      patch(
        'src/core/replica/stock/escrow-requests.ts',
        'this.#countRelayed(link, 1);',
        "if (core.role === 'member') return;\n    this.#countRelayed(link, 1);",
      ),
    ],
  },
  {
    rule: 'stock-give',
    without: 'a member that closes gives its shares away',
    failure: 'ShareKept',
    profile: 'stocks',
    patches: [patch('src/core/replica/stock/reviews.ts', 'shares.isResident && !isGivingAll', 'shares.isResident')],
  },
];
