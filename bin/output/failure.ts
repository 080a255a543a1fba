/**
 * How a command reports failure: a line that says what happened, a line that says what to do, and an exit code. Stack
 * traces are shown only by `start --log-level debug`.
 */
import { TLS_CODE } from '../../src/api/diagnosis/contact.ts';
import { jsonText } from './controls.ts';

/** The numbers are public: scripts test them (docs/inspect/COMMANDS.md). */
export const EXIT = {
  ok: 0,
  /** Not found, rejected by the node, or failed. */
  failed: 1,
  /** The command line is invalid. */
  usage: 2,
  /** No node responded. */
  unreachable: 3,
  /** `diff` could not determine whether the nodes are equal. */
  undecided: 4,
  /** A comparison was lost, or a lease is held. Nothing was changed. */
  lostComparison: 5,
  /** No majority of the voters is available, or no read quorum. The request was not executed. */
  noMajority: 6,
  /** The request may or may not have been executed. */
  outcomeUnknown: 7,
  /** A lease or a claim has ended. */
  leaseLost: 8,
  /** The write is stored and will replicate, but has missed its quorum. */
  kept: 9,
} as const;

export class Failure extends Error {
  override readonly name = 'Failure';
  readonly exitCode: number;
  /** The stable error code of the library or the HTTP API, or else a code of the CLI. */
  readonly code: string;
  readonly hint: string | undefined;
  /** Further lines of the message, which is one line itself. */
  readonly details: readonly string[];

  constructor(
    exitCode: number,
    code: string,
    message: string,
    { hint, details = [], cause }: { hint?: string; details?: readonly string[]; cause?: unknown } = {},
  ) {
    super(message, cause === undefined ? undefined : { cause });
    this.exitCode = exitCode;
    this.code = code;
    this.hint = hint;
    this.details = details;
  }
}

export const usageFailure = (message: string, hint?: string): Failure =>
  new Failure(EXIT.usage, 'Usage', message, hint === undefined ? {} : { hint });

/** Formats an error as a line of JSON, for standard error. */
export const jsonError = (code: string, message: string, hint?: string): string =>
  `${jsonText({ error: { code, message, ...(hint !== undefined && { hint }) } })}\n`;

/** Hints for the library and API errors that the user can fix, by error code. */
export const HINTS: Readonly<Record<string, string>> = {
  PortInUse:
    "Is a node already running? Choose another port with --port, or any free one with --port 0. Choose the console's with --console-port, and the one for Redis clients with --redis.",
  PortForbidden: 'Ports below 1024 are reserved on most systems. Choose another one with --port.',
  AddressUnavailable: 'Pass an address of this machine to --host, such as 127.0.0.1.',
  StorageLocked: 'Each node needs its own directory. Choose another one with --dir.',
  PathTooLong: 'Shorten the key. The key, its fields and the element may total at most 1 KiB.',
  AnswerInvalid: 'Check that --url or HEARSAY_URL points to a hearsay node.',
  RouteUnknown: 'If the node runs an older release than this command, upgrade it. See: hearsay status',
  AnswerTooLarge: 'Print it in pages: pass --type with --all, or with --limit and --after.',
  KeyRequired: 'Run "hearsay invite" on a node of the cluster to get the command that joins it.',
  KeyMissing: 'Start the node with --lan or --host so that it has a key and other nodes can join.',
  KeyFileExposed: 'Fix the permissions, then start the node again.',
  RoleChanged: 'Choose another directory for this role with --dir.',
  ClusterMismatch: 'Each cluster needs its own directory. Choose another one with --dir.',
  TokenRequired:
    'On the machine of the node, run this as its user or as root. Elsewhere, pass a token from "hearsay token create" with --token-file or HEARSAY_TOKEN.',
  TokenRefused:
    'A token is valid only for its own cluster. Run "hearsay token create" on the machine of one of its nodes.',
  TokenExpired: 'Run "hearsay token create" on the machine of a node to get a new token.',
  TokenRevoked: 'Run "hearsay token create" on the machine of a node to get a new token.',
  NotPermitted:
    "Get the required mode and prefix. Rights come from the token or, in a space, from the app's authorize function.",
  WriteRefused:
    'Correct the write. If only certain users may make it, pass --token-file with a token from "hearsay token issue", or write from the code of the server. Write rules apply to the owner and to admin tokens too.',
  NotRemoved:
    'Start the node without --rejoin. If it was removed while it was off, it then says so, and --rejoin works.',
  DependencyMissing: 'Install the package next to hearsay.',
  QuorumNotReached:
    'Run "hearsay status" to see which members are unreachable. To require fewer members, lower --w or --r. A write that you repeat counts twice, unless each try has the same --operation-id.',
  QuorumImpossible: 'Run "hearsay members" to list the members.',
  Timeout: 'Check "hearsay status". To wait longer, increase --timeout.',
  InvalidSession: 'Remove the session file to start a new session.',
  LeaveFailed: 'Run "hearsay status" to see which members are behind. To wait longer, increase --timeout.',
  MemberAlive:
    'Run "hearsay leave" on that machine. If you cannot, add --force; writes that only that node has are then lost.',
  RemoveSelf: 'Run "hearsay leave" instead.',
  NoMajority: 'Run "hearsay agreement status" to see which voters are missing.',
  OutcomeUnknown: 'Read the key or list the queue before you repeat the command.',
  AgreementConflict: 'See: hearsay agreement recover --help',
  AgreementFull: 'Delete agreed keys or jobs. See: hearsay agreement status',
  ShareUnreachable: 'Run "hearsay stock shares" to see who holds the rest. For a lost one: hearsay stock reclaim',
  FeedInUse: 'Run "hearsay feed list" to see where its consumer is connected.',
  SpaceUnavailable: 'Run "hearsay placement" to see which members are unreachable.',
  DirectoryNotWritable: "Change the directory's permissions. Or choose another one with --dir.",
};

/** Returns the hint of a failure without its advice of options that the command lacks. `flags` are the command's. */
export function fittedHint({ code, hint }: Failure, flags: readonly string[]): string | undefined {
  if (hint === undefined || hint !== HINTS[code]) return hint;
  const levels = ['--w', '--r'].filter((flag) => flags.includes(flag));
  const sentences = hint.replace('--w or --r', levels.join(' or ') || '--w').split(/(?<=[.?]) /);
  const fits = (sentence: string): boolean =>
    OTHER_COMMAND.test(sentence) || (sentence.match(/--[a-z-]+/g) ?? []).every((flag) => flags.includes(flag));
  return sentences.filter(fits).join(' ') || undefined;
}

/** The options in such a sentence belong to the command that it names. */
const OTHER_COMMAND = /^(Start the node|See: hearsay)/;

/** Converts any error to a `Failure` with a code and, if one is known, a hint. */
export function failureOf(error: unknown): Failure {
  if (error instanceof Failure) return error;
  const { code, message } = error as { code?: unknown; message?: unknown };
  const text = typeof message === 'string' ? message : String(error);
  if (typeof code !== 'string') return new Failure(EXIT.failed, 'Internal', text, { cause: error });
  const hint = hintOf(code, error as Error);
  return new Failure(EXIT_OF_CODE[code] ?? EXIT.failed, code, text, {
    cause: error,
    ...(hint !== undefined && { hint }),
  });
}

/** Gives a missed quorum an exit code that tells a script what has happened. Other errors stay as they are. */
export function withQuorumExit(error: unknown, isWrite: boolean): unknown {
  const { code, message, facts } = error as Error & { code?: unknown; facts?: Readonly<Record<string, unknown>> };
  if (code !== 'QuorumNotReached' || error instanceof Failure) return error;
  const exit = !isWrite ? EXIT.noMajority : facts?.['isKept'] === true ? EXIT.kept : EXIT.outcomeUnknown;
  return new Failure(exit, code, message, { hint: HINTS[code] as string, cause: error });
}

function hintOf(
  code: string,
  error: Error & { readonly facts?: Readonly<Record<string, unknown>> },
): string | undefined {
  if (code === 'Unreachable') return unreachableHint(error);
  // These messages have their own next step, and the usual hint would contradict it.
  if (code === 'NotPermitted' && /\ballowAgreement\b/.test(error.message)) return undefined;
  if (code === 'WriteRefused' && /\bquota (of|is) \d/.test(error.message)) return undefined;
  if (code === 'NotPermitted' && error.facts?.['space'] !== undefined) return 'See: hearsay token issue --help';
  return HINTS[code];
}

const EXIT_OF_CODE: Readonly<Record<string, number>> = {
  InvalidOption: EXIT.usage,
  Unreachable: EXIT.unreachable,
  AnswerInvalid: EXIT.unreachable,
  ValueChanged: EXIT.lostComparison,
  LockHeld: EXIT.lostComparison,
  FeedInUse: EXIT.lostComparison,
  NoMajority: EXIT.noMajority,
  OutcomeUnknown: EXIT.outcomeUnknown,
  LeaseLost: EXIT.leaseLost,
};

/** TLS errors that mean that Node does not trust the certificate's issuer. */
const UNTRUSTED_CODES: ReadonlySet<unknown> = new Set([
  'CERT_SIGNATURE_FAILURE',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
]);

/** Whether a server has answered a request that is `Unreachable`, but no TLS connection came about. */
export function isTlsFailure(error: unknown): boolean {
  const code = (error as { cause?: { code?: unknown } }).cause?.code;
  return typeof code === 'string' && TLS_CODE.test(code);
}

/** Whether a node has answered a request that is `Unreachable`, but takes it only in clear text. */
export const cannotEncrypt = (error: unknown): boolean =>
  (error as { readonly facts?: Readonly<Record<string, unknown>> }).facts?.['cannotEncrypt'] === true;

function unreachableHint({ cause, facts }: Error & { readonly facts?: Readonly<Record<string, unknown>> }): string {
  if (facts?.['hasBegun'] === true) return "Try again. If it fails again, check the node's log.";
  if (cannotEncrypt({ facts })) return "Until then, run the command on the node's machine.";
  const url = facts?.['url'];
  const code = (cause as { code?: unknown } | undefined)?.code;
  if (UNTRUSTED_CODES.has(code)) return 'To trust the certificate or its issuer: NODE_EXTRA_CA_CERTS=FILE hearsay …';
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return 'The certificate is for another host. Use one of its names in --url, or give the server a certificate for this one.';
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return "Check this machine's clock. If it is right, renew the server's certificate.";
  if (code === 'EPROTO' && typeof url === 'string')
    return `If the node was started without --tls-cert, use --url ${url.replace('https:', 'http:')}`;
  if (isTlsFailure({ cause })) return "Check the server's certificate, and that it was started with --tls-cert.";
  const isPerhapsTls = code === 'ECONNRESET';
  if (isPerhapsTls && typeof url === 'string' && url.startsWith('http:')) {
    return `If the node was started with --tls-cert, use --url ${url.replace('http:', 'https:')}`;
  }
  return 'Start a node with "hearsay start", or point --url or HEARSAY_URL at a running one.';
}
