/** Binds an input to one field of a row. ../binding/draft.ts decides what the input shows. */
import { hasContext } from 'svelte';
import { on } from 'svelte/events';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Draft } from '../binding/draft.ts';
import { isAssigningDefaults } from '../binding/form-reset.ts';
import { enter, type FormControl, leave, onOptions, show } from '../binding/input.ts';
import type { Control } from '../binding/control.ts';
import { assign, modelOf } from '../binding/model.ts';
import type { Definition, Editable, Fields } from '../collections/index.ts';
import { useScope } from './provider.ts';
import { type MaybeGetter, read, valueOf } from './reactive.ts';

export interface Field<T> {
  /** The draft, or else the field as `Collection.editable` gives it. Undefined if there is no such row. Setting it writes it if it is valid. */
  value: T | undefined;
  /** Why the draft is not saved: the message of the validator, or the reason of a rule. Otherwise undefined. */
  readonly issue: string | undefined;
  /** Drops the draft. What was written stays. */
  readonly reset: () => void;
  /** For `{@attach}` on an `<input>`, `<textarea>` or `<select>`, and on the checkbox of a boolean. */
  readonly input: (element: Control) => () => void;
}

/**
 * Returns the state of an input for one field. Its properties are reactive, so do not destructure it. Each valid change is written
 * at once. The input keeps what was typed while that is invalid or while the schema normalises it. Another id starts without a draft.
 *
 *     const title = useField(todos, () => id, 'title');
 *     <label><input {@attach title.input} />{title.issue}</label>
 */
export function useField<F extends Fields, Name extends keyof F & string>(
  definition: Definition<F>,
  id: MaybeGetter<string>,
  name: Name,
): Field<Editable<F, Name>> {
  const drafts = useScope().drafts(definition, name);
  const draft = (): Draft => drafts(valueOf(id));
  return {
    get value() {
      return modelOf(draft(), read(draft().shown), isDefault) as Editable<F, Name> | undefined;
    },
    set value(next) {
      assign(draft(), next, isDefault(draft().shown.get().value));
    },
    get issue() {
      return read(draft().shown).issue;
    },
    reset: () => draft().reset(),
    input: (element) => bind(element as FormControl, draft()),
  };
}

/** A binding assigns the default of its control when its form is reset, and when it mounts and finds no value. */
const isDefault = (replaced: unknown): boolean =>
  isAssigningDefaults() || ((replaced ?? null) === null && isRendering());

/** Svelte has a context while it initialises a component or runs an effect, and none in the handler of a user's event. */
function isRendering(): boolean {
  try {
    hasContext(isRendering);
    return true;
  } catch {
    return false;
  }
}

/** Svelte's spread would assign `value` at each change, which erases a number that is half typed. So this sets the element itself. */
function bind(element: FormControl, draft: Draft): () => void {
  if (element.type === 'radio')
    throw new HearsayError('InvalidOption', 'A radio button takes no attachment. Use bind:group={field.value}.');
  const update = (): void => {
    show(draft, element);
    element.setAttribute('aria-invalid', String(draft.shown.get().issue !== undefined));
  };
  // Removing the element blurs it in the middle of Svelte's update, where only a listener from `on` may change state.
  const listeners = [
    on(element, 'input', () => enter(draft, element)),
    on(element, 'focus', () => draft.focus(element)),
    on(element, 'blur', () => leave(draft, element)),
    on(element, 'compositionstart', () => draft.setComposing(true)),
    on(element, 'compositionend', () => draft.setComposing(false)),
    onOptions(element, update),
  ];
  let isBound = true;
  const stop = draft.shown.subscribe(() => isBound && update());
  return () => {
    isBound = false;
    for (const remove of listeners) remove();
    // Svelte attaches anew whenever state that gives the id changes. If the id is the same, the draft must still have a subscriber then.
    queueMicrotask(stop);
  };
}
