/** `hearsay queue`: adds, claims, finishes and lists jobs. */
import { hostname } from 'node:os';
import type { AgreementReport } from '../../src/api/client/index.ts';
import { keySegment } from '../../src/api/client/http.ts';
import { parseValue } from '../input/arguments.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { type Json, note, oneLine, print, printJson, valueCell } from '../output/output.ts';
import { change, printListing, type VotedOptions } from '../access/voted.ts';

/** Durations are in ms. */
export interface QueueOptions extends VotedOptions {
  readonly id?: string;
  readonly delay?: number;
  readonly attempts?: number;
  readonly string?: boolean;
  readonly encoding?: string;
  readonly ttl?: number;
  readonly wait?: number;
  readonly error?: string;
  readonly state?: string;
}

interface Job {
  readonly job: string;
  readonly value?: Json;
  readonly token: number;
  readonly state: string;
  readonly attempts: number;
  readonly attemptsMax: number;
  readonly error: string;
}

/** The longest wait of one request. Proxies give up after about a minute. */
const WAIT_MS_MAX = 50_000;

const pathOf = (name: string): string => `/v1/queues/${keySegment(name)}`;

export async function add(name: string, text: string, options: QueueOptions): Promise<void> {
  const value = parseValue(text, options);
  const body = { op: 'add', value, job: options.id, delayMs: options.delay, attemptsMax: options.attempts };
  const answer = await change<{ job: string; isAdded: boolean }>(options, 'POST', pathOf(name), { body });
  if (options.json) return printJson(answer);
  if (!answer.isAdded) note('The queue already has a job with this id. Nothing was added.');
  await print(oneLine(answer.job));
}

export async function claim(name: string, options: QueueOptions): Promise<void> {
  for (let leftMs = options.wait ?? 0; ; leftMs -= WAIT_MS_MAX) {
    const body = { op: 'claim', owner: hostname(), ttlMs: options.ttl, waitMs: Math.min(leftMs, WAIT_MS_MAX) };
    const answer = await change<Job | { job: null }>(options, 'POST', pathOf(name), { body });
    if (answer.job !== null) {
      return options.json
        ? printJson(answer)
        : print([oneLine(answer.job), answer.token, valueCell(answer.value)].join('\t'));
    }
    if (leftMs <= WAIT_MS_MAX) throw new Failure(EXIT.failed, 'NotFound', `No job is ready in '${oneLine(name)}'.`);
  }
}

export async function changeJob(name: string, fields: object, options: QueueOptions): Promise<void> {
  const body = { ...fields, delayMs: options.delay, error: options.error };
  const answer = await change<Partial<Job>>(options, 'POST', pathOf(name), { body });
  if (options.json) await printJson(answer);
  else if (answer.state === 'dead') note('That was its last attempt. The job is a dead letter.');
}

export const DEPTH_HEAD = ['QUEUE', 'READY', 'CLAIMED', 'DELAYED', 'DEAD'];

export const depthRow = ({ name, ready, claimed, delayed, dead }: AgreementReport['queues'][number]): string[] => [
  oneLine(name),
  ...[ready, claimed, delayed, dead].map(String),
];

export async function list(name: string | undefined, { state, ...options }: QueueOptions): Promise<void> {
  if (name === undefined && state !== undefined) throw usageFailure('--state needs the name of a queue.');
  const count = await (name === undefined
    ? printListing(options, { path: '/v1/queues', query: {}, head: DEPTH_HEAD, rowOf: depthRow })
    : printListing<Job>(options, {
        path: pathOf(name),
        query: { state },
        head: ['JOB', 'STATE', 'ATTEMPTS', 'VALUE', 'ERROR'],
        rowOf: (job) => [
          oneLine(job.job),
          job.state,
          `${job.attempts}/${job.attemptsMax}`,
          valueCell(job.value),
          oneLine(job.error),
        ],
      }));
  if (count === 0 && !options.json) note('No jobs.');
}
