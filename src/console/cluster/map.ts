/**
 * The map. Each side of a partition is a drawing of its own, so the two stand side by side on a desktop and one above
 * the other on a phone. The table of members has the same facts as text.
 */
import type { VNode } from 'preact';
import { html } from '../html.ts';
import { type Graph, namesOf, type Vertex } from './graph.ts';
import { layoutOf, SMALL_MAX, type Position } from './layout.ts';

/** The tone and the words for a member's state. */
export function stateOf({ reach, peer }: Vertex): readonly [tone: string, label: string] {
  if (reach === 'self') return ['info', 'this node'];
  if (reach === 'direct') return ['good', peer?.link === 'equal' ? 'in sync' : 'syncing'];
  if (reach === 'indirect') return ['warn', 'via others'];
  if (reach === 'off') return ['', 'switched off'];
  return reach === 'unknown' ? ['', 'not connected'] : ['bad', 'unreachable'];
}

export function ClusterMap({ graph }: { readonly graph: Graph }): VNode {
  const { near, far, vertices } = graph;
  const isSplit = far.length > 0;
  const isOff = far.every(({ reach }) => reach === 'off');
  // A leaf connects to only a few members, so the others may be healthy.
  const [title, remark] = far.some(({ reach }) => reach === 'unreachable')
    ? ['Down or cut off', 'This node cannot tell which.']
    : isOff
      ? ['Switched off', 'They catch up when they start.']
      : ['Not connected', 'Their state is unknown here.'];
  return html`<div class="map">
      <figure>
        <${Group} graph=${graph} group=${near} label=${`Connected: ${namesOf(near)}`} />
        ${isSplit && html`<figcaption><strong>This side</strong>${near.length} of ${vertices.length} nodes</figcaption>`}
      </figure>
      ${
        isSplit &&
        html`<div class="map-cut"><span class="badge ${isOff ? '' : 'bad'}">no link</span></div>
          <figure class="map-far">
            <${Group} graph=${graph} group=${far} label=${`Not connected: ${namesOf(far)}`} />
            <figcaption><strong>${title}</strong>${remark}</figcaption>
          </figure>`
      }
    </div>
    <p class="map-legend muted small" aria-hidden="true">
      ${(['up', 'broken', 'unknown'] as const).map(
        (kind) =>
          html`<span><svg viewBox="0 0 24 8"><line class=${kind} x2="24" y1="4" y2="4" /></svg>${LEGEND[kind]}</span>`,
      )}
      ${near.length > SMALL_MAX && html`<span>Working links between other members are not drawn.</span>`}
    </p>`;
}

const LEGEND = { up: 'connected', broken: 'no link', unknown: 'unknown' } as const;

interface GroupProps {
  readonly graph: Graph;
  readonly group: readonly Vertex[];
  readonly label: string;
}

function Group({ graph, group, label }: GroupProps): VNode {
  const isSmall = group.length <= SMALL_MAX;
  const { positions, radius, width, height } = layoutOf(group.length, group[0]?.reach === 'self');
  const placed = group.map((vertex, i) => ({ vertex, ...(positions[i] as Position) }));
  const lines = placed.flatMap((from, i) =>
    placed.slice(i + 1).flatMap((to) => {
      const kind = graph.linkOf(from.vertex, to.vertex);
      if (!isSmall && kind !== 'broken' && from.vertex.reach !== 'self') return [];
      return html`<line class=${kind} x1=${from.x} y1=${from.y} x2=${to.x} y2=${to.y} />`;
    }),
  );
  const marks = placed.map(({ vertex, x, y, angle }) => {
    const [tone, state] = stateOf(vertex);
    const isUnknown = graph.far.includes(vertex);
    return html`<g key=${vertex.node} class=${isUnknown ? 'unknown' : tone} transform=${`translate(${x} ${y})`}>
      <title>${vertex.name}: ${state}</title>
      <circle r=${angle === null ? 17 : radius} />
      ${isSmall && html`<text class="map-sign" y="5">${isUnknown ? '?' : SIGNS[vertex.reach]}</text>`}
      ${isSmall || angle === null ? caption(vertex.name, state, y < -1) : ray(vertex.name, angle)}
    </g>`;
  });
  return html`<svg class=${isSmall ? '' : 'large'} role="img" aria-label=${label} width=${width}
    viewBox=${`${-width / 2} ${-height / 2} ${width} ${height}`}>${lines}${marks}</svg>`;
}

const SIGNS: Partial<Record<Vertex['reach'], string>> = { self: '●', direct: '✓', indirect: '!' };

const caption = (name: string, state: string, isAbove: boolean): VNode =>
  html`<text class="map-name" y=${isAbove ? -39 : 35}>${shortened(name, 14)}</text>
    <text class="map-state" y=${isAbove ? -25 : 49}>${state}</text>`;

/** A name that points away from the centre, and is never upside down. */
function ray(name: string, angle: number): VNode {
  const isLeft = angle > 90;
  return html`<text transform=${`rotate(${isLeft ? angle - 180 : angle})`} x=${isLeft ? -11 : 11} y="4"
    text-anchor=${isLeft ? 'end' : 'start'}>${shortened(name, 10)}</text>`;
}

/** Keeps both ends, because host names often differ only in a final number. */
function shortened(name: string, max: number): string {
  const characters = Array.from(name);
  return characters.length <= max ? name : `${characters.slice(0, max - 4).join('')}…${characters.slice(-3).join('')}`;
}
