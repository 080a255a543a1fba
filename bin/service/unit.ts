/**
 * Writes the systemd unit for a node (systemd.service(5), systemd.exec(5)).
 *
 * Unlike ops/hearsay.service, it runs as an ordinary user and leaves all files where they are. A copy of a certificate,
 * as from `LoadCredential=`, would miss its renewal. And the sandbox protects only the system's own directories: a list
 * of writable paths is resolved at the start, when the backup disk may be missing.
 */
import { usageFailure } from '../output/failure.ts';
import { oneLine } from '../output/output.ts';
import { wordsOf } from '../input/typed-flags.ts';
import { inputsOf, type Setup } from './setup.ts';
import type { User } from './user.ts';

export interface Service extends Setup {
  readonly dir: string;
  readonly user: User;
  /** The absolute paths of Node and of this program. */
  readonly runtime: string;
  readonly script: string;
}

/** Throws a usage failure for a value with a control character. */
export function unitOf(service: Service): string {
  const { dir, user, runtime, script, flags, cwd, authorities } = service;
  // systemd allows fewer characters in the first word than in the others.
  const program = PLAIN.test(runtime) ? [runtime] : ['/usr/bin/env', runtime];
  const command = [[...program, script, 'start'], ...wordsOf({ dir: [dir], ...flags })];
  const needed = new Set([dir, runtime, script, ...inputsOf(service)]);
  const underProtected = [dir, ...(flags['backups'] ?? [])].filter((path) => /^\/(usr|etc|boot|efi)\//.test(path));
  const capabilities = capabilitiesOf(service).join(' ');
  return [
    '# Made by "hearsay service". Run that again after you change the options, or move Node or hearsay.',
    '',
    '[Unit]',
    'Description=hearsay, a replicated key-value store',
    'After=network-online.target',
    'Wants=network-online.target',
    '# A backup disk is not listed: without it, the node starts and warns.',
    ...Array.from(needed, (path) => `RequiresMountsFor=${word(path)}`),
    '# Nobody may be there to start it again, so never give up.',
    'StartLimitIntervalSec=0',
    '',
    '[Service]',
    'Type=exec',
    `User=${text(user.name)}`,
    // This setting takes no quotes. The last slash protects a final space or backslash.
    `WorkingDirectory=-${text(cwd).replace(/\/?$/, '/')}`,
    'Environment=NODE_ENV=production',
    ...(authorities === null ? [] : [`Environment=${word(`NODE_EXTRA_CA_CERTS=${authorities}`)}`]),
    "# Put the secrets of the app's backend into this file, with mode 600.",
    'EnvironmentFile=-/etc/hearsay/hearsay.env',
    `ExecStart=${command.map((words) => words.map(argument).join(' ')).join(' \\\n  ')}`,
    '# After "hearsay leave", the node exits with 0 and stays off.',
    'Restart=on-failure',
    'RestartSec=5',
    'TimeoutStopSec=20',
    'UMask=0077',
    'LimitNOFILE=65536',
    '',
    `CapabilityBoundingSet=${capabilities}`,
    `AmbientCapabilities=${capabilities}`,
    ...underProtected.map((path) => `ReadWritePaths=${word(`-${path}`)}`),
    ...SANDBOX,
    '',
    '[Install]',
    'WantedBy=multi-user.target',
  ].join('\n');
}

const SANDBOX = [
  'ProtectSystem=full',
  'NoNewPrivileges=yes',
  'PrivateDevices=yes',
  'ProtectClock=yes',
  'ProtectControlGroups=yes',
  'ProtectKernelLogs=yes',
  'ProtectKernelModules=yes',
  'ProtectKernelTunables=yes',
  'RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK',
  'RestrictNamespaces=yes',
  'RestrictRealtime=yes',
  'RestrictSUIDSGID=yes',
  'LockPersonality=yes',
  'SystemCallFilter=@system-service',
  'SystemCallErrorNumber=EPERM',
];

function capabilitiesOf({ flags, user }: Service): string[] {
  const ports = ['port', 'console-port', 'lan-port', 'redis'].flatMap((name) => flags[name] ?? []).map(Number);
  return [
    ...(ports.some((port) => port > 0 && port < 1_024) ? ['CAP_NET_BIND_SERVICE'] : []),
    // After `sudo hearsay start`, the key belongs to the user who ran mkcert.
    ...(user.uid === 0 ? ['CAP_DAC_OVERRIDE'] : []),
  ];
}

// ---------------------------------------------------------------- quoting, as in systemd.syntax(7)

const PLAIN = /^[\w@+=:,./-]+$/;

/** Every setting expands `%`. Not every setting has an escape for a line break. */
function text(value: string): string {
  if (/\p{Cc}/u.test(value)) throw usageFailure(`A unit cannot hold the control character in ${oneLine(value)}.`);
  return value.replaceAll('%', '%%');
}

const word = (value: string): string => (PLAIN.test(value) ? value : `"${text(value).replace(/["\\]/g, '\\$&')}"`);

/** Only a command line expands `$`. */
const argument = (value: string): string => word(value).replaceAll('$', () => '$$');
