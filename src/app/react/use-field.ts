/** Binds an input to one field of a row. ../binding/draft.ts decides what the input shows. */
import { useMemo } from 'react';
import { localCollection } from '../collections/collection.ts';
import { type Collection, type Definition, type Editable, type Fields } from '../collections/index.ts';
import { Draft } from '../binding/draft.ts';
import { type Control, enter, textOf } from '../binding/input.ts';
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
  /** For an `<input>`, `<textarea>` or `<select>` of a text or a number, and for the checkbox of a boolean. */
  readonly props: {
    readonly value: string;
    readonly checked: boolean;
    readonly 'aria-invalid': boolean;
    readonly onChange: (event: { readonly target: Control }) => void;
    readonly onFocus: () => void;
    readonly onBlur: () => void;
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
  return useMemo(() => {
    const { value, issue } = shown;
    return {
      value: value as Editable<F, Name> | undefined,
      issue,
      set: (next) => draft.set(next),
      reset: draft.reset,
      props: {
        value: textOf(shown),
        checked: value === true,
        'aria-invalid': issue !== undefined,
        onChange: ({ target }) => enter(draft, target),
        // A draft does not need it, but apps may call it.
        onFocus: () => {},
        onBlur: draft.blur,
        onCompositionStart: () => draft.setComposing(true),
        onCompositionEnd: () => draft.setComposing(false),
      },
    };
  }, [draft, shown]);
}
