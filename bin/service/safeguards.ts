/**
 * Keeps a restart from dropping a *safeguard*: an option whose absence nobody notices until data is lost or read by others.
 *
 * `start` compares its options with those of the last start (setup.ts). If one is missing, it refuses and prints the whole
 * command. It does not add the option itself: a command line then means the same in any directory, and a file in the data
 * directory never decides which code runs.
 */
import { shellQuote } from '../formats/format.ts';
import { filterFlags, type Flags, type Safeguard, wordsOf } from '../input/typed-flags.ts';
import { usageFailure } from '../output/failure.ts';
import { oneLine } from '../output/output.ts';
import { ownCommand } from '../system/platform.ts';
import { readSetup } from './setup.ts';

/** The options that switch each safeguard on, and all that belong to it. */
const OPTIONS: Readonly<Record<Safeguard, { readonly on: RegExp; readonly all?: RegExp }>> = {
  rules: { on: /^rules$/ },
  authorize: { on: /^authorize$/ },
  backend: { on: /^backend$/ },
  oidc: { on: /^oidc-/ },
  tls: { on: /^tls-/ },
  backups: { on: /^backups$/, all: /^backup/ },
  // With their defaults, the next backup may delete the older ones.
  'backup-keep': { on: /^backup-keep$/ },
  'backup-size': { on: /^backup-size$/ },
};

/** An empty value, as from an unset variable in a Compose file, counts as unset. */
const has = (flags: Flags, safeguard: Safeguard): boolean =>
  Object.entries(flags).some(([name, values]) => OPTIONS[safeguard].on.test(name) && values.some(Boolean));

/** Throws a usage failure if `typed` lacks a safeguard of the last start in `dir`, unless it is in `without`. */
export function checkSafeguards(dir: string, typed: Flags, without: readonly Safeguard[]): void {
  const both = without.find((each) => has(typed, each));
  if (both !== undefined) throw usageFailure(`--without ${both} contradicts another option.`, 'Omit one of the two.');
  const saved = savedFlags(dir);
  const isReplaced = (each: Safeguard): boolean => (each === 'rules' || each === 'authorize') && has(typed, 'backend');
  const isMoot = (each: Safeguard): boolean => each.startsWith('backup-') && !has(typed, 'backups');
  const dropped = (Object.keys(OPTIONS) as Safeguard[]).filter(
    (each) => has(saved, each) && !has(typed, each) && !isReplaced(each) && !isMoot(each) && !without.includes(each),
  );
  if (dropped.length === 0) return;
  const lacking = filterFlags(saved, (name) =>
    dropped.some((each) => (OPTIONS[each].all ?? OPTIONS[each].on).test(name)),
  );
  // `--backend` excludes the two options that it replaces.
  const kept = filterFlags(typed, (name) => !('backend' in lacking && (name === 'rules' || name === 'authorize')));
  const words = wordsOf({ ...kept, ...lacking, ...filterFlags(kept, (name) => name.startsWith('backup-')) }).flat();
  const names = Object.keys(lacking).map((name) => `--${name}`);
  const risk = dropped.some((each) => each.startsWith('backup-')) ? ' The default may delete older backups.' : '';
  throw usageFailure(
    `This node was last started with ${names.join(', ')}, which this command lacks.${risk}`,
    `To go on without, add "--without ${dropped.join(' ')}" once. Otherwise run: ${ownCommand().start} ${oneLine(words.map(shellQuote).join(' '))}`,
  );
}

/** A node must start even if the file is corrupt. */
function savedFlags(dir: string): Flags {
  try {
    return readSetup(dir)?.flags ?? {};
  } catch {
    return {};
  }
}
