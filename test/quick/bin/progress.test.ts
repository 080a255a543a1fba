/** The progress display of long commands: where and how often it is drawn, and that it is erased at the end. */
import { describe, expect, test } from 'vitest';
import { Progress, type Screen } from '../../../bin/output/progress.ts';

class FakeScreen implements Screen {
  readonly isTTY: boolean;
  readonly columns = 60;
  text = '';

  constructor(isTTY = true) {
    this.isTTY = isTTY;
  }

  write(text: string): void {
    this.text += text;
  }

  /** What the last line looks like to somebody at the terminal. */
  get line(): string {
    const drawn = this.text.replaceAll(/\u001b\[(\d+m|K)/g, '');
    return drawn.slice(drawn.lastIndexOf('\r') + 1);
  }
}

describe('progress', () => {
  test('is a bar if the total is known and a count otherwise, and is erased at the end', () => {
    const screen = new FakeScreen();
    let now = 0;
    const progress = new Progress('verify', 'records', { screen, now: () => now });
    progress.show(0, 1_000);
    expect(screen.line).toBe(`verify  ${'░'.repeat(20)}   0 %  0 of 1,000 records`);
    now += 1_000;
    progress.show(512, 1_000);
    expect(screen.line).toBe(`verify  ${'█'.repeat(10)}▎${'░'.repeat(9)}  51 %  512 of 1,000 records`);
    now += 1_000;
    progress.show(1_000, 1_000);
    expect(screen.line).toContain(`${'█'.repeat(20)} 100 %`);
    now += 1_000;
    progress.show(7, null);
    expect(screen.line).toBe('verify  7 records');
    progress.end();
    expect(screen.line).toBe('');
  });

  test('is drawn ten times a second at most', () => {
    const screen = new FakeScreen();
    let now = 0;
    const progress = new Progress('x', '', { screen, now: () => now });
    for (; now < 1_000; now += 1) progress.show(now, 1_000);
    expect(screen.text.split('\r').length - 1).toBe(10);
  });

  test('never wraps, for any count', () => {
    const screen = new FakeScreen();
    new Progress('a long label that goes on', 'bytes', { screen }).show(10 ** 15, 10 ** 16);
    expect(screen.line.length).toBeLessThan(screen.columns);
  });

  test('prints nothing without a terminal', () => {
    const screen = new FakeScreen(false);
    const progress = new Progress('x', '', { screen });
    progress.show(1, 2);
    progress.end();
    expect(screen.text).toBe('');
  });
});
