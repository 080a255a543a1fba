/** Dials like ws.ts, but loads it at the first attempt. Loading the package `ws` takes as long as opening a store. */
import { HearsayError } from '../../../crdts/error.ts';
import type { Dial } from './contract.ts';
import type { dialWebSocket } from './ws.ts';

export const dialOnDemand: typeof dialWebSocket = (url, opened, failed, options) => {
  let dial: Dial | undefined;
  let isCancelled = false;
  void import('./ws.ts')
    .then((ws) => {
      if (!isCancelled) dial = ws.dialWebSocket(url, opened, failed, options);
    })
    .catch((cause: Error) => {
      if (!isCancelled)
        failed(new HearsayError('DialFailed', `Cannot reach ${url}: ${cause.message}.`, { url }, cause));
    });
  return {
    cancel() {
      isCancelled = true;
      dial?.cancel();
    },
  };
};
