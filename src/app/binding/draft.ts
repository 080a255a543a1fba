/**
 * What an input shows for one field of a row: the stored value, or the user's draft.
 *
 * An input cannot simply show the row. A validator rejects the empty text between "Tea" and "Rice", and trims the space
 * between two words. So each valid value is written at once, and the input shows the draft for as long as that matters:
 *
 *     the draft is       it is shown
 *     being typed        until a pause, or the end of an IME composition. Remote changes and refusals do not interrupt
 *     saved              until the input loses the focus, or the stored value changes
 *     invalid            until the user changes it. It is stored nowhere else, so a remote change leaves it
 *     refused, withheld  until the refusal is dismissed, or the stored value changes again
 *
 * Any other write of this tab to the field, such as an undo, ends the draft at once, unless that would lose an invalid
 * text. An empty draft has nothing to lose, so an undo still fills an input that the user has cleared.
 *
 * Only the user's change is written (merge.ts). Deleting is one change, however many keys it takes: if "Tea", "Te", "T" ends in
 * an invalid text, "Tea" is stored again. While the user types, the row keeps its place in all lists (queries/edited-rows.ts).
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { suffixOf } from '../../../crdts/rows/row-layout.ts';
import { type RefusedWrite, refusedWrites, withheldWrites } from '../accounts/index.ts';
import type { Column } from '../collections/schema/definition.ts';
import { isSame, keyOf } from '../collections/schema/equality.ts';
import { asInput, type Collection, type Fields, type Issue } from '../collections/index.ts';
import { inputFor } from '../collections/writing/inputs.ts';
import { observe } from '../live/attention.ts';
import { type Parts, partsOf } from '../collections/parts.ts';
import { hubOf } from '../live/hub.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { sourceOf } from '../live/source.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import type { Write } from '../../runtime/node/write.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import { onFormReset } from './form-reset.ts';
import { merged } from './merge.ts';

export interface Shown {
  readonly value: unknown;
  /** The text as it was typed, such as "1.0" for the value 1. Undefined if it follows from the value. */
  readonly text: string | undefined;
  readonly issue: string | undefined;
}

interface Entry extends Shown {
  /** The stored value when the draft was made. */
  readonly stored: unknown;
  /** What the input showed at its last write, or else before the draft. The next write is the difference from it. */
  readonly base: unknown;
  /** True if it lacks a colleague's change that its write has kept. */
  readonly isBehind: boolean;
  /** The refusals that were listed before it. */
  readonly refusedBefore: ReadonlySet<string>;
  /** Set once the stored value has replaced it. Only a refusal brings it back. */
  isOver?: true;
  /** Set once it was refused: the stored value after the refusal. */
  reverted?: { readonly stored: unknown };
}

/** The control that the user last changed. An app may pass an object of its own in place of an element. */
type Used = Partial<Pick<HTMLInputElement, 'type' | 'form' | 'getRootNode'>>;

type Refusal = Pick<RefusedWrite, 'id' | 'key' | 'fields' | 'value' | 'reason'>;

const WITHHELD = 'You may not change this any more.';
const NO_ROW = 'The row does not exist.';
const ROW_IS_BACK = 'This is not saved, because the row was missing. Clear it to see the saved value.';

/** One click is a whole edit in these controls, so a row that it filters out leaves its list at once. */
const CLICKED_TYPES = /^(?:checkbox|radio|select)/;

/** Typing ends after a pause of this length. A longer one delays remote changes; a shorter one lets them interrupt. */
export const PAUSE_MS = 1_500;

export class Draft {
  readonly shown: Live<Shown>;
  readonly column: Column;
  readonly stored: Live<unknown>;
  readonly #store: AppStore<Write>;
  readonly #rows: Collection<Fields>;
  readonly #id: string;
  readonly #parts: Parts;
  /** Set if the value is bound to controls that the draft does not know. */
  hasModel = false;
  #entry: Entry | undefined;
  #control: Used | undefined;
  /** True from a change in `#control` until its blur. */
  #isEditing = false;
  /** The longest valid value since the control got the focus. */
  #longest: Pick<Entry, 'base' | 'stored'> | undefined;
  #last: Shown = { value: undefined, text: undefined, issue: undefined };
  #isComposing = false;
  #isWriting = false;
  /** Runs while the user is typing. */
  #pause: Timer | undefined;
  /** Runs until the row may leave its lists. */
  #leaving: Timer | undefined;
  /** Set while there are subscribers. */
  #wake: (() => void) | undefined;
  #stopWatching: (() => void) | undefined;

  /** Has no effect until it is subscribed to or set. Throws `InvalidOption`. */
  constructor(store: AppStore<Write>, rows: Collection<Fields>, id: string, name: string) {
    this.#store = store;
    this.#rows = rows;
    this.#id = id;
    this.#parts = partsOf(hubOf(store), rows.definition);
    this.stored = rows.editable(id, name);
    this.column = rows.definition.columns.get(name) as Column;
    this.shown = new LiveValue(this.#get, (wake) => {
      this.#wake = wake;
      const stops = [this.stored.subscribe(this.#update), onFormReset(this.#afterFormReset)];
      return () => {
        stops.forEach((stop) => stop());
        this.#wake = undefined;
        this.#isEditing = false;
        this.reset();
      };
    });
  }

  /** Makes `value` the draft, and writes it unless it is invalid. `issue` marks a text that gives no value. */
  readonly set = (value: unknown, text?: string, issue?: string): void => {
    const refusedBefore = new Set(this.#refusals().map((write) => keyOf(write)));
    const before = this.#get();
    const isRefused = before.issue !== undefined && this.#entry?.issue === undefined;
    const entry = this.#entry?.isOver === true || isRefused ? undefined : this.#entry;
    const stored = this.stored.get();
    // The user has not seen what has arrived since, so their text must not replace it.
    if (before.issue === ROW_IS_BACK && entry?.base === undefined && lengthOf(stored) > 0) {
      if (lengthOf(text ?? value) === 0) return this.reset();
      issue = NO_ROW;
    }
    let base = entry === undefined ? stored : entry.base;
    this.#noteLongest(base, stored, entry);
    const next = merged(this.column, base, value, stored);
    issue ??= this.#write(next, typeof base === 'string');
    if (issue === undefined) base = value;
    else if (issue !== NO_ROW && lengthOf(text ?? value) < lengthOf(before.text ?? before.value))
      base = this.#undelete(base, stored);
    const isBehind = !isSame(next, value);
    this.#entry = { value, text, issue, stored: this.stored.get(), base, isBehind, refusedBefore };
    this.#startTyping();
    this.#update();
  };

  #noteLongest(base: unknown, stored: unknown, entry: Entry | undefined): void {
    // A colleague's value is not replaced by what the user had before it came.
    if (this.column.type !== 'counter' && !isSame(stored, entry?.stored)) this.#longest = undefined;
    const isLonger =
      this.#longest === undefined || (!this.#isComposing && lengthOf(base) > lengthOf(this.#longest.base));
    if (this.#isTyped && isLonger) this.#longest = { base, stored };
  }

  /** Stores the longest value again, in place of what deleting has left of it. Returns the new base. */
  #undelete(base: unknown, stored: unknown): unknown {
    const longest = this.#longest;
    if (longest === undefined || isSame(longest.base, base)) return base;
    const value = this.column.type === 'counter' ? merged(this.column, base, longest.base, stored) : longest.stored;
    return this.#write(value) === undefined ? longest.base : base;
  }

  /** Call before `set` with the control that the user has changed. Returns true for its first change since it got the focus. */
  use(control: object): boolean {
    if (this.#isEditing && control === this.#control) return false;
    this.#control = control;
    this.#isEditing = true;
    if (this.#isTyped && this.#wake !== undefined) this.#parts.edited.hold(this.#id, this);
    return true;
  }

  /** A row stays in its list while the user goes on to another of its inputs. */
  focus(control: object): void {
    if (this.#parts.edited.isHeld(this.#id)) this.use(control);
  }

  readonly reset = (): void => {
    this.#entry = this.#longest = undefined;
    this.#endTyping();
  };

  readonly blur = (): void => {
    const entry = this.#entry;
    if (entry !== undefined && entry.issue === undefined) entry.isOver = true;
    this.#isComposing = this.#isEditing = false;
    this.#longest = undefined;
    this.#endTyping();
  };

  get isComposing(): boolean {
    return this.#isComposing;
  }

  readonly setComposing = (isComposing: boolean): void => {
    this.#isComposing = isComposing;
    this.#startTyping();
  };

  /** Tells the subscribers although nothing has changed, so that their controls show the value again. */
  readonly refresh = (): void => {
    this.#last = { ...this.#last };
    this.#wake?.();
  };

  readonly #afterFormReset = (form: HTMLFormElement, isCancel: boolean): void => {
    if (isCancel && this.#control?.form === form) this.reset();
    // Every binding but a model sets this attribute. A form without it must not render each field of the page again.
    if (this.hasModel || form.querySelector('[aria-invalid]') !== null) this.refresh();
  };

  get #isTyped(): boolean {
    return this.#isEditing && !CLICKED_TYPES.test(this.#control?.type ?? '');
  }

  #startTyping(): void {
    clearTimeout(this.#pause);
    this.#pause = idle(setTimeout(this.#endTyping, PAUSE_MS));
  }

  readonly #endTyping = (): void => {
    clearTimeout(this.#pause);
    this.#pause = undefined;
    this.#update();
    // The click that has taken the focus away must still find its target, so the row does not leave at once.
    clearTimeout(this.#leaving);
    if (this.#wake === undefined) queueMicrotask(this.#release);
    else if (this.#parts.edited.isHeld(this.#id)) this.#leaving = idle(setTimeout(this.#release, PAUSE_MS));
  };

  readonly #release = (): void => {
    // A control keeps the focus, after a blur event, while the user is in another window.
    const root = this.#control?.getRootNode?.() as Document | undefined;
    const hasFocus = root === undefined ? this.#isEditing : root.activeElement === this.#control;
    if (this.#wake !== undefined && (hasFocus || this.#hasUnstoredText)) return;
    this.#isEditing = false;
    this.#parts.edited.release(this.#id, this);
  };

  /** Returns the reason if the value was not written. */
  #write(value: unknown, isFromStoredText = false): string | undefined {
    const { table } = this.#parts;
    const isMissing = !table.exists(this.#id) || table.current(this.#id)?.isHidden === true;
    // The store keeps an edit of a deleted row, and lists it as unsaved. Any other draft could replace what the user has not seen.
    if (isMissing && (table.exists(this.#id) || !isFromStoredText)) return NO_ROW;
    const changes = { [this.column.name]: this.#isExact(value) ? asInput(value) : value };
    this.#isWriting = true;
    try {
      void this.#rows.update(this.#id, changes as never);
      return isMissing ? NO_ROW : undefined;
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error;
      if (isMissing) return NO_ROW;
      const { issues } = error.facts as { issues?: readonly Issue[] };
      return issues?.[0]?.message ?? error.message;
    } finally {
      this.#isWriting = false;
    }
  }

  /** Returns the refused and the withheld writes to this field. */
  #refusals(): Refusal[] {
    const key = `${this.#rows.definition.name}/${this.#id}`;
    const withheld = withheldWrites(this.#store).get();
    const all: Refusal[] = [
      ...refusedWrites(this.#store).get(),
      ...withheld.map(({ id, key, fields, value }) => ({ id, key, fields, value, reason: WITHHELD })),
    ];
    return all.filter((write) => write.key === key && write.fields[0] === this.column.storedName);
  }

  /** Returns the reason why the draft was refused or withheld, if it was. */
  #refusalOf({ value, refusedBefore }: Entry): string | undefined {
    const isDraft = (write: Refusal): boolean =>
      !refusedBefore.has(keyOf(write)) &&
      (!this.#isExact(value) || isSame(write.value, inputFor(this.column, value, undefined, [])));
    return this.#refusals().findLast(isDraft)?.reason;
  }

  /** Returns true if the value alone decides what is stored. An object is merged with the keys of other versions. */
  #isExact(value: unknown): boolean {
    return this.column.type === 'register' && typeof value !== 'object' && value !== undefined;
  }

  readonly #get = (): Shown => {
    const next = this.#decide();
    const { value, text, issue } = this.#last;
    if (!Object.is(next.value, value) || next.text !== text || next.issue !== issue) this.#last = next;
    return this.#last;
  };

  #decide(): Shown {
    const stored = this.stored.get();
    const entry = this.#entry;
    const plain = { value: stored, text: undefined, issue: undefined };
    if (entry === undefined) return plain;
    const { value, text } = entry;
    // A click on a row that had not arrived is no work that could be lost, and a restore shows what was typed.
    const isKept = CLICKED_TYPES.test(this.#control?.type ?? '') || isSame(stored, value);
    if (entry.issue === NO_ROW && stored !== undefined && isKept) entry.isOver = true;
    const issue = entry.issue === NO_ROW && stored !== undefined ? ROW_IS_BACK : entry.issue;
    const isChanged = !isSame(stored, entry.stored);
    const isTyping = this.#pause !== undefined || this.#isComposing;
    const refusal = isChanged && issue === undefined ? this.#refusalOf(entry) : undefined;
    if (
      refusal !== undefined &&
      ((isTyping && !entry.isOver) || isSame(stored, (entry.reverted ??= { stored }).stored))
    )
      return { value, text, issue: refusal };
    // A set has no text that a remote change could interrupt.
    if ((isChanged || entry.isBehind) && (!isTyping || this.column.type === 'set') && issue === undefined)
      entry.isOver = true;
    return entry.isOver ? plain : { value, text, issue };
  }

  /** Watches refusals and local writes while there is a draft, and tells the subscribers. */
  readonly #update = (): void => {
    if (this.#isWriting) return;
    if (this.#entry === undefined || this.#wake === undefined) {
      this.#stopWatching?.();
      this.#stopWatching = undefined;
    } else this.#stopWatching ??= this.#watch();
    this.#wake?.();
  };

  get #hasUnstoredText(): boolean {
    const entry = this.#entry;
    return entry?.issue !== undefined && (entry.text ?? entry.value ?? '') !== '';
  }

  #watch(): () => void {
    const path = this.#rows.targetOf(this.#id).map + suffixOf(this.column.storedName, this.column.type);
    const { revertListeners } = hubOf(this.#store);
    // Clearing an input has stored its value again, so the undo of that has nothing to write.
    const onRevert = (paths: readonly string[]): void => {
      if (paths.length === 0 && this.#entry?.issue !== undefined && !this.#hasUnstoredText) this.reset();
    };
    revertListeners.add(onRevert);
    const stops = [
      () => void revertListeners.delete(onRevert),
      observe(refusedWrites(this.#store), () => this.#wake?.()),
      observe(withheldWrites(this.#store), () => this.#wake?.()),
      sourceOf(this.#store).onWrite((before) => {
        if (this.#isWriting || this.#hasUnstoredText) return;
        if ([...before.keys()].some((each) => each.startsWith(path))) this.reset();
      }),
    ];
    return () => stops.forEach((stop) => stop());
  }
}

/** Returns the number of characters in all parts of the value. */
function lengthOf(value: unknown): number {
  if (typeof value !== 'object') return String((value ?? '') as string).length;
  return Object.values(value ?? {}).reduce((sum: number, part) => sum + lengthOf(part), 0);
}
