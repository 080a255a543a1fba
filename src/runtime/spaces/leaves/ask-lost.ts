/** The asking side of protocol/lost-spaces.ts, for a leaf and for the member that asks holders on its behalf. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { decodeLosses, encodeNames, type Loss } from '../../../core/protocol/lost-spaces.ts';
import { idle } from '../../../platform/system/timers.ts';
import type { Connection } from '../../../platform/transport/contract.ts';

/** Takes ownership of the channel. Rejects with `Unreachable` if it closes or no answer comes in time. */
export function askLost(channel: Connection, names: readonly string[], timeoutMs: number): Promise<[string, Loss][]> {
  return new Promise((resolve, reject) => {
    const timer = idle(setTimeout(() => channel.close('Silence', 'No answer came in time.'), timeoutMs));
    channel.onMessage = (bytes) => {
      resolve(decodeLosses(names, bytes));
      channel.close('Closing', 'The question is answered.');
    };
    channel.onClose = (code, reason) => {
      clearTimeout(timer);
      reject(new HearsayError('Unreachable', `The member did not say which spaces are lost. ${code}: ${reason}`));
    };
    channel.send(encodeNames(names));
  });
}
