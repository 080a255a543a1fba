/**
 * The write operations that a schedule (schedule.ts) can contain, for every CRDT type. They are plain data, and this
 * file translates them into edits.
 *
 * Each operation names a *place*, which is a key or a field in nested maps: "x", "x/tags", "x/address/street". Any
 * place can hold any type.
 *
 * Operations are saved as JSON with their schedules, so the values of `op` and the field names must not change.
 */
import type { Edit } from '../../../crdts/engine/engine.ts';
import { type Host, Place, removalsUnder } from '../../../crdts/handles/handles.ts';
import {
  elementPath,
  fieldPrefix,
  keyPrefix,
  keyRange,
  type Path,
  type TypeName,
  typed,
} from '../../../crdts/encoding/path.ts';
import { addToCounter, resetCounter } from '../../../crdts/types/counter.ts';
import { removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { turnOff, turnOffPermanently, turnOn } from '../../../crdts/types/toggle.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { changeEdits, compactEdits } from './documents.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';

interface At {
  readonly at: string;
}

interface Ttl {
  /** Time to live. Default: no expiry. */
  readonly ttlMs?: number;
}

interface Bias {
  /** For flags and sets: `off` selects the disable-wins or remove-wins variant. */
  readonly wins?: 'on' | 'off';
}

interface Elements extends At, Bias {
  readonly element: number;
  /** The number of consecutive elements, starting at `element`. Default: 1. */
  readonly count?: number;
}

export type Operation =
  /** `bytes` pads the value to that length, to produce large messages. */
  | ({ readonly op: 'set'; readonly value: number; readonly bytes?: number } & At & Ttl)
  | ({ readonly op: 'unset' } & At)
  | ({ readonly op: 'add'; readonly amount: number } & At)
  | ({ readonly op: 'reset' } & At)
  | ({ readonly op: 'enable' } & At & Bias & Ttl)
  | ({ readonly op: 'disable' } & At & Bias)
  | ({ readonly op: 'insert' } & Elements & Ttl)
  | ({ readonly op: 'remove' } & Elements)
  /** Removes all observed elements of a set. */
  | ({ readonly op: 'clear' } & At & Bias)
  | ({ readonly op: 'list' } & ListChange & At)
  /** `change` appends a change to a document, and `compact` replaces all its chunks with one. `at` must be a key. */
  | ({ readonly op: 'change'; readonly value: number } & At)
  | ({ readonly op: 'compact' } & At)
  /** Deletes everything at a place, of every type. */
  | ({ readonly op: 'delete' } & At);

/** A change to a list. An index that is out of range means the last item. */
interface ListChange {
  readonly how: 'push' | 'insert' | 'edit' | 'move' | 'take';
  readonly index: number;
  /** The target index of a move. */
  readonly to: number;
  readonly value: number;
}

/** Caches of paths by name. Schedules use the same few paths repeatedly. */
const prefixes = new Map<string, Path>();
const elements = new Map<string, Path>();

export function prefixOf(at: string): Path {
  let prefix = prefixes.get(at);
  if (prefix === undefined) {
    const [key, ...fields] = at.split('/');
    prefix = fields.reduce((path, field) => fieldPrefix(typed(path, 'map'), field), keyPrefix(key as string));
    if (prefixes.size > 10_000) prefixes.clear();
    prefixes.set(at, prefix);
  }
  return prefix;
}

function pathOfElement(at: string, type: TypeName, element: number): Path {
  const name = `${at} ${type} ${element}`;
  let path = elements.get(name);
  if (path === undefined) {
    path = elementPath(typed(prefixOf(at), type), element);
    if (elements.size > 10_000) elements.clear();
    elements.set(name, path);
  }
  return path;
}

const setType = ({ wins }: Bias): TypeName => (wins === 'off' ? 'set-remove-wins' : 'set');

function pathsOf(op: Elements): Path[] {
  const type = setType(op);
  return Array.from({ length: op.count ?? 1 }, (_, i) => pathOfElement(op.at, type, op.element + i));
}

const expiryOf = (host: Host<unknown>, { ttlMs }: Ttl): number =>
  ttlMs === undefined ? 0 : Math.max(1, Math.ceil(host.nowMs() + ttlMs));

/** Returns the number, or an array of length `bytes` that starts with it. */
function valueOf({ value, bytes }: { readonly value: number; readonly bytes?: number }): Value {
  if (bytes === undefined) return value;
  const long = new Uint8Array(bytes).fill(0x55);
  new DataView(long.buffer).setUint32(0, value);
  return long;
}

function changeList(op: ListChange & At, host: Host<unknown>): Edit[] {
  const edits: Edit[] = [];
  const list = new Place({ ...host, write: (all) => void edits.push(...all) }, prefixOf(op.at)).list();
  const index = Math.min(op.index, list.length - 1);
  if (op.how === 'push') list.push(op.value);
  else if (op.how === 'insert') list.insert(op.index, op.value);
  else if (index < 0) return [];
  else if (op.how === 'edit') list.set(index, op.value);
  else if (op.how === 'move') list.move(index, op.to);
  else list.delete(index);
  return edits;
}

/** Returns the operation's edits, given the state that `host` reads. */
export function editsOf(op: Operation, host: Host<unknown>): readonly Edit[] {
  switch (op.op) {
    case 'set':
      return [setRegister(typed(prefixOf(op.at), 'register'), valueOf(op), expiryOf(host, op))];
    case 'unset':
      return [removeRecord(typed(prefixOf(op.at), 'register'))];
    case 'add':
      return [addToCounter(typed(prefixOf(op.at), 'counter'), op.amount)];
    case 'reset':
      return [resetCounter(typed(prefixOf(op.at), 'counter'))];
    case 'enable':
      return [turnOn(typed(prefixOf(op.at), op.wins === 'off' ? 'flag-disable-wins' : 'flag'), expiryOf(host, op))];
    case 'disable':
      return op.wins === 'off'
        ? [turnOffPermanently(typed(prefixOf(op.at), 'flag-disable-wins'))]
        : [turnOff(typed(prefixOf(op.at), 'flag'))];
    case 'insert':
      return pathsOf(op).map((path) => turnOn(path, expiryOf(host, op)));
    case 'remove':
      return pathsOf(op).map(op.wins === 'off' ? turnOffPermanently : turnOff);
    case 'clear':
      return removalsUnder(host, typed(prefixOf(op.at), setType(op)));
    case 'list':
      return changeList(op, host);
    case 'change':
      return changeEdits(host, op.at, op.value);
    case 'compact':
      return compactEdits(host, op.at);
    case 'delete':
      return removalsUnder(host, prefixOf(op.at));
    default:
      return unreachable(op);
  }
}

export const keyOfPlace = (at: string): string => {
  const slash = at.indexOf('/');
  return slash < 0 ? at : at.slice(0, slash);
};

/** Whether a leaf with these prefixes holds `key`. Null means all keys. */
export const isHeld = (interests: readonly string[] | null, key: string): boolean =>
  interests === null || interests.some((prefix) => key.startsWith(prefix));

const ranges = new Map<string, { start: Path; end: Path }>();

/** Whether a leaf with these prefixes holds the record at `path`. No prefix matches a system path. */
export function isPathHeld(interests: readonly string[] | null, path: Path): boolean {
  return (
    interests === null ||
    interests.some((prefix) => {
      let range = ranges.get(prefix);
      if (range === undefined) ranges.set(prefix, (range = keyRange(prefix)));
      return path >= range.start && path < range.end;
    })
  );
}

function describeListChange({ how, at, index, to, value }: ListChange & At): string {
  switch (how) {
    case 'push':
      return `pushes ${value} to list ${at}`;
    case 'insert':
      return `inserts ${value} at ${index} of list ${at}`;
    case 'edit':
      return `sets item ${index} of list ${at} to ${value}`;
    case 'move':
      return `moves item ${index} of list ${at} to ${to}`;
    case 'take':
      return `deletes item ${index} of list ${at}`;
  }
}

/** Describes the operation as a phrase that follows a node's name. */
export function describeOperation(op: Operation): string {
  const kind = 'wins' in op && op.wins === 'off' ? ', off wins' : '';
  const ttl = 'ttlMs' in op && op.ttlMs !== undefined ? ` for ${op.ttlMs} ms` : '';
  const elementsOf = ({ element, count = 1 }: Elements): string =>
    count === 1 ? `${element}` : `${element}–${element + count - 1}`;
  switch (op.op) {
    case 'set':
      return `sets register ${op.at} to ${op.value}${op.bytes === undefined ? '' : ` and ${op.bytes} bytes`}${ttl}`;
    case 'unset':
      return `deletes register ${op.at}`;
    case 'add':
      return `adds ${op.amount} to counter ${op.at}`;
    case 'reset':
      return `resets counter ${op.at}`;
    case 'enable':
    case 'disable':
      return `${op.op}s flag ${op.at}${ttl}${kind}`;
    case 'insert':
      return `adds ${elementsOf(op)} to set ${op.at}${ttl}${kind}`;
    case 'remove':
      return `removes ${elementsOf(op)} from set ${op.at}${kind}`;
    case 'clear':
      return `clears set ${op.at}${kind}`;
    case 'list':
      return describeListChange(op);
    case 'change':
      return `makes change ${op.value} of document ${op.at}`;
    case 'compact':
      return `compacts document ${op.at}`;
    case 'delete':
      return `deletes all of ${op.at}`;
    default:
      return unreachable(op);
  }
}
