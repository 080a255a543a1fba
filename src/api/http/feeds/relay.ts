/**
 * Forwards a request to the member that has its feed session. Every such request can be repeated, so any failure on the
 * way is `FeedElsewhere`. Members have tunnels only while spaces are enabled. Without them, the consumer's retry has to
 * reach the right member.
 */
import { hasCode, HearsayError } from '../../../../crdts/errors/error.ts';
import type { Answer, Call, Route } from '../route.ts';
import { forward } from '../spaces/forwarding.ts';

export async function relay(route: Route, call: Call, node: string): Promise<Answer> {
  const spaces = call.context.spaces();
  const url = route.path.replace('{session}', call.part);
  const body = () =>
    route.body && { media: 'application/json', isRaw: false, bytes: Buffer.from(JSON.stringify(call.body)) };
  try {
    const hasTunnels = spaces !== undefined && spaces.copies !== null;
    const answer = hasTunnels ? await forward({ spaces, space: '', route, call, url, body }, [node]) : undefined;
    if (answer !== undefined) return answer;
  } catch (error) {
    if (!hasCode(error, ['OutcomeUnknown', 'Closing'])) throw error;
  }
  const text = `The feed session is on the member ${node}, to which this member cannot forward the request. Retry, or send it there.`;
  throw new HearsayError('FeedElsewhere', text, { node });
}
