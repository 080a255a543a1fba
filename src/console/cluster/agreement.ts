/** The Cluster page's section on agreement: the voters, the leader, held leases and queue depths. */
import type { ComponentChildren, VNode } from 'preact';
import type { Status } from '../../api/client/index.ts';
import { checkAgreement } from '../../api/diagnosis/diagnosis.ts';
import { TABLE_BYTES_MAX } from '../../api/diagnosis/warnings.ts';
import { formatBytes, formatCount, formatDuration, plural } from '../format.ts';
import { html } from '../html.ts';

const TONES = { named: 'good', restarted: 'warn', recovering: 'bad', absent: 'bad', wiped: 'bad' } as const;

/** Renders nothing while agreement is off. */
export function Agreement({ status }: { readonly status: Status }): VNode | null {
  const { agreement, members } = status;
  if (agreement === undefined) return null;
  const { state, leader, voters, leases, leaseCount, queues, queueCount, keyCount, bytes, trustDisks } = agreement;
  const problems = checkAgreement(status).filter(({ todo }) => todo !== null);
  const voterRows = voters.map((voter) => [
    html`${members.find(({ node }) => node === voter.node)?.name ?? voter.node.slice(0, 8)}`,
    voter.node === leader ? 'leader' : 'follower',
    html`<span class="badge ${TONES[voter.state]}">${voter.state}</span>`,
  ]);
  // A token is an identifier, so its digits are not grouped.
  const leaseRows = leases.map(({ name, owner, token, ttlMs }) => [name, owner, String(token), formatDuration(ttlMs)]);
  const queueRows = queues.map(({ name, ready, claimed, delayed, dead }) => [
    name,
    ...[ready, claimed, delayed, dead].map(formatCount),
  ]);
  return html`<section class="card stack agreement" aria-label="Agreement">
    <header>
      <h2>Agreement <span class="badge ${state === 'available' ? 'good' : 'bad'}">${state}</span></h2>
      <span class="muted">
        ${plural(keyCount, 'agreed key')} · ${formatBytes(bytes)} of ${TABLE_BYTES_MAX / 2 ** 20} MiB${trustDisks && ' · disks are trusted'}
      </span>
    </header>
    ${problems.map(
      (found) =>
        html`<p class="notice ${found.state === 'bad' ? 'bad' : 'warn'}"><strong>${found.text}</strong> ${found.todo}</p>`,
    )}
    ${tableOf('voters', ['Voter', 'Role', 'State'], voterRows, voters.length)}
    ${tableOf('held leases', ['Lease', 'Owner', 'Token', 'Duration'], leaseRows, leaseCount)}
    ${tableOf('queues with jobs', ['Queue', 'Ready', 'Claimed', 'Delayed', 'Dead'], queueRows, queueCount)}
  </section>`;
}

function tableOf(what: string, head: readonly string[], rows: readonly ComponentChildren[][], total: number): VNode {
  if (total === 0) return html`<p class="muted">No ${what}.</p>`;
  return html`<div class="scroll" tabindex="0">
    <table class="table" aria-label=${what}>
      <thead><tr>${head.map((title) => html`<th>${title}</th>`)}</tr></thead>
      <tbody>${rows.map(([name, ...cells]) => html`<tr><th scope="row"><bdi>${name}</bdi></th>${cells.map((cell) => html`<td><bdi>${cell}</bdi></td>`)}</tr>`)}</tbody>
    </table>
    ${rows.length < total && html`<p class="muted small">Showing ${rows.length} of ${formatCount(total)} ${what}.</p>`}
  </div>`;
}
