/** `hearsay restore`: builds a data directory from backup files, and says how to start the node. */
import { openReadOnly, restore, type Restored, type RestoredSpaces } from '../../src/index.ts';
import { bytesText, exactCountText } from '../formats/format.ts';
import { PORT_DEFAULT } from '../input/arguments.ts';
import {
  isReachable,
  listeningFlags,
  OTHER_OPTIONS_NOTE,
  portFlag,
  type RestoredStart,
  restoredStart,
  rulesFor,
} from '../service/restored-start.ts';
import { interruptible } from '../system/interruptible.ts';
import { note, oneLine, print, printJson, warn } from '../output/output.ts';
import { ownCommand } from '../system/platform.ts';
import { Progress } from '../output/progress.ts';
import { counted } from '../formats/spaces-text.ts';
import { unheardText } from '../../src/api/diagnosis/freshness.ts';
import { WORDING } from '../formats/freshness-text.ts';

export interface RestoreOptions {
  readonly dir: string;
  readonly keepId?: boolean;
  readonly part?: readonly [i: number, n: number];
  readonly json?: boolean;
}

export async function restoreFiles(
  files: readonly string[],
  { dir, keepId, part, json }: RestoreOptions,
): Promise<void> {
  using progress = new Progress('restore', '', { textOf: bytesText });
  const restored = await interruptible((signal) =>
    restore({
      dir,
      files,
      keepId,
      part,
      signal,
      onProgress: ({ bytes, bytesTotal }) => progress.show(bytes, bytesTotal),
    }),
  );
  progress.end();
  if (json) return await printJson({ dir, ...restored });
  const { of, node, createdMs, dots, unheard } = restored;
  // A backup of one space names no node.
  const name = oneLine(of.name) || 'the backup';
  const who =
    keepId === true ? `restored ${name} with its original id` : `restored ${name} as new node ${node.slice(0, 8)}`;
  const events = `${exactCountText(dots)} events${restored.spaces === undefined ? '' : ' in the default space'}`;
  // `unheard` lists the members whose writes the backup may lack. The one that was heard longest ago comes first.
  await print(`${dir}: ${who}, as of ${new Date(unheard?.[0]?.heardMs ?? createdMs).toISOString()}, ${events}`);
  if (unheard !== undefined) warn(`The backup may lack ${unheardText(unheard, WORDING)}.`);
  const { commandFor } = await explainStart(dir, restored);
  if (restored.spaces !== undefined) reportSpaces(restored.spaces, commandFor);
  if (restored.spacesLeftOut !== undefined)
    note(
      `The backup lacks the leaf's ${counted(restored.spacesLeftOut, 'named space')}. They sync again when the app opens them.`,
    );
  if (restored.hasAgreementView !== true) return;
  note(
    `It has a view of agreed keys, leases and queues, but no vote. To make it a voter, see: ${ownCommand().client} agreement voters --help`,
    `If most voters are permanently gone, see: ${ownCommand().client} agreement recover --help`,
  );
}

/** Prints the command that starts the restored node, and the flags that the user may have to add to it. */
async function explainStart(dir: string, { of, role, space, hasKey }: Restored): Promise<RestoredStart> {
  await using store = await openReadOnly({ dir });
  const { members } = store.status();
  const original = members.find(({ node }) => node === of.node)?.addresses ?? [];
  const peers = members.filter(({ isCurrent, isSelf }) => isCurrent && !isSelf).flatMap(({ addresses }) => addresses);
  // If the backup does not say whether the cluster had a key, an address beyond loopback implies one, because a member
  // without a key listens only on loopback. Otherwise `needsKey` is undefined, which means unknown.
  const needsKey = hasKey ?? (isReachable([...original, ...peers]) || undefined);
  // A member dials the members that its store lists, so it needs --join only if the store lists no address of theirs.
  const join = peers.length === 0 ? ['Add --join with the URL of a member.'] : [];
  if (role === 'leaf') {
    const holding = space === undefined ? await portFlag(PORT_DEFAULT, false) : { space: [space] };
    const commands = restoredStart(dir, { role: ['leaf'], ...holding, ...(peers.length > 0 && { join: peers }) });
    note(
      `Start it with: ${commands.start}`,
      ...join,
      'If the cluster has a key, pass a token with --token-file or HEARSAY_TOKEN.',
    );
    return commands;
  }
  const listening = await listeningFlags(original.length > 0 ? original : peers, needsKey === true);
  const [rules, rulesNotes] = rulesFor(store.status());
  const commands = restoredStart(dir, { ...listening, ...(needsKey && { 'ask-key': [] }), ...rules });
  note(
    `Start it with: ${commands.start}`,
    ...rulesNotes,
    OTHER_OPTIONS_NOTE,
    ...join,
    ...(needsKey === true
      ? ['That asks for the cluster key. In a script, replace --ask-key with --key-file FILE.']
      : []),
    ...(needsKey === undefined ? ['Add --ask-key if the cluster has a key.'] : []),
    'The node catches up with another member before it sends anything. If all other members are permanently gone, restore with --lost-cluster instead, or add --alone.',
  );
  return commands;
}

function reportSpaces(
  { count: spaceCount, copies, missingSlots }: RestoredSpaces,
  commandFor: RestoredStart['commandFor'],
): void {
  const enable = commandFor(`spaces enable${copies === null ? '' : ` --copies ${copies}`}`);
  note(
    `It has ${counted(spaceCount, 'space')} to hand over to the cluster that it joins. If all old members are gone, remove them and run: ${enable}`,
  );
  if (missingSlots.length > 0)
    note(`The backup lacks the spaces of ${counted(missingSlots.length, 'slot')}, which other members held.`);
}
