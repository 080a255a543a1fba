/**
 * The `value` of a field, for Vue's `v-model`, Svelte's `bind:` and React's `set`. These give a value without its control. The event
 * that is being dispatched tells which control it is, and so whether the user is typing, and what they can have changed.
 */
import { isPlain, type Parts } from '../collections/schema/equality.ts';
import type { Draft, Shown } from './draft.ts';
import { type FormControl, itemsOf, orCleared, withUnoffered } from './input.ts';

/** Returns true if a framework, and not the user, is assigning in place of this value. */
type IsDefault = (replaced: unknown) => boolean;

/** Returns the value to bind. Assigning to a property of an object, at any depth, assigns a changed copy of the whole. */
export function modelOf(draft: Draft, shown: Shown, isDefault?: IsDefault): unknown {
  draft.hasModel = true;
  const assignable = (value: Parts, place: readonly string[]): object => {
    const parts = Object.entries(value).map(([key, part]) => [
      key,
      isPlain(part) ? assignable(part, [...place, key]) : part,
    ]);
    return new Proxy(Object.fromEntries(parts) as Parts, {
      set(target, key, part) {
        if (typeof key === 'symbol') return false;
        assign(draft, withPart(draft.shown.get().value, [...place, key], part), isDefault?.(target[key]));
        return true;
      },
    });
  };
  if (isPlain(shown.value) && !models.has(shown)) models.set(shown, assignable(shown.value, []));
  return models.get(shown) ?? shown.value;
}

const models = new WeakMap<Shown, object>();

function withPart(value: unknown, [key, ...rest]: readonly string[], part: unknown): unknown {
  if (key === undefined) return part;
  return { ...(value as Parts), [key]: withPart((value as Parts | undefined)?.[key], rest, part) };
}

/** A proxy cannot be sent to another tab, and a reactive object may change later. */
function copyOf(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(copyOf);
  return isPlain(value) ? Object.fromEntries(Object.entries(value).map(([key, part]) => [key, copyOf(part)])) : value;
}

/** Makes `value` the draft, and writes it if it is valid. A default is dropped, and its control shows the field again. */
export function assign(draft: Draft, given: unknown, isDefault = false): void {
  if (isDefault) return queueMicrotask(draft.refresh);
  const value = copyOf(given);
  const { event } = globalThis as { event?: Partial<InputEvent> };
  if ((event?.type !== 'input' && event?.type !== 'change') || !(event.target instanceof Element))
    return draft.set(value);
  const control = event.target as FormControl;
  if (draft.use(control)) followBlur(draft, control);
  if (event.isComposing === true && !draft.isComposing) {
    draft.setComposing(true);
    control.addEventListener('compositionend', () => draft.setComposing(false), { once: true });
  }
  draft.set(Array.isArray(value) ? withUntouched(draft, value, control) : orCleared(draft, value));
}

function followBlur(draft: Draft, control: FormControl): void {
  control.addEventListener('blur', function listener() {
    // While the user is in another window, the control keeps the focus, and a second blur follows.
    if ((control.getRootNode() as Document).activeElement !== control) control.removeEventListener('blur', listener);
    // Removing an element blurs it in the middle of Svelte's update, where no state may change.
    queueMicrotask(draft.blur);
  });
}

/** A group of controls gives only the items that it has a control for. Another item, such as a colleague's new tag, stays. */
function withUntouched(draft: Draft, items: readonly unknown[], control: FormControl): readonly unknown[] {
  if (control.type === 'select-multiple') return withUnoffered(draft, items, control as HTMLSelectElement);
  const before = itemsOf(draft);
  const isInGroup = control.type === 'checkbox' && [...items, ...before].map(String).includes(control.value);
  if (!isInGroup) return items;
  const known = [control.value, ...items.map(String)];
  return [...items, ...before.filter((each) => !known.includes(String(each)))];
}
