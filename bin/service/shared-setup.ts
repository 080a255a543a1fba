/**
 * What `hearsay invite` tells a new machine besides the key. A replacement that only joins has the data, but serves no
 * app, checks no rules and takes no backups.
 */
import type { Status } from '../../src/api/client/index.ts';
import { shellQuote } from '../formats/format.ts';
import { note, oneLine } from '../output/output.ts';
import { filterFlags, type Flags, wordsOf } from '../input/typed-flags.ts';
import { inputsOf, readSetup, type Setup } from './setup.ts';
import { ownCommand } from '../system/platform.ts';

/** `hearsay invite --json` prints this as `setup`, so the field names are public. */
export interface SharedSetup {
  /** The words to add to `hearsay start`. */
  readonly options: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** What to copy from this machine. */
  readonly files: readonly string[];
}

/** The options that members should agree on. The others describe one machine. */
const SHARED =
  /^(serve|mdns-name|cors|rules|authorize|backend|min-app-version|pace|swarm|lan-port|backups|(backup|tls|oidc)-.*)$/;

/** Without these, a member turns users away. So they are part of the command to join, and not only of the advice. */
const OF_APP = /^(rules|authorize|backend|oidc-.*)$/;

/** Stands for rules whose file is not known here. */
export const UNKNOWN_RULES: Flags = { rules: ['RULES_FILE'] };
export const RULES_NOTE =
  "The cluster has write rules. Replace RULES_FILE with their module, or that option with the app's --backend.";

/** Returns the start of the command that runs another member, given the options of this one. */
export function joinCommand(flags: Flags): string {
  const { start } = ownCommand();
  // A project's own script has these options, with paths that hold on any machine.
  const script = process.env['npm_lifecycle_event'] === 'start' ? (process.env['npm_lifecycle_script'] ?? '') : '';
  const lacking = filterFlags(
    flags,
    (name) => OF_APP.test(name) && flags[name]?.some(Boolean) === true && !script.includes(`--${name}`),
  );
  return [start, ...wordsOf(lacking).flat().map(shellQuote)].join(' ');
}

/** `status` is null for a stopped node, and `dir` for one in memory. `hasRules` says whether its cluster has write rules. */
export function sharedSetupOf(
  dir: string | null,
  status: Status | null,
  hasRules: boolean,
): [start: string, SharedSetup] {
  const own = dir === null ? UNKNOWN : setupIn(dir);
  // The port matters only as part of the app's origin.
  const flags = filterFlags(own.flags, (name) => SHARED.test(name) || (name === 'port' && 'serve' in own.flags));
  const areRulesUnknown = hasRules && !('rules' in flags || 'backend' in flags);
  const all = { ...reportedFlags(status), ...(areRulesUnknown && UNKNOWN_RULES), ...flags };
  const authorities = 'tls-cert' in all ? own.authorities : null;
  const setup = {
    options: wordsOf(all).flat(),
    environment: authorities === null ? {} : { NODE_EXTRA_CA_CERTS: authorities },
    files: inputsOf({ ...own, flags, authorities }),
  };
  return [joinCommand(all), setup];
}

export function noteSharedSetup({ options, environment, files }: SharedSetup): void {
  if (options.length === 0) return;
  note('', 'To set it up like the other members, add these options:', `  ${options.map(shellQuote).join(' ')}`);
  if (options.includes('RULES_FILE')) note(RULES_NOTE);
  for (const [name, value] of Object.entries(environment)) note('Set this variable:', `  ${name}=${shellQuote(value)}`);
  if (files.length > 0) note('Copy these from this machine first:', ...files.map((file) => `  ${oneLine(file)}`));
  note('To start it at boot, then run there: hearsay service');
}

const UNKNOWN: Setup = { flags: {}, cwd: '', authorities: null, hasToken: false };

/** Only warns if start.json cannot be read, because `hearsay invite` must still print the cluster's key. */
function setupIn(dir: string): Setup {
  try {
    return readSetup(dir) ?? UNKNOWN;
  } catch (error) {
    note(`warning: ${(error as Error).message}`);
    return UNKNOWN;
  }
}

/** The machine that died may be the only one that served the app. Its report has no paths, so these are placeholders. */
function reportedFlags(status: Status | null): Flags {
  const servers = status?.appServers ?? [];
  const server =
    servers.find(({ node }) => node === status?.node) ?? servers.find(({ mdns }) => mdns !== null) ?? servers[0];
  // Without a shared name, the URL may be that of a proxy.
  const url = server?.mdns && server.url !== null ? new URL(server.url) : undefined;
  return {
    ...(server && { serve: ['APP_DIRECTORY'] }),
    ...(url && { 'mdns-name': [url.hostname], port: [url.port || (url.protocol === 'https:' ? '443' : '80')] }),
    ...(server?.certificate && { 'tls-cert': ['CERTIFICATE_FILE'], 'tls-key': ['KEY_FILE'] }),
    ...(status?.backups && { backups: ['BACKUP_DIRECTORY'] }),
  };
}
