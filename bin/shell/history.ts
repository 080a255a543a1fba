/**
 * The shell's history file: one command per line, oldest first, readable only by its owner. Several shells may share
 * it. The history is a convenience, so the shell works without a file that it cannot use.
 */
import { appendFileSync, chmodSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { isSteering } from '../output/controls.ts';
import { note } from '../output/output.ts';

export const HISTORY_LINES_MAX = 1_000;
const LINE_CHARS_MAX = 4_096;

/** The start of a token, a cluster key or an invitation. */
const SECRET = /h[tki]1_/i;

/** As in bash, a leading space keeps a line out of the history. */
const isKept = (line: string): boolean =>
  /^\S/.test(line) && line.length <= LINE_CHARS_MAX && !line.includes('\n') && !isSteering(line) && !SECRET.test(line);

export class History {
  /** Newest first, as node:readline expects. */
  readonly lines: string[] = [];
  #file: string;

  /** With the file '', nothing is saved. */
  constructor(file = process.env['HEARSAY_HISTORY'] ?? join(homedir(), '.hearsay_history')) {
    this.#file = file;
    this.#use(() => this.lines.push(...this.#read().slice(-HISTORY_LINES_MAX).toReversed()));
  }

  add(line: string): void {
    if (!isKept(line) || line === this.lines[0]) return;
    this.lines.unshift(line);
    this.lines.splice(HISTORY_LINES_MAX);
    this.#use(() => {
      if (existsSync(this.#file)) chmodSync(this.#file, 0o600);
      appendFileSync(this.#file, `${line}\n`, { mode: 0o600 });
      const all = this.#read();
      if (all.length > HISTORY_LINES_MAX) writeFileSync(this.#file, `${all.slice(-HISTORY_LINES_MAX).join('\n')}\n`);
    });
  }

  #read(): string[] {
    return existsSync(this.#file) ? readFileSync(this.#file, 'utf8').split('\n').filter(isKept) : [];
  }

  #use(work: () => void): void {
    if (this.#file === '') return;
    try {
      // A device such as /dev/null must keep its mode.
      if (statSync(this.#file, { throwIfNoEntry: false })?.isFile() !== false) work();
    } catch (error) {
      note(`The history is not saved: ${(error as Error).message}`);
      this.#file = '';
    }
  }
}
