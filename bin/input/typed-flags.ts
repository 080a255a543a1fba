/** Keeps a command's options as they were typed, because parsing turns `6mo` into a number that no option accepts. */
import type { Command } from 'commander';

/** The values of each long option, without its dashes: `{ lan: [], port: ['443'] }`. */
export type Flags = Readonly<Record<string, readonly string[]>>;

/**
 * The options of `start` that are not saved in start.json (bin/service/setup.ts). A service repeats the saved ones at
 * every boot, where `--rejoin` would undo a removal, and `--qr` would log a secret.
 */
export const ONE_START: readonly string[] = ['dir', 'rejoin', 'ask-key', 'qr', 'json', 'without'];

/** The values of `start --without` (bin/service/safeguards.ts). */
export const SAFEGUARDS = [
  'rules',
  'authorize',
  'backend',
  'oidc',
  'tls',
  'backups',
  'backup-keep',
  'backup-size',
] as const;
export type Safeguard = (typeof SAFEGUARDS)[number];

/** Returns an object that fills while the command line is parsed. It includes options that a variable sets. */
export function recordFlags(command: Command): Flags {
  const flags: Record<string, string[]> = {};
  for (const option of command.options) {
    const name = option.name();
    const record = (value: string | undefined): void => {
      const earlier = option.variadic ? (flags[name] ?? []) : [];
      flags[name] = value === undefined ? [] : [...earlier, value];
    };
    command.on(`option:${name}`, record).on(`optionEnv:${name}`, record);
  }
  return flags;
}

/** Returns the words of a command line, in one list per option and value. */
export const wordsOf = (flags: Flags): string[][] =>
  Object.entries(flags).flatMap(([name, values]) =>
    values.length === 0
      ? [[`--${name}`]]
      : values.map((value) => (value.startsWith('-') ? [`--${name}=${value}`] : [`--${name}`, value])),
  );

export const filterFlags = (flags: Flags, isKept: (name: string) => boolean): Flags =>
  Object.fromEntries(Object.entries(flags).filter(([name]) => isKept(name)));
