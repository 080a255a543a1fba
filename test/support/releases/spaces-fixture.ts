/** The fixture of a member with spaces, and of its backups. make-fixtures.ts includes it in each release. */
import { Engine } from '../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import { type BackupSince, BackupWriter } from '../../../src/runtime/backup/format.ts';
import { piecesOfMember } from '../../../src/runtime/backup/spaces-backup.ts';
import { writeList, writeSettings } from '../../../src/core/protocol/spaces.ts';
import { hex } from '../../../src/core/protocol/terms.ts';
import { withChecksum } from '../../../src/core/spaces/checked.ts';
import { CHANGED, keyOfSlot, LISTS, SETTINGS } from '../../../src/core/spaces/keys.ts';
import { written } from '../../../src/core/spaces/rows.ts';
import { StoredSpaces } from '../../../src/core/spaces/stored.ts';
import { rowOfStored } from '../../../src/core/spaces/stored-row.ts';
import { sha256 } from '../../../src/platform/system/hash.ts';
import { dump, load, type SpacesFixture, valuesOf } from './release.ts';
import { type WireNode, World } from '../replicas/wire.ts';

/** With `isChanged`, the member has a zone and a weight, and has gone from five copies to three: store format 6. */
export function makeSpacesFixture(beginMs: number, isChanged = false): SpacesFixture {
  const world = new World();
  world.beginMs = beginMs;
  const member = world.node('lambda', { hash: sha256 });
  member.replica.admin.standAlone(world.now());
  member.data.register('default').set(1);
  world.settle();
  const store = new MemoryStore();
  load(store, dump(member.store));
  const spaces = new StoredSpaces(store, sha256);
  const directory = spaces.directory();
  const { node } = member.replica;
  const put = (key: string, bytes: Uint8Array): void => store.put(key, withChecksum(key, bytes));
  const participant = { node, version: 1, isDraining: false };
  const site = { zone: 'rack-é', weight: 1.5 };
  const settings = isChanged
    ? { copies: 5, change: { version: 1, copies: 3 }, participants: [{ ...participant, site }] }
    : { copies: 3, participants: [participant] };
  put(
    SETTINGS,
    written((writer) => writeSettings(writer, settings)),
  );
  if (isChanged) put(CHANGED, new Uint8Array());

  const values: Record<string, readonly unknown[] | null> = {};
  const add = (name: string, write: (data: WireNode['data']) => void): void => {
    const writer = world.node(name, { hash: sha256 });
    write(writer.data);
    world.settle();
    const copy = directory.newCopy(name);
    load(spaces.copy(copy), dump(writer.store));
    directory.put(rowOfStored(name, copy, new Engine(spaces.copy(copy)), sha256), undefined);
    // A member has the lists of all slots. These few keep the fixture small.
    put(
      LISTS + keyOfSlot(spaces.slotOf(name)),
      written((to) =>
        writeList(to, [{ node, version: 1, state: 'ready', noted: [], ...(isChanged && { copies: [3, 5] }) }]),
      ),
    );
    values[name] = valuesOf(writer.replica, beginMs);
  };
  let since: BackupSince | null = null;
  const backup = (): string => {
    const writer = new BackupWriter();
    const pieces = [...piecesOfMember(store, since, sha256)].filter((piece) => piece !== null);
    if (pieces[0]?.type === 'header') since = pieces[0].header;
    return hex(Buffer.concat(pieces.map((piece) => writer.bytesOf(piece))));
  };

  add('team:1', (data) => data.register('title').set('Tea'));
  add('gone', (data) => data.register('title').set('Coffee'));
  const full = backup();
  add('équipe:2', (data) => {
    data.counter('visits').add(3);
    data.set('tags').add('red');
    data.set('tags').add('blue');
    data.set('tags').remove('blue');
  });
  // Its keys are still being erased.
  directory.markDeleted('gone');
  return { entries: dump(store), files: [full, backup()], values: { ...values, gone: null } };
}
