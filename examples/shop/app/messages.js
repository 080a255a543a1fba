/** What the till says about its connection, about errors, and about work that was not saved. */
import { money, totalOf } from './shop.js';

export const counted = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`;

const timeOf = (ms) => new Date(ms).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'short' });

/** Returns `[tone, text]` for the store's live status. */
export function standingOf({ failure, peers, leaf, sync, updateRequired }, hasUnsaved) {
  if (failure !== null) return ['bad', `Cannot save: ${failure.message}`];
  const isOffline = sync === 'cut off';
  const unsent = `${counted(leaf.onlyHere, 'change')} only on this till`;
  if (updateRequired?.reason === 'member') return ['warning', `Update needed · ${unsent}`];
  if (isOffline && peers.targets.some(({ refusal }) => refusal !== null))
    return ['bad', `No access · ${unsent} · scan a new invitation`];
  if (isOffline) return ['warning', `Offline · ${leaf.onlyHere > 0 ? unsent : 'nothing to send'}`];
  if (leaf.onlyHere > 0) return ['warning', unsent];
  if (hasUnsaved) return ['bad', 'Some changes were not saved'];
  return leaf.savedOn > 0 ? ['good', `Saved on ${counted(leaf.savedOn, 'machine')}`] : ['warning', 'Connecting…'];
}

export const shortageOf = (name, left) => (left === 0 ? `${name} is sold out.` : `${name}: only ${left} left.`);

/** `nameAt` returns the name of the product under a key. */
export function problemOf({ code, facts, message }, nameAt) {
  if (code === 'SoldOut') return shortageOf(nameAt(facts.key), facts.left ?? 0);
  if (code !== 'ShareUnreachable') return message;
  return `${nameAt(facts.key)} is in stock, but held by a machine or till that does not answer. Try again later.`;
}

/** Describes the orders and deliveries among the rows of refused or withheld writes. */
export function unsavedOf(rows) {
  const texts = rows.flatMap(({ id, values }) => {
    if (values.lines !== undefined) return orderOf(values);
    return values.left?.add === undefined ? [] : `Delivery of ${values.left.add} × ${id}.`;
  });
  return texts.join(' ') || `A change of stock: ${rows.map(({ id }) => id).join(', ')}.`;
}

function orderOf({ atMs, lines }) {
  const items = lines.map(({ name, count }) => `${count} × ${name}`).join(', ');
  return `Order of ${timeOf(atMs)}: ${items}, ${money(totalOf(lines))}. It is not in the takings.`;
}
