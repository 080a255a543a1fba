/** Formats `store.status()` as a line such as "Saved here · on 2 machines · offline since Tuesday". */
export function standingOf({ failure, peers, leaf }) {
  if (failure !== null) return `Changes cannot be saved: ${failure.message}`;
  // A refusal does not go away by itself, so tell the user what to do.
  if (peers.targets.some(({ refusal }) => refusal !== null))
    return 'Saved only here: this device has lost access. Scan a new code (hearsay invite --app --qr).';
  const { onlyHere, savedOn, offlineSinceMs } = leaf;
  const words = [onlyHere > 0 ? 'Saved only here' : 'Saved here'];
  if (onlyHere === 0 && savedOn > 0) words.push(`on ${savedOn} ${savedOn === 1 ? 'machine' : 'machines'}`);
  if (offlineSinceMs !== null) words.push(`offline since ${dayOf(new Date(offlineSinceMs), new Date())}`);
  return words.join(' · ');
}

const DAY_MS = 24 * 60 * 60 * 1000;

/** Returns the time for today, the weekday for the last six days, and otherwise the date. */
function dayOf(then, now) {
  if (then.toDateString() === now.toDateString()) return then.toLocaleTimeString('en', { timeStyle: 'short' });
  const isOfLastDays = now - then < 6 * DAY_MS;
  return then.toLocaleDateString('en', isOfLastDays ? { weekday: 'long' } : { month: 'long', day: 'numeric' });
}
