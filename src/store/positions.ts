/** Generates positions for new list items. All stores in the process share it. */
import { Positions } from '../../crdts/positions.ts';

export const positions = new Positions(crypto.getRandomValues(new Uint8Array(8)));
