/**
 * Brings a leaf's clock up to date before it is compared with another node's. An idle leaf keeps an old clock
 * (replica/links/parking.ts), so a comparison would list every write outside its prefixes as missing.
 *
 * The leaf reads an empty range from its connected members. Their answers advertise their clocks, and it then waits
 * until its own contains those. If that takes too long, the old clock is used: it is still true.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Subject } from '../../../core/inspect/subject.ts';
import type { Quorum } from '../../../runtime/node/quorum.ts';

/** Two round trips and the delay of an anti-entropy round, which is up to 700 ms on a WAN, with room to spare. */
const WAIT_MS = 3_000;

const NO_KEYS = { start: '', end: '' } as const;

/** Resolves within `WAIT_MS`, and at once on a member or on a leaf that is offline. */
export async function refreshClock(subject: Subject, quorum: Quorum): Promise<void> {
  const { identity, members, advertised } = subject;
  if (identity.self.role !== 'leaf' || advertised === null) return;
  const copies = members.filter((member) => (advertised.reportOf(member)?.link ?? null) !== null).length;
  if (copies === 0) return;
  const endMs = performance.now() + WAIT_MS;
  try {
    const { acknowledged } = await quorum.pull(NO_KEYS, { copies, timeoutMs: WAIT_MS });
    const clock = new Clock();
    for (const member of acknowledged) clock.addAll(advertised.clockOf(member)?.ahead ?? new Clock());
    if (clock.isEmpty) return;
    const token = { cluster: identity.cluster ?? '', clock, isWhole: true };
    await quorum.catchUp(token, { timeoutMs: endMs - performance.now() });
  } catch (error) {
    // A diagnostic must answer when members do not. If the store has closed or failed, the query itself reports that.
    if (!(error instanceof HearsayError)) throw error;
  }
}
