/** The functions that change the page. They set only text, never HTML. */
export const element = (id) => document.getElementById(id);

/** A screen reader repeats text that is set again. */
function setText(part, text) {
  if (part.textContent !== text) part.textContent = text;
}

// The first click of a double click may remove a line or close a dialog. The second must not press what was behind it.
let pressed = null;
addEventListener(
  'click',
  (event) => {
    const button = event.target.closest('button');
    if (event.detail < 2) pressed = button;
    else if (button !== null && button !== pressed) {
      event.preventDefault();
      event.stopPropagation();
    }
  },
  { capture: true },
);

export function show(id, tone, text) {
  element(id).className = tone;
  setText(element(id), text);
}

/**
 * Makes a list show `items`, each in a copy of the list's template. An item has a `key`, and a text for each class in the
 * template. `onTap` is for its last button. `onEdit` is for the one before, which is otherwise disabled. An item keeps its
 * element, so that a redraw does not swallow a tap.
 */
export function drawList(id, items) {
  const list = element(id);
  const rows = new Map(Array.from(list.children, (row) => [row.dataset.key, row]));
  const keys = new Set(items.map(({ key }) => key));
  for (const [key, row] of rows) if (!keys.has(key)) row.remove();
  for (const [i, { key, onTap, onEdit, tone = '', ...texts }] of items.entries()) {
    const row = rows.get(key) ?? element(`${id}-row`).content.firstElementChild.cloneNode(true);
    Object.assign(row.dataset, { key, tone });
    for (const [name, text] of Object.entries(texts)) setText(row.querySelector(`.${name}`), text);
    const [last, before] = [...row.querySelectorAll('button')].reverse();
    last.onclick = onTap;
    if (before) Object.assign(before, { onclick: onEdit, disabled: !onEdit });
    if (list.children[i] !== row) list.insertBefore(row, list.children[i]);
  }
}
