/** What `HELLO` and `INFO` say about the server. */
import type { Bytes, Protocol, Reply } from './replies.ts';

/** The release whose replies the tests compare with. Clients choose their commands by it. */
const REDIS_VERSION = '7.0.0';

export function helloOf(protocol: Protocol, id: number): Reply {
  const fields = { server: 'hearsay', version: REDIS_VERSION, proto: protocol, id, mode: 'standalone', role: 'master' };
  return { type: 'map', items: [...Object.entries(fields).flat(), 'modules', []] };
}

export interface ServerFacts {
  readonly node: string;
  readonly connectionCount: number;
  readonly isLoading: boolean;
}

/** `wanted` are the names of sections. */
export function infoOf(wanted: readonly Bytes[], { node, connectionCount, isLoading }: ServerFacts): Reply {
  const sections = {
    Server: {
      redis_version: REDIS_VERSION,
      redis_mode: 'standalone',
      server_name: 'hearsay',
      hearsay_node: node,
      uptime_in_seconds: Math.floor(process.uptime()),
    },
    Clients: { connected_clients: connectionCount },
    Memory: { maxmemory: 0, maxmemory_policy: 'noeviction' },
    Persistence: { loading: Number(isLoading) },
    Replication: { role: 'master' },
    Cluster: { cluster_enabled: 0 },
  };
  const names = new Set(wanted.map((name) => name.toLowerCase()));
  const isAll = names.size === 0 || ['all', 'default', 'everything'].some((name) => names.has(name));
  const texts = Object.entries(sections)
    .filter(([name]) => isAll || names.has(name.toLowerCase()))
    .map(([name, fields]) => [`# ${name}`, ...Object.entries(fields).map((field) => field.join(':')), ''].join('\r\n'));
  return { type: 'text', text: texts.join('\r\n') };
}
