/** Binds an input to one field of a row. ../binding/draft.ts decides what the input shows. */
import { useLayoutEffect, useMemo, useState } from 'react';
import { localCollection } from '../collections/collection.ts';
import { type Collection, type Definition, type Editable, type Fields } from '../collections/index.ts';
import { Draft } from '../binding/draft.ts';
import { momentOf } from '../binding/dates.ts';
import {
  choose,
  enter,
  type FormControl,
  isChosen,
  leave,
  onOptions,
  show,
  textOf,
  textsOf,
} from '../binding/input.ts';
import type { Control, Option } from '../binding/control.ts';
import { assign } from '../binding/model.ts';
import { useData } from './provider.ts';
import { useLive } from './use-live.ts';

export interface FieldState<T> {
  /** The draft, or else the field as `Collection.editable` gives it. Undefined if there is no such row. */
  readonly value: T | undefined;
  /** Why the draft is not saved: the message of the validator, or the reason of a rule. Otherwise undefined. */
  readonly issue: string | undefined;
  /** Makes `value` the draft, and writes it if it is valid. For controls that `props` does not fit. */
  readonly set: (value: T) => void;
  /** Drops the draft. What was written stays. */
  readonly reset: () => void;
  /** Returns the props of the radio button for one value, or of the checkbox for one item of a set or an array. */
  readonly option: (value: Option<T>) => {
    readonly checked: boolean;
    readonly 'aria-invalid': boolean;
    readonly onChange: (event: { readonly target: Control }) => void;
  };
  /**
   * For an `<input>`, `<textarea>` or `<select>`, and for the checkbox of a boolean. For a date or a reference they also have
   * a `ref`, which tells the type or the options of the control.
   */
  readonly props: {
    readonly value: T extends readonly unknown[] ? readonly string[] : string;
    readonly checked: boolean;
    readonly 'aria-invalid': boolean;
    readonly onChange: (event: { readonly target: Control }) => void;
    readonly onFocus: (event?: { readonly target: object }) => void;
    readonly onBlur: (event?: { readonly target: object }) => void;
    readonly onCompositionStart: () => void;
    readonly onCompositionEnd: () => void;
  };
}

/**
 * Returns the state of an input for one field. Each valid change is written at once. The input keeps what was typed
 * while that is invalid or while the schema normalises it. Another `id` starts without a draft. Throws `InvalidOption`.
 *
 *     const title = useField(todos, id, 'title');
 *     return <label><input {...title.props} />{title.issue}</label>;
 */
export function useField<F extends Fields, Name extends keyof F & string>(
  definition: Definition<F>,
  id: string,
  name: Name,
): FieldState<Editable<F, Name>> {
  const store = useData();
  const rows = localCollection(store, definition) as unknown as Collection<Fields>;
  const draft = useMemo(() => new Draft(store, rows, id, name), [store, rows, id, name]);
  const shown = useLive(draft.shown);
  const [element, setElement] = useState<FormControl | null>(null);
  useLayoutEffect(() => {
    if (element?.localName !== 'select') return undefined;
    // React shows the first option in place of one that is missing, and does not notice when that arrives.
    show(draft, element);
    return onOptions(element, () => show(draft, element));
  });
  return useMemo(() => {
    const { value, issue } = shown;
    // Any other field has no `ref`, because it would replace that of the app.
    const needsElement = momentOf(value) !== undefined || draft.column.reference !== undefined;
    return {
      value: value as Editable<F, Name> | undefined,
      issue,
      set: (next) => assign(draft, next),
      reset: draft.reset,
      option: (option) => ({
        checked: isChosen(shown, option),
        'aria-invalid': issue !== undefined,
        onChange: ({ target }) => choose(draft, option, target),
      }),
      props: {
        ...(needsElement && { ref: setElement }),
        value: (textsOf(draft, shown) ?? textOf(shown, element?.type)) as never,
        checked: value === true,
        'aria-invalid': issue !== undefined,
        onChange: ({ target }) => enter(draft, target),
        onFocus: (event) => event?.target && draft.focus(event.target),
        onBlur: (event) => leave(draft, event?.target as Control | undefined),
        onCompositionStart: () => draft.setComposing(true),
        onCompositionEnd: () => draft.setComposing(false),
      },
    };
  }, [draft, shown, element]);
}
