/**
 * Runs the option `scripts`: programs beside the app that write over HTTP. Each run has a real client, whose requests take
 * simulated time and go through a member's request pipeline with the rights of the node's owner.
 *
 * Law 13 looks at a row directly after a member has written it, because a device may change it before the response leaves.
 * From then on the write is in the ledger, so law 1 follows it to every replica.
 *
 * laws.ts lists the laws by number. A *claim* is the values that a request gives to one row, and a *breach* describes
 * how the row that the app shows differs from them (claims.ts).
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { Client, type FetchInit, type FetchResponse, type RowWritten, toJson } from '../../api/client/index.ts';
import { type Api, type ApiStore, createApi, type Reply, responseOf } from '../../api/http/api.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { runningNodeOf } from '../../api/types/running-node.ts';
import { collection } from '../../app/collections/collection.ts';
import { describeCollection } from '../../app/collections/schema-description/describe.ts';
import { unlessAborted } from '../../platform/system/abort.ts';
import { Random } from '../kit/random.ts';
import { breachOf, type Claim, claimsOf, meetsLateEdits } from './claims.ts';
import { thrownBy } from './device.ts';
import { violation } from './laws.ts';
import { FAST, type Line, SLOW } from './network.ts';
import type { App } from './options.ts';
import type { Process } from './scheduler.ts';
import { SHORTAGES } from './stocks.ts';
import type { TestedSpace } from './tested-space.ts';
import { printed } from './values.ts';
import type { Batch } from './batch.ts';

/** The errors with which correct members may answer a correct script. */
export const EXPECTED_OF_SCRIPTS = [
  'WriteRefused',
  'Unreachable',
  'OutcomeUnknown',
  'QuorumNotReached',
  'SpaceUnavailable',
  'Overloaded',
  'Timeout',
  ...SHORTAGES,
] as const;

/** The share of responses that are lost after their request has run. */
const LOSS_CHANCE = 0.1;

interface Server {
  readonly line: Line;
  readonly api: Api;
}

/** One run of a script. */
interface Run {
  readonly name: string;
  readonly space: TestedSpace;
  readonly process: Process;
  readonly latencyMs: number;
}

/** A claim of a request that has no response yet. */
interface OpenClaim {
  readonly claim: Claim;
  readonly space: TestedSpace;
  /** The results of `breachOf`: on each member before the request, and after each write of the row. */
  readonly before: readonly (string | undefined)[];
  readonly written: (string | undefined)[];
}

/** Does what `hearsay schema push` does. The members' rules take precedence. */
export async function pushSchema(api: Api, { versions }: App): Promise<void> {
  const collections = Array.from(new Set(Object.values(versions[0].collections)), (each) =>
    toJson({ ...describeCollection(each).description, isUnderAnyPrefix: true }),
  );
  const reply = await api.ask({ method: 'PUT', url: '/v1/schema', body: { collections } });
  if (reply.status !== 200) throw thrownBy('Pushing the schema', new Error(printed(reply.answer)));
}

export class Scripts {
  readonly #app: App;
  readonly #note: (text: string | null, counted?: string) => void;
  /** By origin. */
  readonly #servers = new Map<string, Server>();
  readonly #runs = new Set<Run>();
  readonly #open = new Set<OpenClaim>();
  readonly #idempotencyKeys = new Set<string>();
  readonly #requests = { begun: 0, ended: 0 };

  constructor(app: App, note: (text: string | null, counted?: string) => void) {
    this.#app = app;
    this.#note = note;
  }

  /** The name of a script that has not finished. */
  get pending(): string | undefined {
    return [...this.#runs][0]?.name;
  }

  /** Call whenever a member has started. */
  serve(origin: string, line: Line): void {
    const store = line.served as ApiStore;
    const api = createApi(store, { hasRules: this.#app.rules !== undefined });
    runningNodeOf(store)?.spaces?.onTunnel('http', (channel) => api.accept(channel));
    this.#servers.set(origin, { line, api });
  }

  pushSchema(): Promise<void> {
    const [{ line, api }] = [...this.#servers.values()] as [Server];
    return line.process.run(() => pushSchema(api, this.#app));
  }

  /** Starts the script that `seed` picks, in a process of its own. */
  start(space: TestedSpace, process: Process, seed: number): void {
    const random = Random.of(seed);
    const [name, script] = random.pick(Object.entries(this.#app.scripts));
    const run: Run = { name, space, process, latencyMs: random.pick([FAST, SLOW]).latencyMs };
    const origins = [...this.#servers.keys()];
    const urls = [...new Set([random.pick(origins), ...origins])];
    const spaceName = space.name ?? this.#app.space;
    this.#note(`a script${space.where}: ${name}`, `script ${name}`);
    this.#runs.add(run);
    void process.run(async () => {
      const node = new Client(urls, { fetch: (url, init) => unlessAborted(this.#fetch(run, url, init), init.signal) });
      const client = spaceName === undefined ? node : node.space(spaceName);
      const definitions = Object.entries(this.#app.versions[0].collections);
      const collections = Object.fromEntries(
        definitions.map(([each, definition]) => [each, collection(client, definition)]),
      );
      try {
        await script({ client, collections, random });
      } catch (error) {
        if (hasCode(error, EXPECTED_OF_SCRIPTS) || space.isDeleted)
          this.#note(`the script ${name} fails: ${String(error)}`, 'scripts failed');
        else process.scheduler.fail(thrownBy(`The script \`${name}\``, error));
      } finally {
        this.#runs.delete(run);
      }
    });
  }

  /** Call when a member has written a batch to its copy `data`. */
  written(space: TestedSpace, data: Store | Space, { writes, isRecorded }: Batch): void {
    for (const { claim, written, space: claimed } of isRecorded ? this.#open : []) {
      const names = writes.filter(({ key }) => key === claim.key).map(({ fields }) => fields[0] ?? '');
      // The store is still inside its write.
      if (claimed === space && names.length > 0) queueMicrotask(() => written.push(breachOf(claim, data, names)));
    }
  }

  async #fetch(run: Run, url: string, init: FetchInit): Promise<FetchResponse> {
    const { process, latencyMs } = run;
    const { origin } = new URL(url);
    await process.sleep(latencyMs);
    const { line, api } = this.#servers.get(origin) as Server;
    if (!line.isUp) throw Object.assign(new Error('The member is down.'), { code: 'ECONNREFUSED' });
    const reply = await line.process.run(() => this.#answer(run, api, url.slice(origin.length), init));
    await process.sleep(latencyMs);
    if (line.isUp && !process.random.chance(LOSS_CHANCE)) return responseOf(reply);
    this.#note(`a response to the script ${run.name} is lost`, 'responses lost');
    throw Object.assign(new Error('The connection broke.'), { code: 'ECONNRESET' });
  }

  async #answer(run: Run, api: Api, url: string, init: FetchInit): Promise<Reply> {
    const { space } = run;
    const body: unknown = init.body === undefined ? undefined : JSON.parse(init.body);
    const breachesOf = (claim: Claim): (string | undefined)[] => space.members.map((data) => breachOf(claim, data));
    const isPlain = (claim: Claim): boolean => !space.members.some((data) => meetsLateEdits(claim, data));
    const claims = space.isDeleted ? [] : this.#claimsOf(url, init, body).filter(isPlain);
    const open = claims.map((claim): OpenClaim => ({ claim, space, before: breachesOf(claim), written: [] }));
    const endedBefore = this.#requests.ended;
    this.#requests.begun++;
    for (const each of open) this.#open.add(each);
    const reply = await api.ask({ ...init, url, body });
    for (const each of open) this.#open.delete(each);
    this.#requests.ended++;

    const { isMissing, warnings = [] } = ('json' in reply.answer ? reply.answer.json : {}) as Partial<RowWritten>;
    if (reply.status >= 300 || isMissing || space.isDeleted) return reply;
    const wasAlone = this.#requests.begun === endedBefore + 1;
    for (const { claim, before, written } of open) {
      if (warnings.some((text) => text.startsWith(`${claim.key}: `))) {
        this.#note(`the script ${run.name} is warned about ${claim.key}`, 'rows with warnings');
        continue;
      }
      // A request writes nothing if the row has its values. A write that was seen may then be that of another request.
      this.#check(run, claim, wasAlone && written.length > 0 ? written : [...written, ...before, ...breachesOf(claim)]);
    }
    return reply;
  }

  #claimsOf(url: string, { method, headers }: FetchInit, body: unknown): Claim[] {
    const key = headers['idempotency-key'];
    // A retry gets the first answer again, whatever has happened to the row since.
    if (key !== undefined && this.#idempotencyKeys.has(key)) return [];
    if (key !== undefined) this.#idempotencyKeys.add(key);
    try {
      return claimsOf(method, url, body, this.#app.versions[0]);
    } catch {
      // The request is malformed. The script gets the member's error for that.
      return [];
    }
  }

  #check({ name, space, process }: Run, { key, values }: Claim, breaches: readonly (string | undefined)[]): void {
    this.#note(null, 'rows confirmed');
    if (breaches.includes(undefined)) return;
    const text = `HTTP confirmed ${key}${space.where} = ${printed(values)} to the script \`${name}\`, but the app shows ${breaches[0]}.`;
    process.scheduler.fail(violation(13, text));
  }
}
