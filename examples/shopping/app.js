/**
 * A family shopping list. Every phone reads and writes its own full copy without waiting, and hearsay syncs the copies
 * whenever it can. This file is the user interface. The data model is in list.js.
 */
import { open } from './hearsay/index.js';
import { add, itemsOf, removeTicked, takeOne, tick, untick } from './list.js';
import { standingOf } from './standing.js';

const element = (id) => document.getElementById(id);
const list = element('list');
const input = element('name');

// If the page was opened through an invitation link, `open` redeems the invitation itself.
const store = await open({ name: 'shopping', join: [new URL('.', location.href).href] }).catch((error) => {
  element('standing').textContent = error.message;
  throw error;
});

// ---------------------------------------------------------------- rendering

/** Row elements by key. Reusing them keeps the layout stable and preserves the focus. */
const rows = new Map();

function draw() {
  const items = itemsOf(store);
  for (const [key, row] of rows) if (!items.some((item) => item.key === key)) removeRow(key, row);
  for (const [i, item] of items.entries()) {
    const row = rows.get(item.key) ?? element('row').content.firstElementChild.cloneNode(true);
    rows.set(item.key, row);
    fill(row, item);
    if (list.children[i] !== row) list.insertBefore(row, list.children[i]);
  }
  list.ariaBusy = 'false';
  element('clear').disabled = !items.some(({ ticked }) => ticked);
  element('known').replaceChildren(...Array.from(store.set('known'), (name) => new Option(name)));
}

function fill(row, item) {
  const { name, count, ticked } = item;
  const [box, less, more] = row.querySelectorAll('input, button');
  // Insert user input as text, never as markup.
  row.querySelector('.name').textContent = name;
  row.querySelector('.count').textContent = count;
  box.checked = ticked;
  less.textContent = count > 1 ? '−' : '×';
  less.ariaLabel = count > 1 ? `One ${name} less` : `Remove ${name}`;
  more.ariaLabel = `One more ${name}`;
  less.disabled = more.disabled = ticked;
  box.onchange = () => {
    if (box.checked) tick(store, item);
    else untick(store, item);
    draw();
  };
  less.onclick = () => {
    takeOne(store, item);
    show(name);
  };
  more.onclick = () => {
    add(store, name);
    show(name);
  };
}

function removeRow(key, row) {
  const next = row.nextElementSibling ?? row.previousElementSibling;
  if (row.contains(document.activeElement)) next?.querySelector('input').focus();
  rows.delete(key);
  row.remove();
}

/** Redraws, scrolls to the item and announces its state to screen readers. */
function show(name) {
  draw();
  const item = itemsOf(store).find((each) => each.name === name);
  rows.get(item?.key)?.scrollIntoView({ block: 'nearest' });
  element('news').textContent = item ? `${name}: ${item.count}` : `${name} is off the list`;
}

function tellStanding() {
  element('standing').textContent = standingOf(store.status());
}

let frame = 0;
let rest = 0;

/** Coalesces changes into one redraw. The status line is delayed, because every write is briefly unsynced. */
function changed() {
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(draw);
  clearTimeout(rest);
  rest = setTimeout(tellStanding, 300);
}

// ---------------------------------------------------------------- actions

element('form').onsubmit = (event) => {
  event.preventDefault();
  const name = input.value.trim().replace(/\s+/g, ' ');
  if (name === '') return;
  add(store, name);
  show(name);
  input.value = '';
  input.focus();
};

element('clear').onclick = () => {
  removeTicked(store);
  draw();
};

/** Registers sw.js, so that the page loads offline. This needs https or localhost: see README.md. */
async function keepPage() {
  if (navigator.serviceWorker === undefined) return;
  await navigator.serviceWorker.register('sw.js');
  const { active } = await navigator.serviceWorker.ready;
  const links = Array.from(document.querySelectorAll('link'), ({ href }) => href);
  const loaded = performance.getEntriesByType('resource').map(({ name }) => name);
  active.postMessage([new URL('./', location).href, ...links, ...loaded]);
  // Otherwise the browser may evict the list when the disk is full.
  await navigator.storage.persist();
}

draw();
tellStanding();
void keepPage();
store.on('status', changed);
store.on('error', changed);
// The watch reports changes from this tab, other tabs and other phones.
for await (const _ of store.watch()) changed();
