/**
 * The names that the agreement table has for the keys, leases and queues of a named space.
 *
 *     NUL space NUL name
 *
 * Neither a space's name nor a caller's name can contain NUL. So these names collide with no other, and no caller can
 * spell one. Only members see them: a gateway for a space adds and removes the prefix. Releases without this file
 * cannot decode them, and are never sent any.
 */

export const nameIn = (space: string, name: string): string => `\0${space}\0${name}`;

export const isInSpace = ({ name }: { readonly name: string }): boolean => name.charCodeAt(0) === 0;

/** Returns undefined for a name of the default space. */
export const spaceOf = (name: string): string | undefined =>
  name.charCodeAt(0) === 0 ? name.slice(1, name.lastIndexOf('\0')) : undefined;

/** Returns the name that the caller knows. */
export const plainName = (name: string): string =>
  name.charCodeAt(0) === 0 ? name.slice(name.lastIndexOf('\0') + 1) : name;
