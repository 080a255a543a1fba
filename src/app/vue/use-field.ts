/** Binds an input to one field of a row. ../binding/draft.ts decides what the input shows. */
import { type MaybeRefOrGetter, shallowRef, toValue, type VNode } from 'vue';
import { isDateType } from '../binding/dates.ts';
import type { Draft } from '../binding/draft.ts';
import { choose, enter, type FormControl, isChosen, leave, onOptions, show, textOf } from '../binding/input.ts';
import type { Control, Option } from '../binding/control.ts';
import { assign, modelOf } from '../binding/model.ts';
import type { Definition, Editable, Fields } from '../collections/index.ts';
import { useModelReset } from './model-reset.ts';
import { useScope } from './provider.ts';
import { useComputed } from './use-live.ts';

interface Sent {
  readonly target: unknown;
}

export interface Field<T> {
  /** The draft, or else the field as `Collection.editable` gives it. Undefined if there is no such row. Setting it writes it if it is valid. */
  value: T | undefined;
  /** Why the draft is not saved: the message of the validator, or the reason of a rule. Otherwise undefined. */
  readonly issue: string | undefined;
  /** Drops the draft. What was written stays. */
  readonly reset: () => void;
  /** For `v-bind` on the radio button for one value, or on the checkbox for one item of a set or an array. */
  readonly option: (value: Option<T>) => {
    readonly checked: boolean;
    readonly 'aria-invalid': boolean;
    readonly onChange: (event: { readonly target: unknown }) => void;
  };
  /** For `v-bind` on an `<input>`, `<textarea>` or `<select>`, and on the checkbox of a boolean. */
  readonly props: {
    readonly value?: string;
    readonly checked?: boolean;
    readonly 'aria-invalid': boolean;
    readonly onInput: (event: { readonly target: unknown }) => void;
    readonly onFocus: (event: { readonly target: unknown }) => void;
    readonly onBlur: (event?: { readonly target: unknown }) => void;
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
  useModelReset();
  const listeners = {
    onInput: ({ target }: Sent): void => enter(draft(), target as Control),
    onFocus: ({ target }: Sent): void => draft().focus(target as Control),
    onBlur: (event?: Sent): void => leave(draft(), event?.target as Control | undefined),
    onCompositionstart: (): void => draft().setComposing(true),
    onCompositionend: (): void => draft().setComposing(false),
  };
  // What a date input or a select shows depends on the element, which only these hooks get.
  const showIn = ({ type, el }: VNode): void => void (isControl(type) && show(draft(), el as FormControl));
  const dateType = shallowRef<string>();
  const hooks = {
    onVnodeMounted(node: VNode): void {
      if (!isControl(node.type)) return;
      const element = node.el as FormControl;
      if (isDateType(element.type)) dateType.value = element.type;
      showIn(node);
      onOptions(element, () => showIn(node));
    },
    onVnodeUpdated: showIn,
  };
  return {
    get value() {
      return modelOf(draft(), shown.value) as Editable<F, Name> | undefined;
    },
    set value(next) {
      assign(draft(), next);
    },
    get issue() {
      return shown.value.issue;
    },
    reset: () => draft().reset(),
    option: (option) => ({
      checked: isChosen(shown.value, option),
      'aria-invalid': shown.value.issue !== undefined,
      onChange: ({ target }) => choose(draft(), option, target as Control),
    }),
    get props() {
      const { value, issue } = shown.value;
      const text = !Array.isArray(value) && { value: textOf(shown.value, dateType.value) };
      const checked = typeof value === 'boolean' && { checked: value };
      return { ...text, ...checked, 'aria-invalid': issue !== undefined, ...listeners, ...hooks };
    },
  };
}

const isControl = (type: unknown): boolean => type === 'input' || type === 'textarea' || type === 'select';
