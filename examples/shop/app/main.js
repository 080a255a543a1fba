/** The till's user interface. It reads and writes this device's own copy of the store, which hearsay keeps in sync. */
import './hearsay/offline.js';
import { open } from 'hearsay';
import { describeWithheld, refusedActions, withheldWrites } from 'hearsay/accounts';
import { collection } from 'hearsay/collections';
import { liveStatus, reloadApp } from 'hearsay/live';
import { codeOf } from './barcodes.js';
import { basket } from './basket.js';
import * as say from './messages.js';
import { drawList, element, show } from './page.js';
import { askRefund } from './refund.js';
import { lastScan } from './scanner.js';
import * as shop from './shop.js';

const { centsOf, dayOf, isStrict, money, nameOf, ORDERS, PRODUCTS, totalOf } = shop;

/** The page shows no more products than this. The search finds the others. */
const TILES_MAX = 60;

// ---------------------------------------------------------------- opening

// A page on a home screen has its own storage and no address bar, so it cannot follow a link.
element('access').onsubmit = (event) => {
  event.preventDefault();
  const text = element('invitation').value.trim();
  history.replaceState(null, '', text.includes('#') ? text.slice(text.indexOf('#')) : `#invite=${text}`);
  location.reload();
};
// A link that is opened in this tab changes only the fragment, and does not load the page again.
addEventListener('hashchange', () => location.hash.includes('invite=') && location.reload());

const heldOn = (day) => ['products/', 'tills/', ...shop.heldDaysOn(day).map(shop.prefixOf)];
const join = [new URL('.', location.href).href];
// If the page's URL has an invitation, `open` redeems it.
const store = await open({ name: 'shop', appVersion: 1, join, interests: heldOn(dayOf(new Date())) }).catch((error) => {
  show('notice', 'bad', error.message);
  element('access').hidden = !['InvitationRefused', 'TooManyTries'].includes(error.code);
  throw error;
});

const products = collection(store, PRODUCTS);
const stockOf = (id, name) => shop.stockOf(store, id, name);
const status = liveStatus(store);
const refused = refusedActions(store, [PRODUCTS, ORDERS]);
const withheld = withheldWrites(store);

// A till has the name of its invitation, as its token does. Its id is the one under which it holds shares.
const tillId = store.status().node;
const tillName = store.register(`tills/${tillId}`);
const tillNameOf = (id) => store.register(`tills/${id}`).get();
const nameOfTill = () => String(tillNameOf(tillId) ?? `Till ${tillId.slice(0, 8)}`);
const link = new URLSearchParams(location.hash.slice(1));
if (link.has('device') && !link.has('invite')) {
  tillName.set(link.get('device'));
  history.replaceState(null, '', location.pathname);
}

const catalogue = products.query({ orderBy: 'name', limit: TILES_MAX });
const soldOut = products.query({ where: { left: 0 } });

function matching(search) {
  const scanned = shop.productsWith(store, search);
  const others = products.query({ search, limit: TILES_MAX }).get();
  return [...scanned, ...others.filter(({ id }) => !scanned.some((each) => each.id === id))];
}

let today;
let search = '';
let [frame, typing] = [0, 0];

// ---------------------------------------------------------------- selling

/** Returns null if the cashier cancels. */
function askPrice(name) {
  for (;;) {
    const text = prompt(`Price of ${name}, such as 4.50:`)?.trim();
    if (text === undefined) return null;
    const cents = shop.parseCents(text);
    if (cents !== null) return cents;
  }
}

/** `item` is a line without its count. Its `product` is null if it is not in the list, and its `cents` if it has no price. */
function addToBasket(key, item) {
  if (element('refund-mode').checked) return addRefund(item);
  const count = (basket.lines.get(key)?.count ?? 0) + 1;
  const left = item.isStrict ? stockOf(item.product).get() : Infinity;
  if (count > left) return show('notice', 'bad', say.shortageOf(item.name, left));
  show('notice', '', '');
  const cents = basket.lines.get(key)?.cents ?? item.cents ?? askPrice(item.name);
  if (cents !== null) setLine(key, { ...item, cents, count });
  reveal(key);
}

const reveal = (key) =>
  element('basket').children[[...basket.lines.keys()].indexOf(key)]?.scrollIntoView({ block: 'nearest' });

/** If all known sales had one price, the till proposes that. Otherwise only the cashier can tell what was paid. */
function addRefund(item) {
  const isSame = ({ product, name, count }) => count < 0 && product === item.product && name === item.name;
  const same = [...basket.lines.values()].filter(isSame);
  const sold = item.isStrict ? stockOf(item.product, 'sold').get() : Infinity;
  if (same.reduce((sum, { count }) => sum - count, 1) > sold)
    return show('notice', 'bad', say.unsoldOf(item.name, sold));
  show('notice', '', '');
  const paid = shop.pricesPaid(store, today.day, item);
  const add = (cents) => mergeRefund({ ...item, cents, count: -1 });
  if (paid.length === 1) return add(paid[0].cents);
  askRefund({ name: item.name, paid, listCents: item.cents, cents: same.at(-1)?.cents }, add);
}

function editRefund(key, line) {
  const product = line.product === null ? undefined : products.get(line.product);
  const paid = shop.pricesPaid(store, today.day, line);
  askRefund({ name: line.name, paid, listCents: product ? centsOf(product) : null, cents: line.cents }, (cents) => {
    basket.set(key, { count: 0 });
    mergeRefund({ ...line, cents });
  });
}

/** Each amount has its own line, apart from a sale of the same product. A product's id has no slash. */
function mergeRefund(line) {
  const key = `refund/${line.cents}/${line.product ?? `/${line.name}`}`;
  setLine(key, { ...line, count: line.count + (basket.lines.get(key)?.count ?? 0) });
  reveal(key);
}

function setLine(key, line) {
  basket.set(key, line);
  draw();
}

function choose(product) {
  const item = { product: product.id, name: nameOf(product), cents: centsOf(product) };
  clearSearch();
  if (element('stock-mode').checked) editStock(product);
  else addToBasket(product.id, { ...item, isStrict: isStrict(product, stockOf(product.id)) });
}

function clearSearch() {
  element('search').value = '';
  showMatches();
}

function productsFor(text) {
  const scanned = shop.productsWith(store, text);
  // A barcode that only begins like another is not that product's.
  return scanned.length > 0 || /^\d+$/.test(codeOf(text)) ? scanned : matching(text);
}

element('finder').onsubmit = (event) => {
  event.preventDefault();
  const typed = element('search').value.trim();
  if (typed === '') return;
  // The field may have had text before the scan. If all of it names a product, it was only typed unevenly.
  const text = productsFor(typed).length > 0 ? typed : lastScan() || typed;
  const [found, code] = [productsFor(text), codeOf(text)];
  element('search').value = text;
  showMatches();
  if (found.length > 1) return show('notice', 'warning', `Several products match ${text}. Tap one.`);
  clearSearch();
  if (found.length === 1) choose(found[0]);
  else if (element('stock-mode').checked) show('notice', 'bad', `No product matches ${text}.`);
  else addToBasket(`/${code}`, { product: null, name: code, cents: null, isStrict: false });
};
// The products follow the text after a pause, which a scanner does not make.
element('search').oninput = () => {
  clearTimeout(typing);
  typing = setTimeout(showMatches, 150);
};
function showMatches() {
  search = element('search').value.trim();
  redraw();
}
addEventListener('keydown', ({ key, target }) => {
  const isTyping = element('stock').open || element('refund').open || target === element('invitation');
  if (/^[\p{L}\d\](]$/u.test(key) && !isTyping) element('search').focus();
});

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
    show(
      'notice',
      'bad',
      isKept ? `${success} It is not saved yet: keep this page open.` : say.problemOf(error, nameAt, tillNameOf),
    );
    return isKept;
  } finally {
    element('till').disabled = false;
    redraw();
  }
}

function nameAt(key) {
  const id = key.slice(key.indexOf('/') + 1);
  return basket.lines.get(id)?.name ?? nameOf(products.get(id) ?? { id });
}

const receiptOf = (total) => (total < 0 ? `Refunded ${money(-total)}.` : `Sold for ${money(total)}.`);

element('sell').onclick = async () => {
  if (dropSoldBasket()) return draw();
  const [lines, now] = [[...basket.lines.values()], new Date()];
  const [id, day] = [`${now.getTime()}-${tillId.slice(0, 8)}`, dayOf(now)];
  basket.save({ id, day });
  const sell = () => follow(day).then(() => shop.sell(store, lines, nameOfTill(), now, id));
  if (await act(sell, receiptOf(totalOf(lines)))) basket.clear();
  // The next customer is a sale again.
  if (basket.lines.size === 0 && element('refund-mode').checked) element('sales-mode').checked = true;
  draw();
};

/** A reload may come between the write of an order and the emptying of its basket. Returns whether it has. */
function dropSoldBasket() {
  const order = basket.order && shop.ordersOf(store, basket.order.day).get(basket.order.id);
  if (!order) return false;
  basket.clear();
  show('notice', 'good', receiptOf(order.cents));
  return true;
}

// ---------------------------------------------------------------- keeping stock

function editStock(product) {
  const [left, name, form] = [stockOf(product.id), nameOf(product), element('stock-form')];
  const isLimited = isStrict(product, left);
  // The first count of a product without a stock creates one.
  const counting = (change) =>
    store.withStock(() => {
      if (!left.exists && !isLimited) left.allowShortfall();
      change();
    });
  form.reset();
  element('stock-name').textContent = name;
  element('reserving').hidden = !isLimited;
  element('release').onclick = () => {
    element('stock').close();
    void act(() => left.release(), `${name}: the reservation has ended.`);
  };
  form.onsubmit = ({ submitter }) => {
    const count = element('count').valueAsNumber;
    // The rest would be a shortfall, which reads as sales.
    if (submitter.value === 'take' && count > left.get())
      return show('notice', 'bad', say.writeOffProblemOf(name, left.get()));
    const actions = {
      add: [() => counting(() => left.add(count)), `${name}: ${count} delivered.`],
      take: [() => left.take(count, { hasHappened: left.allowsShortfall }), `${name}: ${count} written off.`],
      recount: [() => counting(() => left.recount(count)), `${name}: ${count} on the shelf.`],
      reserve: [() => left.reserve(count, { isStanding: true }), `${name}: this till keeps up to ${count}.`],
    };
    void act(...actions[submitter.value]);
  };
  element('stock').showModal();
}

element('cancel').onclick = () => element('stock').close();
element('update').onclick = () => act(() => reloadApp(store), 'Reloading…');
element('modes').onchange = redraw;

// ---------------------------------------------------------------- rendering

function describeProduct(product) {
  const left = stockOf(product.id);
  const isLimited = isStrict(product, left);
  return {
    key: product.id,
    name: nameOf(product),
    price: centsOf(product) === null ? 'No price' : money(centsOf(product)),
    left: say.leftOf(left, isLimited),
    share: isLimited && left.share > 0 ? `${left.share} reserved` : '',
    tone: isLimited && product.left === 0 ? 'out' : '',
    onTap: () => choose(product),
  };
}

const describeLine = ([key, line]) => ({
  key,
  name: `${line.count} × ${line.name}`,
  price: money(totalOf([line])),
  onTap: () => setLine(key, { ...line, count: line.count - Math.sign(line.count) }),
  onEdit: line.count < 0 ? () => editRefund(key, line) : null,
});

function describeShortfall(product) {
  const { shortfall } = stockOf(product.id);
  const what = `${nameOf(product)}: ${shortfall} more sold or written off than were in stock.`;
  return shortfall === 0 ? [] : { key: product.id, what, onTap: () => editStock(product) };
}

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

const describeUnsaved = ({ id, reason, rows, dismiss }) => ({
  key: id,
  what: `Not saved. ${say.unsavedOf(rows)}`,
  reason,
  onTap: () => confirm('This is the only record of it. Dismiss it?') && act(dismiss, 'Dismissed.'),
});

function draw() {
  const [lines, orders] = [[...basket.lines.values()], today.orders.get()];
  const [total, unsaved] = [totalOf(lines), unsavedWork()];
  drawList('products', (search === '' ? catalogue.get() : matching(search)).map(describeProduct));
  drawList('basket', [...basket.lines].map(describeLine));
  drawList('shortfalls', element('stock-mode').checked ? soldOut.get().flatMap(describeShortfall) : []);
  drawList('unsaved', unsaved.map(describeUnsaved));
  element('access').hidden = !say.lacksAccess(status.get());
  element('empty').hidden = catalogue.get().length > 0 || status.get().isLoading || say.lacksAccess(status.get());
  element('more').hidden = element('products').children.length < TILES_MAX;
  element('update').hidden = status.get().updateRequired === undefined;
  element('sell').disabled = lines.length === 0;
  show('verb', '', total < 0 ? 'Refund' : 'Sell');
  show('total', '', money(Math.abs(total)));
  show('name', '', nameOfTill());
  show('takings', '', money(orders.reduce((sum, { cents }) => sum + cents, 0)));
  show('orders', '', say.counted(orders.length, 'order'));
  show('standing', ...say.standingOf(status.get(), unsaved.length > 0));
}

function redraw() {
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(draw);
}

/** Shows the orders of this day, and holds those before it too. The store keeps older ones until a machine has them. */
function follow(day) {
  if (day !== today?.day) {
    today?.stop();
    const orders = shop.ordersOf(store, day).query();
    today = { day, orders, stop: orders.subscribe(redraw), held: store.hold(heldOn(day)) };
  }
  return today.held;
}

/** A timer for midnight would miss a sleeping tablet or a corrected clock. And no live value follows a share or a shortfall. */
function tick() {
  void follow(dayOf(new Date()));
  if (!element('till').disabled) dropSoldBasket();
  redraw();
}

tick();
setInterval(tick, 1_000);
for (const value of [catalogue, soldOut, status, refused, withheld]) value.subscribe(redraw);
