/**
 * HTTP error responses (RFC 9457, application/problem+json), and the mapping from error codes to HTTP statuses.
 *
 *     HTTP/1.1 400 Bad Request
 *     {"title": "Bad Request", "status": 400, "code": "InvalidTtl", "detail": "…", "facts": {"ttlMs": -1}}
 *
 * `code` is the same code that the library throws. The codes and their HTTP statuses are part of the API. `detail` is a
 * human-readable message. `facts` holds the error's facts that are strings, finite numbers, booleans or lists of
 * strings, and the two lists of objects that `problemOf` names. It is omitted if there are none.
 */
import { STATUS_CODES } from 'node:http';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { RowIssue } from '../../core/schema/row-input.ts';
import type { HeldShare } from '../../core/replica/stock/refusal.ts';

/** The expected error codes, explained in docs/reference/ERRORS.md. Any other code is a bug and gives 500. */
const STATUS_OF_CODE: Readonly<Record<string, number>> = {
  InvalidAmount: 400,
  SoldOut: 409,
  ShareTooSmall: 409,
  ShareUnreachable: 409,
  InvalidClock: 400,
  InvalidCursor: 400,
  InvalidItem: 400,
  InvalidJson: 400,
  InvalidRequest: 400,
  InvalidTtl: 400,
  InvalidValue: 400,
  KeyEmpty: 400,
  KeyTooLong: 400,
  PathTooLong: 400,
  ValueTooDeep: 400,
  TokenExpired: 401,
  TokenRefused: 401,
  TokenRequired: 401,
  TokenRevoked: 401,
  ForeignHost: 403,
  ForeignPage: 403,
  StorageReadOnly: 403,
  NotFound: 404,
  RouteUnknown: 404,
  ItemUnknown: 404,
  InvitationRefused: 403,
  MethodNotAllowed: 405,
  RequestTimeout: 408,
  FileChanged: 412,
  FileTooLarge: 413,
  RangeInvalid: 416,
  FileUnavailable: 503,
  FileCorrupt: 503,
  BatchTooLarge: 413,
  BodyTooLarge: 413,
  ValueTooLarge: 413,
  BodyNotJson: 415,
  OutsideInterests: 421,
  NotPermitted: 403,
  WriteRefused: 422,
  IdempotencyKeyReused: 422,
  AnswerTooLarge: 422,
  DependencyMissing: 501,
  HeadersTooLarge: 431,
  ClockWrong: 503,
  Closing: 503,
  QuorumNotReached: 504,
  QuorumImpossible: 409,
  Timeout: 504,
  InvalidToken: 400,
  TooManySpaces: 409,
  TooManyTokens: 409,
  TooManyTries: 429,
  AppMissing: 409,
  InvalidSession: 400,
  SessionTooLarge: 409,
  KeyMissing: 409,
  KeyChangeRefused: 409,
  KeyFileExposed: 409,
  KeyFileNotWritable: 409,
  KeyFileUnreadable: 409,
  NotReady: 503,
  LeaveFailed: 504,
  Leaving: 503,
  MemberUnknown: 404,
  MemberAlive: 409,
  InvalidRow: 422,
  TypeMismatch: 409,
  ValueChanged: 409,
  RowExists: 409,
  RemoveSelf: 409,
  NotRemoved: 409,
  OperationPending: 503,
  Overloaded: 503,
  RecordDamaged: 503,
  RepairNeedsPeer: 409,
  BackupAhead: 409,
  BackupBroken: 409,
  BackupsOff: 409,
  BackupFailed: 503,
  BackupLacksSpace: 404,
  StorageClosed: 503,
  StorageCleared: 503,
  StorageFailed: 503,
  StorageMissing: 503,
  ReaderUnseen: 503,
  PageDamaged: 503,
  StorageFull: 507,
  InvalidSpace: 400,
  SpacesOff: 409,
  SpacesRefused: 409,
  SpaceDeleted: 410,
  SpaceUnavailable: 503,
  AuthorizeFailed: 503,
  SignInOff: 409,
  SignInUnavailable: 503,
  InvalidKey: 400,
  InvalidOption: 400,
  AgreementOff: 409,
  AgreementConflict: 409,
  AgreementRefused: 409,
  AgreementFull: 507,
  LockHeld: 409,
  FeedElsewhere: 503,
  FeedInUse: 409,
  FeedUnacknowledged: 409,
  TooManyFeeds: 409,
  LeaseLost: 409,
  NoMajority: 503,
  // A 4xx would say that the request failed. curl and many libraries repeat a request after 500, 502, 503 and 504.
  OutcomeUnknown: 520,
};

/** Returns 500 for a code that is not in the table. */
export const statusOfCode = (code: string): number => STATUS_OF_CODE[code] ?? 500;

type Fact = string | number | boolean | readonly string[] | readonly RowIssue[] | readonly HeldShare[];

export interface Problem {
  readonly title: string;
  readonly status: number;
  readonly code: string;
  readonly detail: string;
  readonly facts?: Readonly<Record<string, Fact>>;
}

export function isExpected(error: unknown): error is HearsayError {
  return error instanceof HearsayError && STATUS_OF_CODE[error.code] !== undefined;
}

/** Converts an error for the client. An unexpected error is not described, because it may contain private data. */
export function problemOf(error: unknown): Problem {
  if (!isExpected(error)) {
    const detail = 'Internal error. See the log of the node for details.';
    return { title: 'Internal Server Error', status: 500, code: 'Internal', detail };
  }
  const status = STATUS_OF_CODE[error.code]!;
  const facts: Record<string, Fact> = {};
  for (const [name, fact] of Object.entries(error.facts)) {
    if (isFact(fact)) facts[name] = fact;
    else if (error.code === 'InvalidRow' && name === 'issues') facts[name] = fact as readonly RowIssue[];
    else if (error.code === 'ShareUnreachable' && name === 'shares') facts[name] = fact as readonly HeldShare[];
  }
  const problem = { title: STATUS_CODES[status] ?? 'Error', status, code: error.code, detail: error.message };
  return Object.keys(facts).length === 0 ? problem : { ...problem, facts };
}

const isFact = (fact: unknown): fact is Fact =>
  typeof fact === 'string' ||
  typeof fact === 'boolean' ||
  Number.isFinite(fact) ||
  (Array.isArray(fact) && fact.every((item) => typeof item === 'string'));
