/**
 * The node's log, on stderr: pino's JSON lines, or readable lines if stderr is a terminal. Standard output is reserved
 * for results that scripts read.
 */
import { type BaseLogger, pino } from 'pino';
import { harmless, harmlessJson } from './controls.ts';
import { oneLine, paint } from './output.ts';

export const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

type Fields = Readonly<Record<string, unknown>>;

/** The pino methods that the store uses. */
export type Logger = Pick<BaseLogger, 'debug' | 'info' | 'warn' | 'error'>;

export function createLogger(level: LogLevel, isTerminal = process.stderr.isTTY === true): Logger {
  // Writes are synchronous, so the last lines before an exit or a crash are not lost.
  const write = isTerminal ? writePretty : writerOfLines();
  const timestamp = pino.stdTimeFunctions.isoTime;
  const [formatters, serializers] = [{ level: nameLevel }, { cause: pino.stdSerializers.err }];
  return pino({ level, base: null, errorKey: 'error', timestamp, formatters, serializers }, { write });
}

/** Drops the lines that cannot be written. The log may be a file on a full disk, and that must not stop the node. */
function writerOfLines(): (line: string) => void {
  const open = (): ReturnType<typeof pino.destination> => pino.destination({ dest: 2, sync: true });
  let lines = open();
  let isCut = false;
  return (line) => {
    try {
      lines.write(`${isCut ? '\n' : ''}${harmlessJson(line)}`);
      isCut = false;
    } catch {
      // The old destination would keep every unwritten line in memory.
      lines = open();
      isCut = true;
    }
  };
}

/** Logs the level's name ("info") instead of its number (30). */
const nameLevel = (level: string): Fields => ({ level });

const COLOURS = { debug: 'dim', info: 'green', warn: 'yellow', error: 'red' } as const;

function writePretty(line: string): void {
  process.stderr.write(`${prettyLine(JSON.parse(line) as Fields)}\n`);
}

/** `12:30:01 info  a peer joined  node=3f2a… address=192.168.1.7:7717` */
export function prettyLine({ time, level, msg, ...fields }: Fields): string {
  const colour = COLOURS[level as keyof typeof COLOURS] ?? 'dim';
  const facts = Object.entries(fields).map(([name, value]) => `${name}=${factText(value)}`);
  const timeOfDay = new Date(String(time)).toTimeString().slice(0, 8);
  const head = `${paint(timeOfDay, 'dim', process.stderr)} ${paint(String(level).padEnd(5), colour, process.stderr)} ${factText(msg)}`;
  return facts.length === 0 ? head : `${head}  ${paint(facts.join(' '), 'dim', process.stderr)}`;
}

function factText(value: unknown): string {
  const message = (value as { message?: unknown } | null)?.message;
  const text = typeof message === 'string' ? message : value;
  return harmless(typeof text === 'string' ? oneLine(text) : JSON.stringify(text));
}
