/** Binds an input to one field of a row. ../binding/draft.ts decides what the input shows. */
import { type MaybeRefOrGetter, toValue } from 'vue';
import type { Draft } from '../binding/draft.ts';
import { type Control, enter, textOf } from '../binding/input.ts';
import type { Definition, Editable, Fields } from '../collections/index.ts';
import { useScope } from './provider.ts';
import { useComputed } from './use-live.ts';

export interface Field<T> {
  /** The draft, or else the field as `Collection.editable` gives it. Undefined if there is no such row. Setting it writes it if it is valid. */
  value: T | undefined;
  /** Why the draft is not saved: the message of the validator, or the reason of a rule. Otherwise undefined. */
  readonly issue: string | undefined;
  /** Drops the draft. What was written stays. */
  readonly reset: () => void;
  /** For `v-bind` on an `<input>`, `<textarea>` or `<select>` of a text or a number, and on the checkbox of a boolean. */
  readonly props: {
    readonly value: string;
    readonly checked?: boolean;
    readonly 'aria-invalid': boolean;
    readonly onInput: (event: { readonly target: unknown }) => void;
    readonly onBlur: () => void;
    readonly onCompositionstart: () => void;
    readonly onCompositionend: () => void;
  };
}

/**
 * Returns the state of an input for one field. Its properties are reactive, so do not destructure it. Each valid change is written
 * at once. The input keeps what was typed while that is invalid or while the schema normalises it. Another id starts without a draft.
 *
 *     const title = useField(todos, () => props.id, 'title');
 *     <label><input v-bind="title.props" />{{ title.issue }}</label>
 */
export function useField<F extends Fields, Name extends keyof F & string>(
  definition: Definition<F>,
  id: MaybeRefOrGetter<string>,
  name: Name,
): Field<Editable<F, Name>> {
  const drafts = useScope().drafts(definition, name);
  const draft = (): Draft => drafts(toValue(id));
  const shown = useComputed((read) => read(draft().shown));
  const listeners = {
    onInput: ({ target }: { readonly target: unknown }): void => enter(draft(), target as Control),
    onBlur: (): void => draft().blur(),
    onCompositionstart: (): void => draft().setComposing(true),
    onCompositionend: (): void => draft().setComposing(false),
  };
  return {
    get value() {
      return shown.value.value as Editable<F, Name> | undefined;
    },
    set value(next) {
      draft().set(next);
    },
    get issue() {
      return shown.value.issue;
    },
    reset: () => draft().reset(),
    get props() {
      const { value, issue } = shown.value;
      const checked = typeof value === 'boolean' && { checked: value };
      return { value: textOf(shown.value), ...checked, 'aria-invalid': issue !== undefined, ...listeners };
    },
  };
}
