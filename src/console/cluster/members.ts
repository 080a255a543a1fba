/** The table of members: each one's state and links as text, and its φ, lag and traffic. */
import type { VNode } from 'preact';
import type { Peer } from '../../api/client/index.ts';
import { formatBytes, formatCount, formatDuration, formatTime } from '../format.ts';
import { html } from '../html.ts';
import type { Graph, Vertex } from './graph.ts';
import { type History, rateOf, type Reading, READINGS_MAX } from './history.ts';
import { stateOf } from './map.ts';

/** By default, a member becomes suspect at this φ. */
const PHI_SUSPECT = 8;

export function Members({ graph, history }: { readonly graph: Graph; readonly history: History }): VNode {
  return html`<div class="scroll" role="region" aria-label="Members" tabindex="0">
    <table class="table members">
      <thead><tr>
        ${['Node', 'State', 'Suspicion (φ)', 'Lag', 'Traffic'].map((title) => html`<th scope="col">${title}</th>`)}
      </tr></thead>
      <tbody>
        ${graph.vertices.map((vertex) => {
          const { node, name, peer } = vertex;
          const [tone, state] = stateOf(vertex);
          const readings = history.get(node) ?? [];
          return html`<tr key=${node}>
            <th scope="row">${name}<small class="mono" title=${node}>${node.slice(0, 8)}${vertex.reach === 'direct' && peer?.release ? ` · ${peer.release}` : ''}</small></th>
            <td><span class="badge ${tone}">${state}</span><small>${linksOf(graph, vertex)}</small></td>
            <td title=${peer?.reason}>${peer && (vertex.reach === 'off' ? offText(peer) : phiOf(peer, readings))}</td>
            <td>${peer && lagOf(peer, vertex.reach === 'direct')}</td>
            <td>${peer && trafficOf(readings)}</td>
          </tr>`;
        })}
      </tbody>
    </table>
  </div>`;
}

function linksOf(graph: Graph, vertex: Vertex): string {
  if (graph.far.includes(vertex)) return 'its links are unknown';
  const others = graph.vertices.filter((other) => other !== vertex);
  const names = (kind: string): string[] =>
    others.filter((other) => graph.linkOf(vertex, other) === kind).map(({ name }) => name);
  const [broken, unknown] = [names('broken'), names('unknown')];
  const parts = [
    broken.length > 0 && `no link to ${broken.length > 3 ? `${broken.length} members` : broken.join(', ')}`,
    unknown.length > 0 && `${unknown.length} unknown`,
  ];
  return parts.filter(Boolean).join('; ') || (others.length > 0 ? 'linked to all' : '');
}

const offText = ({ seenAs, seenMs }: Peer): string =>
  `${seenAs === 'stopped' ? 'shut down' : 'last seen running'} ${formatTime(seenMs ?? 0)}`;

/** The scale is logarithmic, because φ is near 0 for a healthy member and grows without limit for a silent one. */
const heightOf = (phi: number): number => 24 - 22 * Math.min(1, Math.log1p(phi) / Math.log1p(100));

function phiOf({ phi, state, silenceS }: Peer, readings: readonly Reading[]): VNode | string {
  if (phi === null) return 'not monitored';
  const points = readings.map((each, i) => `${1.5 * (READINGS_MAX - readings.length + i)},${heightOf(each.phi ?? 0)}`);
  const peak = Math.max(...readings.map((each) => each.phi ?? 0));
  return html`<div class="phi ${state === 'alive' ? 'good' : 'bad'}">
    <svg viewBox="0 0 90 26" role="img" aria-label=${`Highest φ in the last minute: ${peak.toFixed(1)}`}>
      <line x2="90" y1=${heightOf(PHI_SUSPECT)} y2=${heightOf(PHI_SUSPECT)} />
      <polyline points=${points.join(' ')} />
    </svg>
    <div>
      ${phi > 99 ? '> 99' : phi.toFixed(1)}
      ${state !== 'alive' && html`<small>silent for ${formatDuration(1_000 * (silenceS ?? 0))}</small>`}
    </div>
  </div>`;
}

function lagOf({ eventsToSend, eventsToReceive }: Peer, isConnected: boolean): VNode | string {
  if (eventsToSend === null) return 'unknown';
  const incoming = isConnected ? formatCount(eventsToReceive ?? 0) : '?';
  return html`${formatCount(eventsToSend)} to send<small>${incoming} to receive</small>`;
}

function trafficOf(readings: readonly Reading[]): VNode {
  const [sent, received] = (['bytesSent', 'bytesReceived'] as const).map((field) => {
    const rate = rateOf(readings, field);
    return rate === null ? '–' : `${formatBytes(Math.round(rate))}/s`;
  });
  return html`${sent} out<small>${received} in</small>`;
}
