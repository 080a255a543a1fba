/**
 * Validates the files in ops/, with their own tools if those are installed (systemd-analyze, promtool), and otherwise
 * with our own checks (containers, the dashboard).
 */
import { execFile, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { METRICS } from '../../../src/platform/telemetry/metrics.ts';
import { generateKey, open } from '../../../src/index.ts';
import { certify } from '../../support/network/authority.ts';
import { run, type StartedNode, startNode } from '../../support/processes/cli-process.ts';
import { hasTool } from '../../support/tools.ts';

const repository = fileURLToPath(new URL('../../..', import.meta.url));
const read = (path: string): string => readFileSync(join(repository, path), 'utf8');

const directory = mkdtempSync(join(tmpdir(), 'hearsay-ops-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** What a tool thinks of it; its words where it does not like it. */
function judge(tool: string, args: readonly string[], cwd = repository): string {
  const { status, stdout, stderr } = spawnSync(tool, args, { encoding: 'utf8', cwd });
  return status === 0 ? '' : `${stdout}${stderr}`;
}

/** Options of `hearsay start`, as its help lists them. */
async function startOptions(): Promise<Set<string>> {
  const { out } = await run(['start', '--help']);
  return new Set(Array.from(out.matchAll(/^ {2}(?:-\w, )?(--[\w-]+)/gm), ([, name]) => name as string));
}

const optionsIn = (words: readonly string[]): string[] => words.filter((word) => word.startsWith('--'));

/** Runs each command against a node with and without TLS, and after it has stopped. */
async function checkProbes(commands: readonly (readonly string[])[]): Promise<void> {
  expect(commands.map(([program]) => program)).toEqual(commands.map(() => 'hearsay'));
  const pairs = hasTool('openssl') ? [certify(join(directory, 'probed'), 90)] : [];
  for (const flags of [[], ...pairs.map(({ cert, key }) => ['--tls-cert', cert, '--tls-key', key])]) {
    const node = await startNode(['--dir', join(directory, `probed-${flags.length}`), ...flags]);
    onTestFinished(async () => void (await node.stop()));
    const env = { HEARSAY_URL: `http://127.0.0.1:${node.port}` };
    for (const command of commands) expect(await run(command.slice(1), { env })).toMatchObject({ code: 0 });
    await node.stop();
    for (const command of commands) expect(await run(command.slice(1), { env })).toMatchObject({ code: 1 });
  }
}

describe('the systemd unit', () => {
  const unit = read('ops/hearsay.service');

  test.skipIf(!hasTool('systemd-analyze'))('is valid and sandboxed (skipped without systemd-analyze)', () => {
    expect(judge('systemd-analyze', ['verify', 'ops/hearsay.service', 'ops/app/hearsay-mirror.service'])).toBe('');
    const security = ['security', '--offline=true', '--threshold=20', 'ops/hearsay.service'];
    expect(judge('systemd-analyze', security)).toBe('');
  });

  test('starts the command with valid options, and waits for it to exit', async () => {
    const start = /^ExecStart=\/usr\/bin\/env hearsay (.*)$/m.exec(unit)?.[1]?.split(' ') ?? [];
    expect(start[0]).toBe('start');
    const known = await startOptions();
    for (const option of optionsIn(start)) expect(known).toContain(option);
    for (const option of optionsIn((/HEARSAY_OPTIONS=(.*)$/m.exec(unit)?.[1] ?? '').split(' ')))
      expect(known).toContain(option);
    const stateDirectory = /^StateDirectory=(.*)$/m.exec(unit)?.[1];
    expect(start).toContain(`/var/lib/${stateDirectory}`);
    // A node takes 10 seconds at most.
    expect(Number(/^TimeoutStopSec=(\d+)$/m.exec(unit)?.[1])).toBeGreaterThan(10);
  });
});

describe('the image', () => {
  const lines = read('ops/Dockerfile')
    .replaceAll('\\\n', '')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'));
  const of = (instruction: string): string[] =>
    lines.filter((line) => line.startsWith(`${instruction} `)).map((line) => line.slice(instruction.length + 1).trim());

  test('has only valid instructions, in two stages on one base image', () => {
    const known = /^(FROM|WORKDIR|COPY|RUN|ENV|USER|VOLUME|EXPOSE|HEALTHCHECK|ENTRYPOINT) /;
    expect(lines.filter((line) => !known.test(line))).toEqual([]);
    expect(of('FROM')).toEqual(['node:26-bookworm-slim AS build', 'node:26-bookworm-slim']);
  });

  test('copies only files that exist and are not ignored', () => {
    const ignored = read('ops/Dockerfile.dockerignore').split('\n');
    const sources = of('COPY')
      .filter((copy) => !copy.startsWith('--from'))
      .flatMap((copy) => copy.split(' ').slice(0, -1));
    for (const source of sources) {
      expect(spawnSync('test', ['-e', join(repository, source)]).status, source).toBe(0);
      expect(ignored).toContain(`!${source}`);
    }
    // Everything that the build reads: the browser's configuration, and what tsconfig.build.json includes.
    expect(sources).toContain('rolldown.config.ts');
    const { include } = JSON.parse(read('tsconfig.build.json')) as { include: string[] };
    for (const folder of include) expect(sources).toContain(folder);
  });

  /** Carries out COPY instructions into a new directory. `from` resolves their sources. */
  function stage(name: string, copies: readonly string[], from: (source: string) => string): string {
    const root = join(directory, name);
    mkdirSync(root);
    for (const copy of copies) {
      const sources = copy.split(' ').filter((word) => !word.startsWith('--'));
      const target = sources.pop() as string;
      for (const source of sources)
        cpSync(from(source), join(root, target, target.endsWith('/') ? basename(source) : ''), { recursive: true });
    }
    return root;
  }

  test('builds from the files that it copies, and then serves the console and the browser build', async () => {
    const isFromBuild = (copy: string): boolean => copy.startsWith('--from=build ');
    const sources = of('COPY').filter((copy) => !isFromBuild(copy));
    const built = stage('build', sources, (source) => join(repository, source));
    // In place of `npm ci`. Copying it copies the link.
    symlinkSync(join(repository, 'node_modules'), join(built, 'node_modules'));
    await promisify(execFile)('npm', ['run', 'build'], { cwd: built });
    const app = stage('app', of('COPY').filter(isFromBuild), (source) => join(built, relative('/build', source)));
    const program = join(app, /ln -s \/app\/(\S+)/.exec(of('RUN').join('\n'))?.[1] ?? '');
    const site = join(directory, 'site');
    mkdirSync(site);
    writeFileSync(join(site, 'index.html'), '');
    const node = await startNode(['--dir', join(app, 'data'), '--host', '127.0.0.1', '--serve', site], { program });
    onTestFinished(async () => void (await node.stop()));
    for (const url of [(node.introduction as { console: string }).console, `${node.url}/hearsay/index.js`])
      expect((await fetch(url)).status, url).toBe(200);
  }, 300_000);

  test('has one tag everywhere, and Kubernetes uses the local copy', () => {
    const tag = /docker build .* -t (\S+:\S+) /.exec(read('ops/Dockerfile'))?.[1];
    expect(tag).not.toMatch(/:latest$/);
    for (const file of ['ops/compose.yaml', 'ops/kubernetes.yaml']) expect(read(file)).toContain(`image: ${tag}\n`);
    expect(read('docs/lan/OPERATIONS.md')).toContain(`-t ${tag} `);
    expect(read('ops/kubernetes.yaml')).toContain('imagePullPolicy: IfNotPresent');
  });

  test('runs as an unprivileged user in its own directory, and has a health check', async () => {
    const end = lines.slice(lines.lastIndexOf(`FROM ${of('FROM')[1]}`));
    expect(end.filter((line) => line.startsWith('USER'))).toEqual(['USER node']);
    expect(end.findIndex((line) => line.startsWith('USER'))).toBeLessThan(
      end.findIndex((line) => line.startsWith('ENTRYPOINT')),
    );
    const entry = JSON.parse(of('ENTRYPOINT')[0] as string) as string[];
    expect(entry.slice(0, 4)).toEqual(['hearsay', 'start', '--dir', of('VOLUME')[0]]);
    const known = await startOptions();
    for (const option of optionsIn(entry)) expect(known).toContain(option);
    const check = /CMD (.*)$/.exec(of('HEALTHCHECK')[0] as string)?.[1] ?? '';
    await checkProbes([JSON.parse(check) as string[]]);
  });
});

interface Service {
  readonly command: string;
  readonly volumes: readonly string[];
  readonly ports: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

describe('three nodes in Docker Compose', () => {
  const { services, volumes } = parse(read('ops/compose.yaml'), { merge: true }) as {
    services: Readonly<Record<string, Service>>;
    volumes: object;
  };

  test('each have a volume and a port of their own, and name each other', () => {
    const names = Object.keys(services);
    expect(names.length).toBe(3);
    for (const [name, { command, volumes: own, ports, environment }] of Object.entries(services)) {
      expect(own).toEqual([`${name}:/data`]);
      expect(Object.keys(volumes)).toContain(name);
      expect(ports.every((port) => port.startsWith('127.0.0.1:') && port.endsWith(':7717'))).toBe(true);
      expect(Object.keys(environment)).toEqual(['HEARSAY_KEY']);
      expect(command).toContain(`--name ${name} --address http://${name}:7717`);
      for (const other of names) expect(command.includes(`http://${other}:7717`)).toBe(true);
    }
    expect(new Set(Object.values(services).flatMap(({ ports }) => ports)).size).toBe(3);
  });

  test('form a cluster when their commands are run as processes', async () => {
    await formCluster(new Map(Object.entries(services).map(([name, { command }]) => [name, command.split(' ')])));
  });
});

/** Runs `hearsay start` with the words of each host, and sees that three members take a write. */
async function formCluster(commands: ReadonlyMap<string, readonly string[]>): Promise<void> {
  const key = generateKey().text();
  const nodes: StartedNode[] = [];
  const urls = new Map<string, string>();
  try {
    for (const [host, command] of commands) {
      // By name there is nobody here: those that run already are where they are, the others find them.
      const words = command.map((word) => urls.get(new URL(word, 'http://none').hostname) ?? word);
      const own = words.filter((word) => !/^http:\/\/[a-z][\w.-]*:7717$/.test(word) && word !== '--address');
      const args = own.at(-1) === '--join' ? own.slice(0, -1) : own;
      const node = await startNode(['--dir', join(directory, host), '--host', '127.0.0.1', ...args], {
        env: { HEARSAY_KEY: key },
      });
      nodes.push(node);
      urls.set(host, node.url);
    }
    const [first, , last] = nodes;
    while ((await run(['set', 'x', '1', '--w', '3', '--url', first?.url ?? ''])).code !== 0);
    expect((await run(['get', 'x', '--json', '--url', last?.url ?? ''])).out).toContain('"value":1');
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
  }
}

interface StatefulSet {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly serviceName: string;
    readonly replicas: number;
    readonly volumeClaimTemplates: readonly { readonly metadata: { readonly name: string } }[];
    readonly template: {
      readonly metadata: { readonly labels: object };
      readonly spec: {
        readonly terminationGracePeriodSeconds: number;
        readonly containers: readonly {
          readonly args: readonly string[];
          readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
          readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
          readonly startupProbe: { readonly exec: { readonly command: readonly string[] } };
          readonly livenessProbe: { readonly exec: { readonly command: readonly string[] } };
          readonly readinessProbe: { readonly exec: { readonly command: readonly string[] } };
        }[];
      };
    };
  };
}

describe('three nodes in Kubernetes', () => {
  const documents = parseAllDocuments(read('ops/kubernetes.yaml')).map((document) => document.toJS() as StatefulSet);
  const set = documents.find(({ kind }) => kind === 'StatefulSet') as StatefulSet;
  const { replicas, serviceName, template, volumeClaimTemplates } = set.spec;
  const [container] = template.spec.containers;

  test("have a volume at the image's data path, names to find each other, and working probes", async () => {
    const service = documents.find(({ kind }) => kind === 'Service') as unknown as {
      readonly metadata: { readonly name: string };
      readonly spec: { readonly selector: object };
    };
    expect(service.metadata.name).toBe(serviceName);
    expect(service.spec.selector).toEqual(template.metadata.labels);
    expect(container?.volumeMounts).toEqual([{ name: volumeClaimTemplates[0]?.metadata.name, mountPath: '/data' }]);
    expect(read('ops/Dockerfile')).toContain('VOLUME /data');
    for (let i = 0; i < replicas; i++)
      expect(container?.args).toContain(`http://${set.metadata.name}-${i}.${serviceName}:7717`);
    expect(template.spec.terminationGracePeriodSeconds).toBeGreaterThan(10);
    expect(container?.startupProbe.exec).toEqual(container?.livenessProbe.exec);
    await checkProbes([container?.livenessProbe, container?.readinessProbe].map((probe) => probe?.exec.command ?? []));
  });

  test('form a cluster when their commands are run as processes', async () => {
    const hosts = Array.from({ length: replicas }, (_, i) => `${set.metadata.name}-${i}`);
    const commands = hosts.map((host) => {
      const args = (container?.args ?? []).map((word) => word.replace('$(POD)', host));
      return [`${host}.${serviceName}`, args] as const;
    });
    await formCluster(new Map(commands));
  });
});

const OURS = new Map(METRICS.map((metric) => [metric.name, metric]));
/** Of prom-client's own metrics, those that are asked for. */
const PROCESS =
  /^(process_(cpu_seconds_total|resident_memory_bytes|start_time_seconds)|nodejs_eventloop_lag_p99_seconds)$/;

/** What is wrong with the metrics and labels that an expression names. */
function unknownIn(expr: string): string[] {
  const wrong: string[] = [];
  for (const [, name = '', , selector = ''] of expr.matchAll(/\b((hearsay|process|nodejs)_\w+)(\{[^}]*\})?/g)) {
    const metric = OURS.get(name) ?? OURS.get(name.replace(/_(bucket|sum|count)$/, ''));
    if (metric === undefined && !PROCESS.test(name)) wrong.push(`there is no metric ${name}`);
    if (metric === undefined) continue;
    if ((metric.type === 'histogram') !== /_(bucket|sum|count)$/.test(name)) wrong.push(`${name} is a ${metric.type}`);
    for (const [, label = ''] of selector.matchAll(/(\w+)\s*(?:=~|!=|!~|=)/g))
      if (!['instance', 'job', 'le', ...metric.labels].includes(label)) wrong.push(`${name} has no label ${label}`);
    const isRated = new RegExp(`(rate|increase|changes)\\(${name}\\b`).test(expr);
    if (metric.type === 'counter' && !isRated) wrong.push(`${name} only grows: ask for its rate`);
  }
  return wrong;
}

const hasPromtool = hasTool('promtool');

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string };
}

describe('the alerts', () => {
  const { groups } = parse(read('ops/prometheus/alerts.yml')) as { groups: { rules: Rule[] }[] };
  const rules = groups.flatMap((group) => group.rules);

  test('use only existing metrics and labels', () => {
    expect(rules.length).toBeGreaterThan(10);
    for (const { alert, expr } of rules) expect(unknownIn(expr), alert).toEqual([]);
  });

  test('catch the first event: every series in increase() exists from the start', async () => {
    const store = await open({ storage: 'memory', listen: { port: 0, host: '127.0.0.1' } });
    const series = (await store.metrics()).split('\n').map((line) => line.replace(/ .*$/, ''));
    await store.close();
    // Of those that come one by one, more than the first have to come.
    const grown = rules.flatMap(({ expr }) =>
      Array.from(expr.matchAll(/(?<!sum by \(instance\) \()increase\(([^[]+)\[/g)),
    );
    expect(grown.length).toBeGreaterThan(3);
    for (const [, name = ''] of grown) expect(series).toContain(name);
  });

  test('are each documented under their name, and no others are', () => {
    const headings = Array.from(
      read('docs/reference/ALERTS.md').matchAll(/^## (Hearsay\w+)$/gm),
      ([, name]) => name as string,
    );
    expect(headings.toSorted()).toEqual(rules.map(({ alert }) => alert).toSorted());
    for (const { labels, annotations } of rules) {
      expect(['page', 'ticket']).toContain(labels.severity);
      expect(annotations.summary.length).toBeGreaterThan(20);
    }
  });

  test.skipIf(!hasPromtool)('fire when they should, according to promtool (skipped where it is not installed)', () => {
    const folder = join(repository, 'ops', 'prometheus');
    expect(judge('promtool', ['check', 'rules', 'alerts.yml'], folder)).toBe('');
    expect(judge('promtool', ['test', 'rules', 'alerts.test.yml'], folder)).toBe('');
    // Not its token, which is nowhere but at whoever runs it.
    expect(judge('promtool', ['check', 'config', '--syntax-only', 'prometheus.yml'], folder)).toBe('');
  });
});

interface Panel {
  readonly id: number;
  readonly type: string;
  readonly title: string;
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number; readonly h: number };
  readonly targets?: readonly { readonly expr: string }[];
}

describe('the dashboard', () => {
  const { panels, annotations, templating } = JSON.parse(read('ops/grafana/hearsay.json')) as {
    panels: readonly Panel[];
    annotations: { list: readonly { expr: string }[] };
    templating: { list: readonly { definition?: string }[] };
  };
  const charts = panels.filter(({ type }) => type !== 'row');
  const exprs = [...charts.flatMap(({ targets = [] }) => targets), ...annotations.list].map(({ expr }) => expr);

  test('uses only existing metrics and labels', () => {
    expect(exprs.length).toBeGreaterThan(20);
    for (const expr of exprs) expect(unknownIn(expr), expr).toEqual([]);
    for (const { definition = '' } of templating.list) expect(unknownIn(definition)).toEqual([]);
    for (const { title, targets = [] } of charts) expect(targets.length, title).toBeGreaterThan(0);
  });

  test('has no overlapping panels', () => {
    expect(new Set(panels.map(({ id }) => id)).size).toBe(panels.length);
    for (const a of panels) {
      expect(a.gridPos.x + a.gridPos.w, a.title).toBeLessThanOrEqual(24);
      for (const b of panels)
        if (a.id < b.id) expect(isApart(a.gridPos, b.gridPos), `${a.title}, ${b.title}`).toBe(true);
    }
  });

  test.skipIf(!hasPromtool)('has valid PromQL, according to promtool (skipped where it is not installed)', () => {
    const rules = exprs.map((expr, i) => ({
      record: `panel:${i}`,
      expr: expr.replaceAll('$__rate_interval', '5m').replaceAll('$instance', '.*'),
    }));
    const file = join(directory, 'panels.json');
    // JSON is YAML.
    writeFileSync(file, JSON.stringify({ groups: [{ name: 'panels', rules }] }));
    expect(judge('promtool', ['check', 'rules', file])).toBe('');
  });
});

const isApart = (a: Panel['gridPos'], b: Panel['gridPos']): boolean =>
  a.x + a.w <= b.x || b.x + b.w <= a.x || a.y + a.h <= b.y || b.y + b.h <= a.y;

describe('the checks', () => {
  test('detect a mistake', () => {
    expect(unknownIn('rate(hearsay_writes_total{instance=~"a"}[5m])')).toEqual([]);
    expect(unknownIn('hearsay_wirtes_total')).toHaveLength(1);
    expect(unknownIn('hearsay_writes_total')).toHaveLength(1);
    expect(unknownIn('hearsay_commit_seconds')).toHaveLength(1);
    expect(unknownIn('hearsay_peer_phi{nmae="x"}')).toHaveLength(1);
    expect(unknownIn('process_heap_bytes')).toHaveLength(1);
  });
});
