/** The result of one check of `doctor`. */

export interface Finding {
  /** What was checked, such as `node` or `clocks`. */
  readonly check: string;
  /** `bad`: something does not or will not work. `warning`: it works but needs attention. */
  readonly state: 'good' | 'warning' | 'bad' | 'skipped';
  readonly text: string;
  /** The suggested fix, or null if there is nothing to do. */
  readonly todo: string | null;
}

export type Found = Omit<Finding, 'check'>;

export const good = (text: string): Found => ({ state: 'good', text, todo: null });
export const bad = (text: string, todo: string): Found => ({ state: 'bad', text, todo });
export const warning = (text: string, todo: string): Found => ({ state: 'warning', text, todo });
export const skipped = (text: string): Found => ({ state: 'skipped', text, todo: null });
