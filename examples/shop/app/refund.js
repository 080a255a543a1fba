/** The dialog in which the cashier chooses or enters what a returned item had cost. */
import { drawList, element, show } from './page.js';
import { HELD_DAYS, money, parseCents } from './shop.js';

const dateOf = (at) => new Date(at).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'short' });

/** An item without a price may have been sold at any number of prices. */
const CHOICES_MAX = 4;

/**
 * `paid` is the result of `pricesPaid`, `listCents` today's price or null, and `cents` the amount so far, if any.
 * Calls `done` with the amount for one item, unless the cashier cancels.
 */
export function askRefund({ name, paid, listCents, cents }, done) {
  const [dialog, input] = [element('refund'), element('amount')];
  const finish = (amount) => {
    dialog.close();
    done(amount);
  };
  const choices = paid.slice(0, CHOICES_MAX).map((sale) => [sale.cents, `Last paid ${dateOf(sale.at)}`]);
  if (listCents !== null && !choices.some(([each]) => each === listCents)) choices.push([listCents, "Today's price"]);
  drawList(
    'prices',
    choices.map(([each, when]) => ({ key: String(each), price: money(each), when, onTap: () => finish(each) })),
  );
  show('refund-name', '', `Refund: ${name}`);
  show('refund-hint', '', paid.length > 0 ? '' : `This till knows no sale of it in the last ${HELD_DAYS} days.`);
  show('refund-problem', '', '');
  input.value = cents === undefined ? '' : (Math.abs(cents) / 100).toFixed(2);
  element('refund-form').onsubmit = (event) => {
    event.preventDefault();
    const amount = parseCents(input.value);
    // The amount of a deposit stays negative.
    if (amount !== null) return finish(listCents < 0 ? -amount : amount);
    show('refund-problem', 'bad', 'Enter an amount such as 6.50 or 6,50.');
    input.select();
  };
  element('refund-cancel').onclick = () => dialog.close();
  dialog.showModal();
  input.select();
}
