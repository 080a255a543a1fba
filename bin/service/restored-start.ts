/**
 * The command that starts a restored store. A backup does not record the options of its node, so they are inferred from the
 * addresses that the old members advertised.
 */
import { createServer } from 'node:net';
import type { StoreStatus } from '../../src/index.ts';
import { shellQuote } from '../formats/format.ts';
import { PORT_DEFAULT } from '../input/arguments.ts';
import { type Flags, wordsOf } from '../input/typed-flags.ts';
import { note } from '../output/output.ts';
import { isLoopbackHost, ownCommand } from '../system/platform.ts';
import { RULES_NOTE, UNKNOWN_RULES } from './shared-setup.ts';

export interface RestoredStart {
  readonly start: string;
  /** Returns another command, such as `recovery open`, for the node that `start` runs. */
  readonly commandFor: (words: string) => string;
}

export const OTHER_OPTIONS_NOTE =
  "Add the old member's other options, such as --backups, --tls-cert, --authorize or --serve. Devices look for it at an old address.";

/** Private and link-local addresses, and names that only a local network resolves. */
const ON_LAN = /^(10|192\.168|172\.(1[6-9]|2\d|3[01])|169\.254)(\.\d+)+$|^\[f[cde]|^[^.:]+$|\.(local|lan|home\.arpa)$/;

const urlsIn = (addresses: readonly string[]): URL[] =>
  addresses.filter((address) => URL.canParse(address)).map((address) => new URL(address));

/** Returns the options with which other machines find a member as they found the old ones. */
export function reachFlags(addresses: readonly string[]): Flags {
  const hosts = urlsIn(addresses)
    .map(({ hostname }) => hostname)
    .filter((host) => !isLoopbackHost(host));
  if (hosts.some((host) => ON_LAN.test(host))) return { lan: [] };
  return hosts.length > 0 ? { host: ['0.0.0.0'] } : {};
}

export const isReachable = (addresses: readonly string[]): boolean => Object.keys(reachFlags(addresses)).length > 0;

/** Adds the port of the first address. Without a key, a member may listen only on loopback. */
export async function listeningFlags(addresses: readonly string[], hasKey: boolean): Promise<Flags> {
  const isForOthers = hasKey && isReachable(addresses);
  const port = Number(urlsIn(addresses)[0]?.port || PORT_DEFAULT);
  return { ...(isForOthers && reachFlags(addresses)), ...(await portFlag(port, isForOthers)) };
}

/** The original node may still run on this machine, so a port that is in use is replaced. */
export async function portFlag(wanted: number, isForOthers: boolean): Promise<Flags> {
  const host = isForOthers ? '0.0.0.0' : '127.0.0.1';
  const port = (await freePort(wanted, host)) ?? (await freePort(0, host)) ?? wanted;
  if (port !== wanted) note(`Port ${wanted} is in use or not permitted here, so the command below has another.`);
  return port === PORT_DEFAULT ? {} : { port: [String(port)] };
}

function freePort(port: number, host: string): Promise<number | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy()).on('error', () => resolve(undefined));
    server.listen(port, host, () => {
      const taken = (server.address() as { port: number }).port;
      server.close(() => resolve(taken));
    });
  });
}

/** Returns the option that the restored member needs if its cluster has write rules, and a note that explains it. */
export const rulesFor = ({ writeRules }: Pick<StoreStatus, 'writeRules'>): [Flags, notes: string[]] =>
  writeRules === undefined ? [{}, []] : [UNKNOWN_RULES, [RULES_NOTE]];

export function restoredStart(dir: string, flags: Flags): RestoredStart {
  const { start, client } = ownCommand();
  const words = wordsOf({ dir: [dir], ...flags }).flat();
  const where = flags['port'] === undefined ? '' : ` --url http://127.0.0.1:${flags['port'][0]}`;
  return { start: [start, ...words.map(shellQuote)].join(' '), commandFor: (more) => `${client} ${more}${where}` };
}
