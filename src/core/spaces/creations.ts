/**
 * Limits how many spaces this member creates for one user. A token with a name prefix could otherwise fill every
 * directory.
 *
 * The member stores one key per user and space, so a retry counts once. A user has at most `spacesMax` keys. The count
 * is local: it does not move with a slot, and each member has its own. A deleted space stops counting if this member
 * has its deletion row, and so does one that was opened and closed without a write.
 *
 * A leaf counts even if it may only read, because its node record would create the space.
 *
 * A *row* is an entry of the member's directory of spaces (directory.ts). keys.ts has the layout of the stored keys.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { NO_BYTES } from '../../../crdts/records/record.ts';
import type { Grant } from '../cluster/grants.ts';
import type { Context } from './context.ts';
import type { Directory } from './directory.ts';
import { CREATED, endOf, keyOfName, nameOfKey } from './keys.ts';

export interface CreationParts {
  readonly context: Context;
  readonly directory: Directory;
  /** Whether this member serves the space, and nobody uses it here. Without a row, it then does not exist. */
  readonly isUnused: (name: string) => boolean;
}

/** Counts the space against the user's limit, unless this member already has it. Throws `TooManySpaces`. */
export function countCreation({ context, directory, isUnused }: CreationParts, name: string, grant: Grant): void {
  const { user, spacesMax: limit } = grant;
  if (user === undefined || limit === undefined || directory.get(name) !== undefined) return;
  const prefix = `${CREATED}${keyOfName(user)}\0`;
  if (context.store.get(prefix + keyOfName(name)) !== undefined) return;
  const keys = Array.from(context.store.range(prefix, endOf(prefix)), ([key]) => key);
  const isGone = (other: string): boolean => directory.get(other)?.isDeleted ?? isUnused(other);
  const freed = keys.length < limit ? [] : keys.filter((key) => isGone(nameOfKey(key.slice(prefix.length))));
  for (const key of freed) context.delete(key);
  if (keys.length - freed.length < limit) return context.put(prefix + keyOfName(name), NO_BYTES);
  const text = `This member has created ${limit} spaces for the user, which is the token's limit. Delete one, or issue a token with a higher spacesMax.`;
  throw new HearsayError('TooManySpaces', text, { space: name, limit });
}
