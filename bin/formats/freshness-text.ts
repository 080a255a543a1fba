/** How the command line words the texts of src/api/diagnosis/freshness.ts. */
import { secondText, type Wording } from '../../src/api/diagnosis/freshness.ts';
import { oneLine } from '../output/output.ts';

export const WORDING: Wording = { quote: oneLine, timeText: secondText };
