/**
 * Runs unchanged suites of test/ in a web page, with vitest's own runner. suite-server.ts bundles and serves this file,
 * and receives the result of each test.
 */
import fc from 'fast-check';
import { startTests } from 'vitest/internal/browser';
import { dialSocket } from '../../../src/browser/platform/socket.ts';
import type { Connection } from '../../../src/platform/transport/contract.ts';
import { type OpenTransport, transportContract } from '../network/transport.contract.ts';
import { SEED } from '../effort.ts';
import type { Told } from './suite-server.ts';

fc.configureGlobal({ seed: SEED });

const suites: Readonly<Record<string, () => Promise<unknown>>> = {
  storage: () => import('../../full/platform/storage/indexeddb.test.ts'),
  blocks: () => import('../../full/platform/storage/indexeddb-blocks.test.ts'),
  transport: async () => transportContract('a page', overSocket),
  record: () => import('../../quick/crdts/record.test.ts'),
  types: () => import('../../quick/crdts/types.test.ts'),
};

const connect = (path: string): WebSocket => {
  const socket = new WebSocket(new URL(path, location.href.replace('http', 'ws')));
  socket.binaryType = 'arraybuffer';
  return socket;
};

/**
 * A page can dial but cannot listen. So the test process accepts each connection, and the page controls that end
 * remotely. The tests in Node cover that callbacks are asynchronous and that sent bytes are copied.
 */
const overSocket: OpenTransport = async (accept) => {
  const farEnd = connect('/far-end');
  const url = await new Promise<string>((resolve) => (farEnd.onmessage = ({ data }) => resolve(data as string)));
  const connection: Connection = {
    remote: url,
    bufferedBytes: 0,
    onMessage: () => {},
    onClose: () => {},
    send: (bytes) => farEnd.send(bytes as Uint8Array<ArrayBuffer>),
    close: (...end) => farEnd.send(JSON.stringify(end)),
  };
  farEnd.onmessage = ({ data }) => {
    if (data === 'accepted') accept(connection);
    else if (typeof data === 'string') connection.onClose(...(JSON.parse(data) as [string, string]));
    else connection.onMessage(new Uint8Array(data as ArrayBuffer));
  };
  return {
    dial: dialSocket,
    url,
    deadUrl: new URL('/nothing', farEnd.url).href,
    stall: () => farEnd.send('stall'),
    close: async () => farEnd.close(),
  };
};

const results = connect('/results');
const tell = (told: Told): void => results.send(JSON.stringify(told));

const runner: Parameters<typeof startTests>[1] = {
  config: {
    root: '/',
    setupFiles: [],
    name: undefined,
    passWithNoTests: false,
    testNamePattern: undefined,
    allowOnly: true,
    sequence: { seed: 0, hooks: 'stack', setupFiles: 'list' },
    chaiConfig: undefined,
    maxConcurrency: 1,
    testTimeout: 20_000,
    hookTimeout: 20_000,
    retry: 0,
    includeTaskLocation: false,
    tags: [],
    tagsFilter: undefined,
    strictTags: true,
  },
  importFile: (name) => suites[name]?.(),
  onBeforeRunTask: ({ fullTestName }) => tell({ begun: fullTestName }),
  onAfterRunTask({ fullTestName, result }) {
    const errors = result?.errors?.map(({ message, diff = '' }) => `${message}\n${diff}`) ?? [];
    tell({ test: fullTestName, error: result?.state === 'pass' ? null : errors.join('\n') });
  },
};

results.onopen = async () => {
  const files = await startTests(Object.keys(suites), runner);
  for (const { name, result } of files)
    for (const { message } of result?.errors ?? []) tell({ test: name, error: message });
  tell('end');
};
