/**
 * Tells the drafts when a form is reset. The browser then gives each control its default, and tells no framework. A bound input
 * would be empty, and its next key would replace the stored text.
 */

/** `isCancel` is false for the reset that follows a submit, as React and SvelteKit do it by themselves. */
type Listener = (form: HTMLFormElement, isCancel: boolean) => void;

const listeners = new Set<Listener>();
let submitted: EventTarget | null = null;
let isResetting = false;

/** True while Svelte's bindings assign the defaults of a reset form's controls. */
export const isAssigningDefaults = (): boolean => isResetting;

/** Calls `listener` once the controls have their defaults. Returns a function that stops it. Does nothing outside a page. */
export function onFormReset(listener: Listener): () => void {
  if (typeof document === 'undefined') return () => {};
  // Adding the same function again has no effect.
  for (const type of ['click', 'input', 'submit']) window.addEventListener(type, noteSubmit, true);
  window.addEventListener('reset', handleReset, true);
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

function noteSubmit({ type, target }: Event): void {
  submitted = type === 'submit' ? target : null;
}

function handleReset(event: Event): void {
  const form = event.target as HTMLFormElement;
  const isCancel = form !== submitted;
  // Svelte listens on the document, and assigns in a microtask or a timer. These two calls come before and after its listener.
  inMicrotaskAndTimer(() => (isResetting = true));
  const end = (): void => inMicrotaskAndTimer(() => (isResetting = false));
  document.addEventListener('reset', end, { capture: true, once: true });
  // The second timer runs after all of those.
  setTimeout(() =>
    setTimeout(() => {
      isResetting = false;
      if (!event.defaultPrevented) for (const listener of listeners) listener(form, isCancel);
    }),
  );
}

function inMicrotaskAndTimer(action: () => void): void {
  queueMicrotask(() => {
    action();
    setTimeout(action);
  });
}
