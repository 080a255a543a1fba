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
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { suffixOf } from '../../../crdts/rows/row-layout.ts';
import { type RefusedWrite, refusedWrites, withheldWrites } from '../accounts/index.ts';
import type { Column } from '../collections/schema/definition.ts';
import { isSame, keyOf } from '../collections/schema/equality.ts';
import { asInput, type Collection, type Fields, type Issue } from '../collections/index.ts';
import { inputFor } from '../collections/writing/inputs.ts';
import { observe } from '../live/attention.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { sourceOf } from '../live/source.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import type { Write } from '../../runtime/node/write.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';

export interface Shown {
  readonly value: unknown;
  /** The text as it was typed, such as "1.0" for the value 1. Undefined if it follows from the value. */
  readonly text: string | undefined;
  readonly issue: string | undefined;
}

interface Entry extends Shown {
  /** The stored value when the draft was made. */
  readonly stored: unknown;
  /** The refusals that were listed before it. */
  readonly refusedBefore: ReadonlySet<string>;
  /** Set once the stored value has replaced it. Only a refusal brings it back. */
  isOver?: true;
  /** Set once it was refused: the stored value after the refusal. */
  reverted?: { readonly stored: unknown };
}

type Refusal = Pick<RefusedWrite, 'id' | 'key' | 'fields' | 'value' | 'reason'>;

const WITHHELD = 'You may not change this any more.';
const NO_ROW = 'The row does not exist.';
const ROW_IS_BACK = 'This is not saved, because the row was missing.';

/** Typing ends after a pause of this length. A longer one delays remote changes; a shorter one lets them interrupt. */
export const PAUSE_MS = 1_500;

export class Draft {
  readonly shown: Live<Shown>;
  readonly column: Column;
  readonly stored: Live<unknown>;
  readonly #store: AppStore<Write>;
  readonly #rows: Collection<Fields>;
  readonly #id: string;
  #entry: Entry | undefined;
  #last: Shown = { value: undefined, text: undefined, issue: undefined };
  #isComposing = false;
  #isWriting = false;
  /** Runs while the user is typing. */
  #pause: Timer | undefined;
  /** Set while there are subscribers. */
  #wake: (() => void) | undefined;
  #stopWatching: (() => void) | undefined;

  /** Has no effect until it is subscribed to or set. Throws `InvalidOption`. */
  constructor(store: AppStore<Write>, rows: Collection<Fields>, id: string, name: string) {
    this.#store = store;
    this.#rows = rows;
    this.#id = id;
    this.stored = rows.editable(id, name);
    this.column = rows.definition.columns.get(name) as Column;
    this.shown = new LiveValue(this.#get, (wake) => {
      this.#wake = wake;
      const stop = this.stored.subscribe(this.#update);
      return () => {
        stop();
        this.#wake = undefined;
        this.reset();
      };
    });
  }

  /** Makes `value` the draft, and writes it unless it is invalid. `issue` marks a text that gives no value. */
  readonly set = (value: unknown, text?: string, issue?: string): void => {
    const refusedBefore = new Set(this.#refusals().map((write) => keyOf(write)));
    issue ??= this.#write(value);
    this.#entry = { value, text, issue, stored: this.stored.get(), refusedBefore };
    this.#startTyping();
    this.#update();
  };

  readonly reset = (): void => {
    this.#entry = undefined;
    this.#endTyping();
  };

  readonly blur = (): void => {
    const entry = this.#entry;
    if (entry !== undefined && entry.issue === undefined) entry.isOver = true;
    this.#isComposing = false;
    this.#endTyping();
  };

  readonly setComposing = (isComposing: boolean): void => {
    this.#isComposing = isComposing;
    this.#startTyping();
  };

  #startTyping(): void {
    clearTimeout(this.#pause);
    this.#pause = idle(setTimeout(this.#endTyping, PAUSE_MS));
  }

  readonly #endTyping = (): void => {
    clearTimeout(this.#pause);
    this.#pause = undefined;
    this.#update();
  };

  /** Returns the reason if the value was not written. */
  #write(value: unknown): string | undefined {
    const changes = { [this.column.name]: this.#isExact(value) ? asInput(value) : value };
    this.#isWriting = true;
    try {
      void this.#rows.update(this.#id, changes as never);
      return value !== undefined && this.stored.get() === undefined ? NO_ROW : undefined;
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error;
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
    const issue = entry.issue === NO_ROW && stored !== undefined ? ROW_IS_BACK : entry.issue;
    const isChanged = !isSame(stored, entry.stored);
    const isTyping = this.#pause !== undefined || this.#isComposing;
    const refusal = isChanged && issue === undefined ? this.#refusalOf(entry) : undefined;
    if (
      refusal !== undefined &&
      ((isTyping && !entry.isOver) || isSame(stored, (entry.reverted ??= { stored }).stored))
    )
      return { value, text, issue: refusal };
    if (isChanged && !isTyping && issue === undefined) entry.isOver = true;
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
    const stops = [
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
