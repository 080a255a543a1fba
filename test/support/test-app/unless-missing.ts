import { hasCode } from '../../../crdts/errors/error.ts';

/** For a write that names its row blindly. A new device may not have the row yet, and a purge may have erased it. */
export function unlessMissing(write: () => unknown): unknown {
  try {
    return write();
  } catch (error) {
    if (hasCode(error, ['NotFound'])) return undefined;
    throw error;
  }
}
