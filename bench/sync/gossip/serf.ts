/** A cluster of Serf agents for cluster.ts, each in its own process and with encryption. A write is a user event. */
import { execFile, spawn } from 'node:child_process';
import { promisify } from 'node:util';
import { type Measured, until } from './measured.ts';

/** The namespace is empty, so these ports are free. */
const [GOSSIP_PORT, RPC_PORT] = [20_000, 21_000];

export async function serfCluster(serf: string, count: number): Promise<Measured> {
  const run = async (...args: string[]): Promise<string> => (await promisify(execFile)(serf, args)).stdout.trim();
  const key = await run('keygen');
  const rpcOf = (i: number): string => `-rpc-addr=127.0.0.1:${RPC_PORT + i}`;
  const agents = Array.from({ length: count }, (_, i) => {
    const join = i === 0 ? [] : [`-retry-join=127.0.0.1:${GOSSIP_PORT}`, '-retry-interval=1s'];
    const args = [`-node=m${i}`, `-bind=127.0.0.1:${GOSSIP_PORT + i}`, rpcOf(i), `-encrypt=${key}`, ...join];
    const agent = { process: spawn(serf, ['agent', ...args], { stdio: ['ignore', 'pipe', 'ignore'] }), log: '' };
    agent.process.stdout.setEncoding('utf8').on('data', (text: string) => (agent.log += text));
    return agent;
  });
  process.once('exit', () => agents.forEach((agent) => agent.process.kill('SIGKILL')));
  const joinsIn = (log: string): number => new Set(log.match(/EventMemberJoin: \S+/g)).size;
  await until('Joining', () => agents.every(({ log }) => joinsIn(log) === count), 500);
  return {
    pids: agents.map((agent) => agent.process.pid as number),
    async write(number, value) {
      await run('event', rpcOf(number % count), '-coalesce=false', `k${number}.`, value);
      return until('An event', () => agents.every(({ log }) => log.includes(`user-event: k${number}.`)), 5);
    },
    async faults() {
      const others = agents.slice(0, -1);
      agents.at(-1)?.process.kill('SIGSTOP');
      const failed = `EventMemberFailed: m${count - 1} `;
      return { downS: (await until('Noticing it', () => others.every(({ log }) => log.includes(failed)), 50)) / 1_000 };
    },
  };
}
