/** What the pointer and the keyboard do in the list. Each `<li>` has the id of its to-do in `data-id`. */

/** `after` is null for the top of the list. */
type Move = (id: string, placement: { after: string | null }) => unknown;

const rowOf = (event: Event) => (event.target as Element).closest('li');
const isOnHandle = (event: Event) => (event.target as Element).matches('.handle');

/** Returns a function that removes the listeners. */
export function attachGestures(list: HTMLElement, move: Move) {
  const stop = new AbortController();
  const options = { capture: true, signal: stop.signal };

  function place(row: HTMLElement, previous: Element | null) {
    if (previous === row || previous === row.previousElementSibling) return;
    void move(row.dataset['id']!, { after: previous?.getAttribute('data-id') ?? null });
    // An element that is moved loses the focus.
    requestAnimationFrame(() => row.querySelector<HTMLElement>('.handle')?.focus());
  }

  let clicked: Element | null = null;
  function onClick(event: MouseEvent) {
    const row = rowOf(event);
    // The first click of a double click may remove its row. The second then lands on the next one.
    if (event.detail > 1 && row !== clicked) {
      event.preventDefault();
      return event.stopPropagation();
    }
    clicked = row;
    // After a delete by keyboard, the focus stays in the list.
    if (event.detail === 0 && (event.target as Element).matches('.delete'))
      (row?.nextElementSibling ?? row?.previousElementSibling)?.querySelector<HTMLElement>('.handle')?.focus();
  }

  function onKeyDown(event: KeyboardEvent) {
    // A title wraps, but has no line breaks.
    if (event.key === 'Enter' && !event.isComposing && event.target instanceof HTMLTextAreaElement)
      event.preventDefault();
    if (!isOnHandle(event) || (event.key !== 'ArrowUp' && event.key !== 'ArrowDown')) return;
    event.preventDefault();
    const row = rowOf(event)!;
    const passed = event.key === 'ArrowUp' ? row.previousElementSibling : row.nextElementSibling;
    if (passed !== null) place(row, event.key === 'ArrowUp' ? passed.previousElementSibling : passed);
  }

  function onPointerDown(event: PointerEvent) {
    if (isOnHandle(event) && event.button === 0) drag(rowOf(event)!, event, place);
  }

  list.addEventListener('click', onClick, options);
  list.addEventListener('keydown', onKeyDown, options);
  list.addEventListener('pointerdown', onPointerDown, options);
  return () => stop.abort();
}

/** Marks the gap under the pointer, and writes one move at the drop. */
function drag(row: HTMLElement, start: PointerEvent, drop: (row: HTMLElement, previous: Element | null) => void) {
  const stop = new AbortController();
  const options = { signal: stop.signal };
  let target: Element | undefined;

  function onMove({ clientY }: PointerEvent) {
    const found = document.elementFromPoint(start.clientX, clientY)?.closest('li[data-id]');
    if (!found) return;
    target?.removeAttribute('data-drop');
    target = found;
    const { top, height } = target.getBoundingClientRect();
    target.setAttribute('data-drop', clientY < top + height / 2 ? 'before' : 'after');
  }

  function onEnd({ type }: PointerEvent) {
    stop.abort();
    const side = target?.getAttribute('data-drop');
    target?.removeAttribute('data-drop');
    if (type === 'pointerup' && target?.isConnected)
      drop(row, side === 'after' ? target : target.previousElementSibling);
  }

  (start.target as Element).setPointerCapture(start.pointerId);
  addEventListener('pointermove', onMove, options);
  addEventListener('pointerup', onEnd, options);
  addEventListener('pointercancel', onEnd, options);
}
