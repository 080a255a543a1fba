/** The till's user interface. It reads and writes this device's own copy of the store, which hearsay keeps in sync. */
import './hearsay/offline.js';
import { describeWithheld, refusedActions, withheldWrites } from './hearsay/accounts.js';
import { collection } from './hearsay/collections.js';
import { open } from './hearsay/index.js';
import { liveStatus, reloadApp } from './hearsay/live.js';
import { counted, problemOf, shortageOf, standingOf, unsavedOf } from './messages.js';
import { centsOf, dayOf, money, nameOf, ORDERS, PRODUCTS, sell, totalOf } from './shop.js';

const element = (id) => document.getElementById(id);

function show(id, tone, text) {
  element(id).className = tone;
  // A screen reader repeats text that is set again.
  if (element(id).textContent !== text) element(id).textContent = text;
}

// If the page was opened through an invitation link, `open` redeems it.
const store = await open({ name: 'shop', appVersion: 1, join: [new URL('.', location.href).href] }).catch((error) => {
  show('notice', 'bad', error.message);
  throw error;
});
// A link that is opened in this tab changes only the fragment, and does not load the page again.
addEventListener('hashchange', () => location.hash.startsWith('#invite=') && location.reload());
// Otherwise the browser may evict unsent orders when its disk is full.
void navigator.storage?.persist();

const products = collection(store, PRODUCTS);
const catalogue = products.query({ orderBy: 'name' });
const status = liveStatus(store);
const refused = refusedActions(store, [PRODUCTS, ORDERS]);
const withheld = withheldWrites(store);

/** The lines of the next order, by product id. */
const basket = new Map();
let today;
let frame = 0;

// ---------------------------------------------------------------- actions

function addToBasket(product) {
  const [name, cents] = [nameOf(product), centsOf(product)];
  const count = (basket.get(product.id)?.count ?? 0) + 1;
  if (cents === null) return show('notice', 'bad', `${name} has no valid price.`);
  if (count > product.left) return show('notice', 'bad', shortageOf(name, product.left));
  basket.set(product.id, { product: product.id, name, cents, count });
  show('notice', '', '');
  draw();
  element('basket').children[[...basket.keys()].indexOf(product.id)].scrollIntoView({ block: 'nearest' });
}

function removeFromBasket(line) {
  if (line.count > 1) basket.set(line.product, { ...line, count: line.count - 1 });
  else basket.delete(line.product);
  draw();
}

/** Runs one action at a time, because a take may wait for other machines. Returns whether the action has happened. */
async function act(action, success) {
  element('till').disabled = true;
  show('notice', '', 'One moment…');
  try {
    await action();
    show('notice', 'good', success);
    return true;
  } catch (error) {
    // The store keeps such a write and retries it, so the user must not repeat it.
    const isKept = error.facts?.isRetrying === true;
    show('notice', 'bad', isKept ? `${success} It is not saved yet: keep this page open.` : problemOf(error, nameAt));
    return isKept;
  } finally {
    element('till').disabled = false;
    redraw();
  }
}

function nameAt(key) {
  const id = key.slice(key.indexOf('/') + 1);
  return basket.get(id)?.name ?? nameOf(products.get(id) ?? { id });
}

element('sell').onclick = async () => {
  const lines = [...basket.values()];
  if (await act(() => sell(store, lines), `Sold for ${money(totalOf(lines))}.`)) basket.clear();
  draw();
};

function editStock(product) {
  const [id, name, form] = [product.id, nameOf(product), element('stock-form')];
  form.reset();
  element('stock-name').textContent = name;
  element('holder').textContent = `This till's id is ${products.stock(id, 'left').holder.slice(0, 8)}.`;
  element('release').onclick = () => {
    element('stock').close();
    void act(() => products.stock(id, 'left').release(), `${name}: the reservation has ended.`);
  };
  form.onsubmit = ({ submitter }) => {
    const count = element('count').valueAsNumber;
    const actions = {
      add: [() => products.update(id, { left: { add: count } }), `${name}: ${count} delivered.`],
      take: [() => products.update(id, { left: { take: count } }), `${name}: ${count} written off.`],
      reserve: [() => products.stock(id, 'left').reserve(count), `${name}: this till holds at least ${count}.`],
    };
    void act(...actions[submitter.value]);
  };
  element('stock').showModal();
}

element('update').onclick = () => act(() => reloadApp(store), 'Reloading…');
element('cancel').onclick = () => element('stock').close();

// ---------------------------------------------------------------- rendering

/** Makes a list show `items`. An item keeps its element, so that a redraw does not swallow a tap. */
function drawList(id, items, keyOf, describe) {
  const list = element(id);
  const rows = new Map(Array.from(list.children, (row) => [row.dataset.key, row]));
  const keys = new Set(items.map(keyOf));
  for (const [key, row] of rows) if (!keys.has(key)) row.remove();
  for (const [i, item] of items.entries()) {
    const row = rows.get(keyOf(item)) ?? element(`${id}-row`).content.firstElementChild.cloneNode(true);
    const { onTap, tone = '', ...texts } = describe(item);
    Object.assign(row.dataset, { key: keyOf(item), tone });
    for (const [name, text] of Object.entries(texts)) {
      const part = row.querySelector(`.${name}`);
      if (part.textContent !== text) part.textContent = text;
    }
    row.querySelector('button').onclick = onTap;
    if (list.children[i] !== row) list.insertBefore(row, list.children[i]);
  }
}

function describeProduct(product) {
  const { share } = products.stock(product.id, 'left');
  return {
    name: nameOf(product),
    price: centsOf(product) === null ? 'No price' : money(centsOf(product)),
    left: product.left === 0 ? 'Sold out' : `${product.left} left`,
    share: share === 0 ? '' : `${share} reserved`,
    tone: product.left === 0 ? 'out' : '',
    onTap: () => (element('stock-mode').checked ? editStock(product) : addToBasket(product)),
  };
}

const describeLine = (line) => ({
  name: `${line.count} × ${line.name}`,
  price: money(totalOf([line])),
  onTap: () => removeFromBasket(line),
});

/** Members refuse a sale from a reservation that was reclaimed. The till withholds one if it has lost its rights. */
function unsavedWork() {
  const work = refused.get().map(({ id, reason, rows }) => ({ id, reason, rows, dismiss: () => refused.dismiss(id) }));
  const items = withheld.get();
  if (items.length === 0) return work;
  const { rows } = describeWithheld(items, [PRODUCTS, ORDERS]);
  const reason = `This till has lost the right to write.${items.every(({ isFinal }) => isFinal) ? '' : ' A machine may still have it.'}`;
  const dismiss = () => Promise.all(items.map(({ id }) => withheld.dismiss(id)));
  return [...work, { id: 'withheld', reason, rows, dismiss }];
}

const describeUnsaved = ({ reason, rows, dismiss }) => ({
  what: `Not saved. ${unsavedOf(rows)}`,
  reason,
  onTap: () => confirm('This is the only record of it. Dismiss it?') && act(dismiss, 'Dismissed.'),
});

function draw() {
  const lines = [...basket.values()];
  const orders = today.orders.get();
  drawList('products', catalogue.get(), ({ id }) => id, describeProduct);
  drawList('basket', lines, ({ product }) => product, describeLine);
  drawList('unsaved', unsavedWork(), ({ id }) => id, describeUnsaved);
  element('empty').hidden = catalogue.get().length > 0 || status.get().isLoading;
  element('update').hidden = status.get().updateRequired === undefined;
  // A reload would empty the basket.
  element('update').disabled = lines.length > 0;
  element('total').textContent = money(totalOf(lines));
  element('sell').disabled = lines.length === 0;
  element('takings').textContent = money(totalOf(orders.flatMap((order) => order.lines)));
  element('orders').textContent = counted(orders.length, 'order');
  show('standing', ...standingOf(status.get(), refused.get().length + withheld.get().length > 0));
}

function redraw() {
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(draw);
}

/** Follows the orders of the current day. A timer for midnight would miss a sleeping tablet or a corrected clock. */
function followDay() {
  const day = dayOf(new Date());
  if (day === today?.day) return;
  today?.stop();
  const orders = collection(store, ORDERS).query({ where: { day } });
  today = { day, orders, stop: orders.subscribe(redraw) };
}

followDay();
setInterval(followDay, 1_000);
for (const value of [catalogue, status, refused, withheld]) value.subscribe(redraw);
// A share can move while its product's row stays the same.
for await (const _ of store.watch('products/')) redraw();
