/** Sends the same random commands to a node and to `redis-server`, and compares every reply. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { runs } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { type Answer, openRedis, Resp } from '../../../support/api/redis.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';
import { findTool } from '../../../support/tools.ts';

afterEachTidy();

const server = findTool('redis-server');

async function startRedis(): Promise<Resp> {
  const dir = temporaryDir();
  const path = join(dir, 'socket');
  const child = spawn(server!, ['--port', '0', '--unixsocket', path, '--save', '', '--dir', dir], { stdio: 'ignore' });
  later(() => child.kill('SIGKILL'));
  return eventually(async () => {
    const socket = connect(path);
    await once(socket, 'connect');
    return new Resp(socket);
  });
}

const KEYS = ['a', 'ab', 'b\0\xc3\xa9'];
const oneOf = (...words: string[]) => fc.constantFrom(...words).map((word) => [word]);
const phrases = (...texts: string[]) =>
  fc.array(fc.constantFrom(...texts), { maxLength: 2 }).map((some) => some.flatMap((text) => text.split(' ')));

/** Absolute times are a day apart from each other and years from relative ones, so the moment of a command decides no comparison. */
const PLACEHOLDERS: Record<string, fc.Arbitrary<string[]>> = {
  key: oneOf(...KEYS),
  field: oneOf('f', 'g', '', '__proto__'),
  value: oneOf(
    'x',
    'x',
    '5',
    '5',
    '007',
    '-0',
    '',
    '1.5',
    '\xff\0\r\n',
    '\xef\xbb\xbf\xc3\xa9',
    '9223372036854775806',
    '-9223372036854775808',
  ),
  index: oneOf('0', '0', '1', '2', '-1', '-1', '-2', '-7', '7', 'x'),
  amount: oneOf('1', '-3', '0', '9007199254740993', '+1', '1.0'),
  seconds: oneOf('100000', '100000', '200000', '0', '-1', 'x', '9223372036854775807'),
  ms: oneOf('100000000', '0', '1e3'),
  at: oneOf('7000000000', '7000100000', '1'),
  atMs: oneOf('7000000000000', '7000100000000', '1'),
  end: oneOf('left', 'RIGHT', 'up'),
  side: oneOf('before', 'AFTER', 'on'),
  pattern: oneOf('*', 'a*', '?', '[a-b]*', '[^a]*', '*b', '\\a', 'a[', '*\xa9', '[f5]'),
  setOptions: phrases('NX', 'xx', 'GET', 'KEEPTTL', 'EX 100000', 'px 200000000', 'EXAT 7000000000', 'EX 0', 'EX'),
  getOptions: phrases('PERSIST', 'EX 100000', 'PXAT 7000000000000', 'EXAT 1', 'NX'),
  presence: phrases('NX', 'XX'),
  condition: phrases('NX', 'xx', 'GT', 'LT', 'no'),
};

const COMMON = `DEL key, UNLINK key key, EXISTS key key, TYPE key, KEYS pattern, DBSIZE, SCAN 0 MATCH pattern COUNT 100,
  SCAN 0 TYPE hash COUNT 100, EXPIRE key seconds presence, EXPIRE key 100000, PEXPIRE key ms, EXPIREAT key at condition,
  PEXPIREAT key atMs condition, TTL key, PTTL key, EXPIRETIME key, PEXPIRETIME key, PERSIST key, PING, ECHO value, GET, SELECT 0`;

const FAMILIES = {
  strings: `GET key, SET key value, SET key value setOptions, SETNX key value, SETEX key seconds value, PSETEX key ms value,
    GETSET key value, GETDEL key, GETEX key getOptions, MGET key key, MSET key value key value, MSET key value key,
    MSETNX key value key value, APPEND key value, STRLEN key, GETRANGE key index index, INCR key, DECR key, INCRBY key amount,
    DECRBY key amount`,
  hashes: `HSET key field value, HSET key field value field value, HMSET key field value, HSET key field value field,
    HSETNX key field value, HGET key field, HMGET key field field, HDEL key field field, HEXISTS key field, HLEN key,
    HSTRLEN key field, HKEYS key, HVALS key, HGETALL key, HINCRBY key field amount, HSCAN key 0 MATCH pattern`,
  sets: `SADD key value, SADD key value value value, SREM key value value, SISMEMBER key value, SMISMEMBER key value value,
    SMEMBERS key, SCARD key, SSCAN key 0 MATCH pattern, SPOP key 100, SPOP key 0, SPOP key -1, SMOVE key key value,
    SINTER key key, SUNION key key, SDIFF key key`,
  lists: `LPUSH key value value, RPUSH key value value value, RPUSH key value, LPUSHX key value, RPUSHX key value, LPOP key, RPOP key,
    LPOP key index, RPOP key index, LLEN key, LINDEX key index, LSET key index value, LRANGE key index index, LTRIM key index index,
    LREM key index value, LINSERT key side value value, LMOVE key key end end, RPOPLPUSH key key`,
};

const commandIn = (templates: string): fc.Arbitrary<string[]> =>
  fc.oneof(
    ...templates
      .split(/,\s+/)
      .map((template) =>
        fc.tuple(...template.split(' ').map((word) => PLACEHOLDERS[word] ?? oneOf(word))).map((parts) => parts.flat()),
      ),
  );

/** Sorts what has no order, and rounds what depends on the moment. */
function comparable(name: string, answer: Answer, beginMs: number): unknown {
  if (typeof answer === 'number' && answer > 0 && /TTL|TIME/.test(name)) {
    const ms = name.startsWith('P') ? answer : 1_000 * answer;
    const atMs = name.endsWith('TTL') ? beginMs + ms : ms;
    return Math.round((atMs > 6e12 ? atMs : atMs - beginMs) / 1e6);
  }
  if (
    typeof answer !== 'object' ||
    answer === null ||
    !/KEYS|SCAN|HVALS|HGETALL|SMEMBERS|SPOP|SINTER|SUNION|SDIFF/.test(name)
  )
    return answer;
  if (!Array.isArray(answer))
    return Object.entries(answer).map(([sign, items]) => [sign, comparable(name, items, beginMs)]);
  if (name.endsWith('SCAN')) return [answer[0], comparable(name === 'HSCAN' ? 'HGETALL' : 'KEYS', answer[1]!, beginMs)];
  const size = name === 'HGETALL' ? 2 : 1;
  return answer.flatMap((_, at) => (at % size === 0 ? JSON.stringify(answer.slice(at, at + size)) : [])).sort();
}

/** A step with several commands is a transaction. */
function play(client: Resp, steps: readonly string[][][]): Promise<unknown[]> {
  const beginMs = Date.now();
  return Promise.all(
    steps.map(async (step) => {
      if (step.length === 1) return [step, comparable(step[0]![0]!, await client.send(step[0]!), beginMs)];
      const answers = await Promise.all([['MULTI'], ...step, ['EXEC']].map((words) => client.send(words)));
      const results = answers.pop();
      return [
        step,
        answers,
        Array.isArray(results) ? results.map((each, at) => comparable(step[at]![0]!, each, beginMs)) : results,
      ];
    }),
  );
}

const DUMP = KEYS.flatMap((key) => [
  ...['TYPE', 'TTL', 'GET', 'HGETALL', 'SMEMBERS'].map((name) => [[name, key]]),
  [['LRANGE', key, '0', '-1']],
]);

test
  .skipIf(server === undefined)
  .each(Object.entries({ ...FAMILIES, 'all types': Object.values(FAMILIES).join(', ') }))(
  'random commands for %s get the replies of Redis',
  async (_, family) => {
    const [[ours], theirs] = await Promise.all([
      openRedis({ dir: temporaryDir(), durability: 'relaxed' }),
      startRedis(),
    ]);
    const command = fc.oneof({ arbitrary: commandIn(family), weight: 3 }, { arbitrary: commandIn(COMMON), weight: 1 });
    const step = fc.oneof(fc.tuple(command), fc.array(command, { minLength: 1, maxLength: 5 }));
    await fc.assert(
      fc.asyncProperty(
        fc.constantFrom(2, 3),
        fc.array(step, { maxLength: 40, size: 'max' }),
        async (protocol, steps) => {
          const [actual, expected] = await Promise.all(
            [ours, theirs].map(async (client) => {
              await Promise.all([client.ask('HELLO', protocol), client.ask('DEL', ...KEYS)]);
              return play(client, [...steps, ...DUMP]);
            }),
          );
          expect(actual).toEqual(expected);
        },
      ),
      { numRuns: runs(60) },
    );
  },
);
