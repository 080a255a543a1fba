/** What the till says about its connection, about errors, and about work that was not saved. */
import { money, totalOf } from './shop.js';

export const counted = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`;

const timeOf = (at) => new Date(at).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'short' });

export const lacksAccess = ({ sync, peers, updateRequired }) =>
  sync === 'cut off' && updateRequired === undefined && peers.targets.some(({ refusal }) => refusal !== null);

/** A till connects to this many machines, if there are that many. */
const LINK_COUNT = 3;

/** Returns the names of the machines that this till cannot reach. */
function cutOffIn(members) {
  const current = members.filter(({ isCurrent }) => isCurrent);
  const silent = current.filter(({ peer }) => !peer?.link);
  return current.length - silent.length < LINK_COUNT ? silent.map(({ name }) => name).sort() : [];
}

/** Returns `[tone, text]` for the store's live status. */
export function standingOf(status, hasUnsaved) {
  const { failure, members, leaf, sync, updateRequired } = status;
  if (failure !== null) return ['bad', `Cannot save: ${failure.message}`];
  const unsent = `${counted(leaf.onlyHere, 'change')} only on this till`;
  if (updateRequired?.reason === 'member') return ['warning', `Update needed · ${unsent}`];
  if (lacksAccess(status)) return ['bad', leaf.onlyHere > 0 ? `No access · ${unsent}` : 'No access'];
  if (sync === 'cut off') return ['warning', `Offline · ${leaf.onlyHere > 0 ? unsent : 'nothing to send'}`];
  if (leaf.onlyHere > 0) return ['warning', unsent];
  if (hasUnsaved) return ['bad', 'Some changes were not saved'];
  if (leaf.savedOn === 0) return ['warning', 'Connecting…'];
  const [saved, cutOff] = [`Saved on ${counted(leaf.savedOn, 'machine')}`, cutOffIn(members)];
  return cutOff.length === 0 ? ['good', saved] : ['warning', `${saved} · cut off from ${cutOff.join(', ')}`];
}

export function leftOf(left, isStrict) {
  if (left.shortfall > 0) return `Short by ${left.shortfall}`;
  if (isStrict && left.get() === 0) return 'Sold out';
  return left.exists ? `${left.get()} left` : 'Not counted';
}

export const shortageOf = (name, left) => (left === 0 ? `${name} is sold out.` : `${name}: only ${left} left.`);

export const unsoldOf = (name, sold) =>
  `${name}: ${sold === 0 ? 'no sale' : `only ${counted(sold, 'sale')}`} left to refund.`;

export const writeOffProblemOf = (name, left) => `${name}: nothing was written off. The stock has ${left} left.`;

/** `nameAt` returns the name of the product under a key, and `tillNameOf` that of the till with an id, if it has one. */
export function problemOf({ code, facts, message }, nameAt, tillNameOf) {
  const isRefund = facts?.fields?.[0] === 'sold';
  if (code === 'SoldOut') return (isRefund ? unsoldOf : shortageOf)(nameAt(facts.key), facts.left ?? 0);
  if (code !== 'ShareUnreachable') return message;
  const holders = (facts.shares ?? []).map(
    ({ holder, name, share }) => `${tillNameOf(holder) ?? name ?? 'another till'} (${share})`,
  );
  const start = `${nameAt(facts.key)} ${isRefund ? 'cannot be refunded now. Its sale is' : 'is in stock, but'}`;
  if (holders.length === 0) return `${start} not available here yet. Try again later.`;
  return `${start} held by ${holders.join(', ')}, which this till cannot reach.`;
}

/** Describes the rows of refused or withheld writes. An order stands for its takes too. */
export function unsavedOf(rows) {
  const orders = rows.filter(({ values }) => values.lines !== undefined).map(({ values }) => orderOf(values));
  const counts = rows.flatMap(({ id, values: { left } }) => [
    ...(left?.add > 0 ? [`${left.add} × ${id} not added to the stock.`] : []),
    ...(left?.take > 0 && orders.length === 0 ? [`${left.take} × ${id} not taken from the stock.`] : []),
  ]);
  return (
    [...orders, ...counts].join(' ') || `A change of ${rows.map(({ id }) => id).join(', ') || "this till's name"}.`
  );
}

function orderOf({ at, lines }) {
  const items = lines.map(({ name, count }) => `${count} × ${name}`).join(', ');
  return `Order of ${timeOf(at)}: ${items}, ${money(totalOf(lines))}. It is not in the takings.`;
}
