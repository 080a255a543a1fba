/** Dials like ws.ts, once `load` has resolved with its function. Loading the package `ws` takes as long as opening a store. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Dial } from './contract.ts';
import type { dialWebSocket } from './ws.ts';

export const dialOnDemand =
  (load: () => Promise<typeof dialWebSocket>): typeof dialWebSocket =>
  (url, opened, failed, options) => {
    let dial: Dial | undefined;
    let isCancelled = false;
    void load()
      .then((dialSocket) => {
        if (!isCancelled) dial = dialSocket(url, opened, failed, options);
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
