/** The prompt for a secret, on a fake terminal and on a real one if the machine can provide it. */
import { execFileSync, spawn } from 'node:child_process';
import { EventEmitter } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { promptHidden, type Terminal } from '../../../bin/input/prompt.ts';

class FakeTerminal extends EventEmitter implements Terminal {
  readonly isTTY: boolean = true;
  readonly said: string[] = [];
  isRaw = false;

  setRawMode(isRaw: boolean): void {
    this.isRaw = isRaw;
  }
  resume(): void {
    this.said.push('resume');
  }
  pause(): void {
    this.said.push('pause');
  }

  ask(): Promise<string> {
    return promptHidden('Key: ', this, (text) => void this.said.push(text));
  }

  type(...chunks: string[]): void {
    for (const chunk of chunks) this.emit('data', Buffer.from(chunk));
  }
}

test.each([
  [['hk1_abc\r'], 'hk1_abc'],
  [['h', 'k', '1', '\n'], 'hk1'],
  [['pasted and more\rthe next line'], 'pasted and more'],
  [['wronk', '\u007f', 'g\r'], 'wrong'],
  [['\u0008\u007f', 'a\r'], 'a'],
  [['all wrong', '\u0015', 'right\r'], 'right'],
  [['a\tb\u0007c\r'], 'abc'],
  [['\r'], ''],
])('the input %j is read as %j, and is not echoed', async (chunks, expected) => {
  const terminal = new FakeTerminal();
  const answer = terminal.ask();
  expect(terminal.isRaw).toBe(true);
  terminal.type(...chunks);
  expect(await answer).toBe(expected);
  expect(terminal.said).toEqual(['Key: ', 'resume', 'pause', '\n']);
  expect([terminal.isRaw, terminal.listenerCount('data'), terminal.listenerCount('end')]).toEqual([false, 0, 0]);
});

test.each(['\u0003', '\u0004', 'end'])('%j cancels the prompt, and restores the terminal', async (key) => {
  const terminal = new FakeTerminal();
  const answer = terminal.ask();
  terminal.type('half');
  if (key === 'end') terminal.emit('end');
  else terminal.type(key);
  await expect(answer).rejects.toMatchObject({ code: 'Cancelled' });
  expect([terminal.isRaw, terminal.listenerCount('data')]).toEqual([false, 0]);
});

test('there is no prompt without a terminal', async () => {
  const piped = Object.assign(new FakeTerminal(), { isTTY: false });
  await expect(piped.ask()).rejects.toMatchObject({ code: 'NoTerminal', hint: expect.stringContaining('HEARSAY_KEY') });
  expect(piped.said).toEqual([]);
});

test('a real terminal shows the question and hides the answer', async () => {
  try {
    execFileSync('script', ['--version'], { stdio: 'pipe' });
  } catch {
    process.stdout.write('skipped: there is no "script" (util-linux) here to make a terminal with\n');
    return;
  }
  const module = fileURLToPath(new URL('../../../bin/input/prompt.ts', import.meta.url));
  const work = 'async (m) => process.stdout.write("length " + (await m.promptHidden("Key: ")).length)';
  // For a shell: there are no single quotes in it.
  const command = `node --import tsx -e 'import(${JSON.stringify(module)}).then(${work})'`;
  const terminal = spawn('script', ['-qec', command, '/dev/null'], { stdio: ['pipe', 'pipe', 'inherit'] });
  let shown = '';
  terminal.stdout.on('data', (data: Buffer) => {
    const isAsked = !shown.includes('Key: ') && `${shown}${data.toString()}`.includes('Key: ');
    shown += data.toString();
    if (isAsked) terminal.stdin.write('topsecret\r');
  });
  await new Promise((resolve) => terminal.once('close', resolve));
  expect(shown).toContain('length 9');
  expect(shown).not.toContain('topsecret');
});
