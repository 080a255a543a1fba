/** Fixed runs with write rules, for orders of events that the random runs of rules.ts reach seldom or never. */
import type { Path } from '../../../crdts/encoding/path.ts';
import { addToCounter, resetCounter } from '../../../crdts/types/counter.ts';
import { removeRecord } from '../../../crdts/types/register.ts';
import { refusalsIn } from '../../../src/core/replica/outcomes/stored-refusals.ts';
import { failure } from '../../../src/testing/kit/failure.ts';
import { BAD, counter, engineOf, register, RULE, RuledCluster, type RuledOptions, set, TOO_MUCH } from './simulate.ts';
import type { SimulatedNode } from '../../../src/testing/core/simulated-node.ts';
import { withRecord } from '../../../src/testing/core/tampering.ts';

export { simulateRules } from './simulate.ts';
export { simulateUploads } from './uploads.ts';

const KEY = register('k');
const ONLY_B = register('b');
/** The rule does not let a leaf delete these. */
const KEPT = register('k!');
const KEPT_BY_A = register('b!');
const KEPT_COUNT = counter('n!');

/** Two members and two leaves. Each leaf is connected to A. B allows writes to `ONLY_B` and `KEPT_BY_A`, and otherwise has A's rule. */
class Stage extends RuledCluster {
  readonly a: SimulatedNode;
  readonly b: SimulatedNode;
  readonly writer: SimulatedNode;
  readonly other: SimulatedNode;
  readonly #isUploading: boolean;

  constructor(seed: number, options: RuledOptions) {
    super(seed, [RULE, (write) => write.key === 'b' || write.key === 'b!' || RULE(write)], options);
    this.#isUploading = options.isUploading ?? true;
    [this.a, this.b] = this.members as [SimulatedNode, SimulatedNode];
    this.writer = this.cluster.processes.add('leaf');
    this.other = this.cluster.processes.add('leaf');
    this.heal();
  }

  wait(ms = 2_000): void {
    this.cluster.run(ms);
  }

  heal(): void {
    this.connectMembers();
    for (const leaf of [this.writer, this.other]) this.connect(leaf, this.a);
    this.wait();
  }

  expect(law: string, node: SimulatedNode, path: Path, expected: string): void {
    const found = this.read(node, path).slice(0, 40);
    if (found !== expected) failure(law, `${node.name} has "${found}" at ${JSON.stringify(path)}, not "${expected}".`);
  }

  /** Connects everything, and checks that all nodes end with this value. */
  end(law: string, path: Path, expected: string): void {
    this.heal();
    this.wait(45_000);
    this.checkConverged();
    this.expect(law, this.writer, path, expected);
  }

  isReady(node: SimulatedNode, peer: SimulatedNode): boolean {
    return this.cluster.processes
      .statusOf(node)
      .links.some((each) => each.node === peer.id && each.state === 'syncing');
  }

  /** Lets both members refuse the writer's next writes without hearing from each other, also through the writer. */
  refuseTwice(write: () => void): void {
    const { writer, cluster } = this;
    // A leaf uploads to the member that it met first. Pushes are refused in the order of the members' ids.
    const first = this.#isUploading || this.a.id < this.b.id ? this.a : this.b;
    this.connect(writer, this.b);
    this.wait();
    this.disconnect(this.a, [this.b]);
    cluster.directions.hold(first.index, writer.index, true, cluster.nowMs);
    write();
    this.wait(12_000);
    cluster.directions.hold(first.index, writer.index, false, cluster.nowMs);
    this.wait();
    for (const member of this.members)
      if (!('rules: refused' in this.cluster.processes.statusOf(member).counts))
        failure('NotRefused', `${member.name} has refused nothing.`);
  }
}

const SCRIPTS: Readonly<Record<string, (stage: Stage) => void>> = {
  'a refused write reverts, and nobody else holds it'(stage) {
    stage.write(stage.a, [set(KEY, 'old')]);
    stage.wait();
    stage.onStep = (node) => node !== stage.writer && stage.expect('RefusedSeen', node, KEY, 'old');
    stage.write(stage.writer, [set(KEY, BAD)]);
    stage.wait();
    stage.write(stage.writer, [set(KEY, 'throw')]);
    stage.end('NotReverted', KEY, 'old');
  },

  'megabytes of offline batches are each allowed or refused whole'(stage) {
    const pathsOf = (batch: number): Path[] => Array.from({ length: 7 }, (_, at) => register(`${batch}.${at}`));
    const value = 'v'.repeat(10_000);
    stage.disconnect(stage.writer);
    for (let batch = 0; batch < 40; batch++)
      stage.write(
        stage.writer,
        pathsOf(batch).map((path, at) => set(path, batch % 8 !== 0 && at === 6 ? BAD : value)),
      );
    stage.end('HalfRefused', KEY, '');
    for (let batch = 0; batch < 40; batch++)
      for (const path of pathsOf(batch))
        stage.expect('HalfRefused', stage.b, path, batch % 8 === 0 ? value.slice(0, 40) : '');
  },

  'two members refuse one write, and one copy remains'(stage) {
    stage.write(stage.a, [set(KEY, 'old')]);
    stage.refuseTwice(() => stage.write(stage.writer, [set(KEY, BAD)]));
    stage.end('Diverged', KEY, 'old');
  },

  'two members refuse one addition'(stage) {
    stage.write(stage.writer, [addToCounter(KEPT_COUNT, 5)]);
    stage.refuseTwice(() => stage.write(stage.writer, [addToCounter(KEPT_COUNT, TOO_MUCH)]));
    stage.expect('Miscounted', stage.writer, KEPT_COUNT, '5');
    stage.write(stage.writer, [addToCounter(KEPT_COUNT, 1)]);
    stage.end('Miscounted', KEPT_COUNT, '6');
  },

  'two members refuse one reset, twice'(stage) {
    stage.write(stage.writer, [addToCounter(KEPT_COUNT, 5)]);
    stage.write(stage.a, [addToCounter(KEPT_COUNT, -2)]);
    stage.wait();
    stage.onStep = (node) => node !== stage.writer && stage.expect('Miscounted', node, KEPT_COUNT, '3');
    for (let turn = 0; turn < 2; turn++) {
      stage.refuseTwice(() => stage.write(stage.writer, [resetCounter(KEPT_COUNT)]));
      stage.end('Miscounted', KEPT_COUNT, '3');
    }
  },

  'an offline delete outlasts the refusals that it had not seen'(stage) {
    stage.write(stage.a, [set(KEY, 'old')]);
    stage.wait();
    stage.disconnect(stage.other);
    stage.write(stage.other, [removeRecord(KEY)]);
    for (let turn = 0; turn < 2; turn++) {
      stage.write(stage.writer, [set(KEY, BAD)]);
      stage.wait();
    }
    stage.end('OtherUndone', KEY, '');
  },

  'a member that has deleted a value never shows its copy'(stage) {
    stage.write(stage.a, [set(KEY, 'old')]);
    stage.wait();
    stage.disconnect(stage.b);
    stage.write(stage.b, [removeRecord(KEY)]);
    stage.write(stage.writer, [set(KEY, BAD)]);
    stage.wait();
    stage.onStep = (node) => node === stage.b && stage.expect('OtherUndone', node, KEY, '');
    stage.end('OtherUndone', KEY, '');
  },

  'an offline reset outlasts a refused addition'(stage) {
    const path = counter('n');
    stage.write(stage.writer, [addToCounter(path, 5)]);
    stage.wait();
    stage.disconnect(stage.other);
    stage.write(stage.other, [resetCounter(path)]);
    stage.write(stage.writer, [addToCounter(path, TOO_MUCH)]);
    stage.wait();
    stage.write(stage.writer, [addToCounter(path, 2)]);
    stage.wait();
    stage.end('OtherUndone', path, '2');
  },

  'a delete that had not seen a value does not remove its copy'(stage) {
    stage.write(stage.a, [set(KEY, 'first')]);
    stage.wait();
    stage.disconnect(stage.other);
    stage.write(stage.a, [set(KEY, 'old')]);
    stage.wait();
    stage.write(stage.other, [removeRecord(KEY)]);
    stage.write(stage.writer, [set(KEY, BAD)]);
    stage.wait();
    stage.end('OtherUndone', KEY, 'old');
  },

  'a delete that a copy has overtaken removes it only if it had seen the original'(stage) {
    const { a, other, cluster } = stage;
    const seen = register('seen');
    stage.write(a, [set(KEY, 'first'), set(seen, 'old')]);
    stage.wait();
    stage.disconnect(other);
    stage.write(a, [set(KEY, 'old')]);
    stage.wait();
    stage.write(other, [removeRecord(KEY), removeRecord(seen)]);
    stage.write(stage.writer, [set(KEY, BAD), set(seen, BAD)]);
    stage.wait();
    // The connection delivers the copies, and breaks before the deletes have arrived.
    stage.onStep = (node) => {
      if (node === a && stage.isReady(a, other)) cluster.directions.hold(other.index, a.index, true, cluster.nowMs);
    };
    stage.connect(other, a);
    stage.wait();
    stage.onStep = () => {};
    stage.expect('Stalled', other, KEY, 'old');
    stage.expect('Stalled', a, seen, 'old');
    stage.disconnect(other);
    cluster.directions.hold(other.index, a.index, false, cluster.nowMs);
    stage.end('OtherUndone', KEY, 'old');
    stage.expect('OtherUndone', a, seen, '');
  },

  'a delete that copies have overtaken removes each value of a conflict that it had seen, and no other'(stage) {
    const { a, b, other, cluster } = stage;
    stage.disconnect(a, [b]);
    stage.write(b, [set(KEY, 'unseen')]);
    stage.wait();
    stage.write(stage.writer, [set(KEY, 'older')]);
    cluster.run(1);
    stage.write(other, [set(KEY, 'newer')]);
    stage.wait();
    stage.expect('Stalled', other, KEY, 'newer,older');
    stage.disconnect(other);
    stage.connectMembers();
    stage.wait();
    stage.write(other, [removeRecord(KEY)]);
    stage.write(stage.writer, [set(KEY, BAD)]);
    stage.wait();
    // The connection delivers the copies, and breaks before the delete has arrived.
    stage.onStep = (node) => {
      if (node === a && stage.isReady(a, other)) cluster.directions.hold(other.index, a.index, true, cluster.nowMs);
    };
    stage.connect(other, a);
    stage.wait();
    stage.onStep = () => {};
    stage.expect('Stalled', other, KEY, 'newer,older,unseen');
    stage.disconnect(other);
    cluster.directions.hold(other.index, a.index, false, cluster.nowMs);
    stage.end('OtherUndone', KEY, 'unseen');
  },

  'a reset of the original is validated by what it does to the copy'(stage) {
    stage.write(stage.a, [addToCounter(KEPT_COUNT, 5)]);
    stage.wait();
    stage.disconnect(stage.other);
    for (const leaf of [stage.writer, stage.other]) stage.write(leaf, [resetCounter(KEPT_COUNT)]);
    stage.wait();
    stage.end('NotReverted', KEPT_COUNT, '5');
  },

  'the members of a leaf take turns to refuse a reset, so nobody counts it twice'(stage) {
    stage.write(stage.a, [addToCounter(KEPT_COUNT, 5)]);
    for (const leaf of [stage.writer, stage.other]) stage.connect(leaf, stage.b);
    stage.onStep = (node) => {
      if (Number(stage.read(node, KEPT_COUNT)) > 5) failure('Miscounted', `${node.name} counts two copies.`);
    };
    for (const isPartitioned of [false, false, true]) {
      stage.wait(20_000);
      if (isPartitioned) stage.disconnect(stage.a, [stage.b]);
      stage.write(stage.writer, [resetCounter(KEPT_COUNT)]);
      stage.wait();
      stage.expect('NotReverted', stage.writer, KEPT_COUNT, '5');
    }
    stage.wait(30_000);
    stage.end('Miscounted', KEPT_COUNT, '5');
  },

  'a copy loses against a write that would have beaten the original'(stage) {
    stage.disconnect(stage.other);
    stage.write(stage.a, [set(KEY, 'old')]);
    stage.wait();
    stage.write(stage.other, [set(KEY, 'new')]);
    stage.wait();
    stage.write(stage.writer, [set(KEY, BAD)]);
    stage.wait();
    stage.end('OtherUndone', KEY, 'new,old');
  },

  'a write that a leaf only forwards is not refused'(stage) {
    stage.disconnect(stage.b);
    stage.write(stage.a, [set(KEY, BAD)]);
    stage.wait();
    stage.disconnect(stage.writer);
    stage.connect(stage.writer, stage.b);
    stage.write(stage.writer, [set(KEPT, 'mine')]);
    stage.wait(20_000);
    stage.expect('Stalled', stage.b, KEPT, 'mine');
    stage.expect('RefusedSeen', stage.b, KEY, '');
    stage.end('OtherUndone', KEY, BAD);
  },

  'a refusal restores a value that the member had not received'(stage) {
    stage.disconnect(stage.b);
    stage.write(stage.a, [set(KEY, 'new')]);
    stage.wait();
    stage.disconnect(stage.writer);
    stage.write(stage.writer, [set(KEY, BAD)]);
    stage.connect(stage.writer, stage.b);
    stage.wait(20_000);
    stage.connectMembers();
    stage.wait(45_000);
    stage.end('OtherUndone', KEY, 'new');
  },

  'a delete without a tombstone is validated'(stage) {
    stage.write(stage.a, [set(KEPT, 'old'), set(KEY, 'old'), addToCounter(KEPT_COUNT, 5)]);
    stage.wait();
    stage.disconnect(stage.writer);
    stage.write(stage.writer, [removeRecord(KEPT), removeRecord(KEY), resetCounter(KEPT_COUNT)]);
    const engine = engineOf(stage.writer);
    for (const { actor, n } of engine.tombstones(10)) engine.dropTombstone(actor, n);
    stage.end('NotReverted', KEPT, 'old');
    stage.expect('NotReverted', stage.b, KEPT_COUNT, '5');
    stage.expect('Stalled', stage.b, KEY, '');
  },

  'a delete by an empty record is validated'(stage) {
    const { a, writer, cluster } = stage;
    stage.write(a, [set(KEPT, 'old')]);
    stage.write(writer, [set(KEY, 'first')]);
    stage.wait();
    stage.write(writer, [set(KEPT, 'unsent')]);
    cluster.processes.syncAll(writer);
    for (const direction of cluster.directions.under(writer.index, a.index))
      for (let at = 0; at < direction.length; at++) {
        const bytes = direction.at(at);
        const emptied = bytes && withRecord(bytes, (record) => ({ ...record, entries: [] }));
        if (emptied) direction.replace(at, emptied);
      }
    stage.end('NotReverted', KEPT, 'old');
  },

  'a value that one member has accepted is removed when another refuses its overwrite early in a round'(stage) {
    const { a, b, writer, cluster } = stage;
    stage.write(writer, [set(KEY, 'old')]);
    stage.wait();
    stage.disconnect(writer);
    stage.connect(writer, b);
    stage.wait();
    cluster.directions.hold(b.index, a.index, true, cluster.nowMs);
    stage.write(writer, [set(KEY, 'first'), addToCounter(KEPT_COUNT, 5)]);
    stage.wait(1_500);
    stage.expect('Stalled', b, KEY, 'first');
    // The leaf keeps no history of what B has, so A gets a round. It is too large to be held until it completes.
    stage.disconnect(writer);
    stage.write(writer, [set(KEY, BAD), resetCounter(KEPT_COUNT)]);
    for (let at = 0; at < 15; at++) stage.write(writer, [set(register(`large/${at}`), 'x'.repeat(100_000))]);
    stage.connect(writer, a);
    const hasRefused = (): boolean => 'rules: refused' in cluster.processes.statusOf(a).counts;
    stage.onStep = (node) =>
      node === a && hasRefused() && cluster.directions.hold(writer.index, a.index, true, cluster.nowMs);
    stage.wait(4_000);
    stage.onStep = () => {};
    // A leaf that uploads sends no round while B may still deliver those writes.
    if (writer.core?.history) {
      if (hasRefused()) failure('Misjudged', `${a.name} has validated without the earlier batch.`);
      cluster.directions.hold(b.index, a.index, false, cluster.nowMs);
      return stage.end('Diverged', KEY, 'first');
    }
    if (!hasRefused()) failure('NotRefused', `${a.name} has refused nothing.`);
    // B has the compensating write by now. The round completes before A hears of the first value.
    cluster.directions.hold(writer.index, a.index, false, cluster.nowMs);
    stage.wait();
    cluster.directions.hold(b.index, a.index, false, cluster.nowMs);
    stage.wait(500);
    for (const path of [KEY, KEPT_COUNT]) stage.expect('Diverged', b, path, stage.read(a, path));
    stage.end('Diverged', KEY, 'old');
  },

  'of two members with different rules, the one that refuses prevails'(stage) {
    stage.write(stage.a, [set(ONLY_B, 'old')]);
    stage.connect(stage.writer, stage.b);
    stage.wait();
    stage.disconnect(stage.a, [stage.b]);
    stage.write(stage.writer, [set(ONLY_B, BAD)]);
    stage.end('Diverged', ONLY_B, 'old');
  },

  'a refusal also prevails against the delete of a conflict'(stage) {
    const { a, b, writer, cluster } = stage;
    stage.disconnect(a, [b]);
    for (const member of [a, b]) {
      stage.write(member, [set(KEPT_BY_A, member.name)]);
      stage.wait();
    }
    stage.connect(writer, b);
    stage.heal();
    stage.disconnect(a, [b]);
    cluster.directions.hold(a.index, writer.index, true, cluster.nowMs);
    stage.write(writer, [removeRecord(KEPT_BY_A)]);
    stage.wait(6_000);
    stage.expect('Stalled', b, KEPT_BY_A, '');
    cluster.directions.hold(a.index, writer.index, false, cluster.nowMs);
    stage.end('NotReverted', KEPT_BY_A, 'B,A');
  },

  'a leaf that left before the refusal gets its notice from another member'(stage) {
    const { a, b, writer, cluster } = stage;
    stage.connect(writer, b);
    stage.disconnect(a, [b]);
    stage.wait();
    cluster.directions.hold(a.index, writer.index, true, cluster.nowMs);
    stage.disconnect(writer, [b]);
    stage.write(writer, [set(KEY, BAD)]);
    stage.wait(500);
    stage.disconnect(writer);
    stage.connectMembers();
    stage.wait(1_000 * 60);
    stage.connect(writer, b);
    stage.wait();
    if ([...refusalsIn(engineOf(writer).store)].length === 0) failure('NotTold', 'The writer has no notice.');
    stage.expect('NotReverted', writer, KEY, '');
  },
};

/** These hold only for a leaf that uploads. */
const UPLOAD_SCRIPTS: Readonly<Record<string, (stage: Stage) => void>> = {
  'a batch does not remove a value that only a later, refused batch had seen'(stage) {
    const { a, writer, cluster } = stage;
    stage.disconnect(writer);
    stage.write(writer, [set(KEY, 'mine')]);
    stage.wait();
    stage.write(a, [set(KEY, 'theirs')]);
    // The connection delivers A's value, and breaks before the leaf's own has arrived.
    stage.onStep = (node) => {
      if (node === a && stage.isReady(a, writer)) cluster.directions.hold(writer.index, a.index, true, cluster.nowMs);
    };
    stage.connect(writer, a);
    stage.wait();
    stage.onStep = () => {};
    stage.expect('Stalled', writer, KEY, 'theirs,mine');
    stage.disconnect(writer);
    cluster.directions.hold(writer.index, a.index, false, cluster.nowMs);
    stage.write(writer, [set(KEY, BAD)]);
    stage.end('OtherUndone', KEY, 'theirs,mine');
  },

  'a replaced value is not sent together with the event of another node that has replaced it'(stage) {
    const { a, b, writer } = stage;
    stage.disconnect(b, [a]);
    // B stays connected and silent, so that the leaf keeps its history.
    stage.connect(writer, b);
    stage.wait();
    stage.cluster.directions.hold(writer.index, b.index, true, stage.cluster.nowMs);
    stage.write(writer, [set(KEY, 'first')]);
    stage.wait(3_000);
    stage.write(a, [set(KEY, 'theirs')]);
    stage.write(writer, [set(KEY, 'second'), set(KEPT, 'x'.repeat(200_000))]);
    stage.wait(500);
    stage.expect('Stalled', writer, KEY, 'second,theirs');
    stage.disconnect(writer);
    stage.cluster.directions.hold(writer.index, b.index, false, stage.cluster.nowMs);
    stage.onStep = (node) => {
      if (/^(?=.*first)(?=.*theirs)/.test(stage.read(node, KEY))) failure('CameBack', `${node.name} has both values.`);
    };
    stage.connect(writer, b);
    stage.wait();
    stage.end('Diverged', KEY, 'second,theirs');
  },

  "a delete after a refused overwrite removes the copy that another leaf's refusal has left"(stage) {
    const { a, writer, other, cluster } = stage;
    stage.write(a, [set(KEY, 'old')]);
    stage.wait();
    stage.disconnect(writer);
    stage.write(other, [set(KEY, BAD)]);
    stage.wait();
    stage.write(writer, [set(KEY, BAD)]);
    stage.write(writer, [removeRecord(KEY)]);
    // The connection delivers the copy, and breaks before the leaf's writes have arrived.
    stage.onStep = (node) => {
      if (node === a && stage.isReady(a, writer)) cluster.directions.hold(writer.index, a.index, true, cluster.nowMs);
    };
    stage.connect(writer, a);
    stage.wait();
    stage.onStep = () => {};
    stage.expect('Stalled', writer, KEY, 'old');
    stage.disconnect(writer);
    cluster.directions.hold(writer.index, a.index, false, cluster.nowMs);
    stage.end('OtherUndone', KEY, '');
  },

  "a leaf's delete removes its own copy after another leaf's refusal has copied that again"(stage) {
    const { a, writer, other, cluster } = stage;
    stage.write(a, [set(KEY, 'old')]);
    stage.wait();
    stage.disconnect(other);
    stage.write(other, [set(KEY, BAD)]);
    // The writer deletes its refused value before the copy reaches it, and the delete is lost with the connection.
    cluster.directions.hold(a.index, writer.index, true, cluster.nowMs);
    stage.write(writer, [set(KEY, BAD)]);
    stage.wait(500);
    cluster.directions.hold(writer.index, a.index, true, cluster.nowMs);
    stage.write(writer, [removeRecord(KEY)]);
    cluster.directions.hold(a.index, writer.index, false, cluster.nowMs);
    stage.wait(500);
    stage.expect('Stalled', writer, KEY, 'old');
    stage.disconnect(writer);
    cluster.directions.hold(writer.index, a.index, false, cluster.nowMs);
    stage.connect(other, a);
    stage.wait();
    stage.end('OtherUndone', KEY, '');
  },

  'a batch that a lost right has split is refused whole, and the next one arrives'(stage) {
    const [lost, kept, later] = [register('a/1'), register('b/1'), register('b/2')];
    stage.write(stage.a, [set(kept, 'old')]);
    stage.wait();
    stage.disconnect(stage.writer);
    stage.write(stage.writer, [set(lost, 'new'), set(kept, 'new')]);
    stage.write(stage.writer, [set(later, 'new')]);
    stage.cluster.rights.regrant(stage.writer, ['b/'], ['']);
    stage.onStep = (node) => node !== stage.writer && stage.expect('HalfRefused', node, kept, 'old');
    // The leaf closes its link at each step of withholding.
    for (let turn = 0; turn < 4; turn++) stage.heal();
    stage.end('HalfRefused', kept, 'old');
    stage.expect('HalfRefused', stage.b, lost, '');
    stage.expect('Stalled', stage.b, later, 'new');
  },
};

export const RULE_SCRIPT_NAMES: readonly string[] = Object.keys(SCRIPTS);
export const UPLOAD_SCRIPT_NAMES: readonly string[] = Object.keys(UPLOAD_SCRIPTS);

/** The seed chooses the delays. Throws `SimulationFailure`. */
export const runRuleScript = (name: string, seed: number, options: RuledOptions = {}): void =>
  (SCRIPTS[name] ?? UPLOAD_SCRIPTS[name])?.(new Stage(seed, options));
