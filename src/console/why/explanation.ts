/** Explains one key: each record's versions, and the members that have them. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ExplainedRecord, Member } from '../../api/client/index.ts';
import { isConnected } from '../../api/diagnosis/contact.ts';
import { namesOf } from '../../api/diagnosis/shown-status.ts';
import { Path } from '../data/parts.ts';
import { paramsOf, type Place } from '../data/place.ts';
import { Accounts } from '../data/stock.ts';
import { previewOf } from '../data/text.ts';
import { formatTime } from '../format.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { hrefOf } from '../router.ts';
import { useSession } from '../session.ts';
import { Empty, ErrorNotice, Loading } from '../states.ts';
import { idOf, REFUSED, type Version, Versions } from './versions.ts';
import { isInternal, nameOf } from './wording.ts';

/** No watch reports that another member has received a version, so this view polls. */
const POLL_MS = 1_500;
/** `copies` reads every record under the key. */
const COPIES_MS = 5_000;

/** A member that is not connected may have received or replaced a version since. */
const asOfText = ({ peer }: Member): string =>
  peer?.seenMs ? `, as of ${formatTime(peer.seenMs)}` : ', when last heard';

export function Explanation({ place, members }: { readonly place: Place; readonly members: readonly Member[] }): VNode {
  const { space } = useSession();
  const { key, fields } = place;
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const [isRefused, setRefused] = useState(false);
  const after = cursors.at(-1);
  const load = (signal: AbortSignal) => space.explain(key, { fields, after, limit: 20, signal });
  const { data, error, refresh } = usePoll(load, POLL_MS, [after]);
  const isSmall = after === undefined && data?.next === null && fields.length === 0;
  const copies = usePoll((signal) => space.copies(key, { signal }), isSmall ? POLL_MS : COPIES_MS);

  const names = namesOf(members);
  const badges = (label: string, tone: string, ids: readonly string[] | null | undefined) =>
    !!ids?.length &&
    html`<span class="muted">${label}</span>${ids.map((node) => {
      const member = members.find((each) => each.node === node);
      const isAbsent = member !== undefined && !member.isSelf && !isConnected(member);
      const name = nameOf({ name: names.get(node) ?? null, node });
      return html`<span class="badge ${isAbsent ? '' : tone}"><bdi>${name}</bdi>${isAbsent && asOfText(member)}</span>`;
    })}`;
  const footer = ({ holders, missing, unknown }: Version): VNode =>
    html`<div class="row small why-holders">
      ${badges('Stored on', 'good', holders)}${badges('Not confirmed by', 'warn', missing)}${badges('Unknown for', '', unknown)}
    </div>`;
  const onResolved = (isChanged: boolean): void => {
    setRefused(isChanged);
    refresh();
  };
  const row = (record: ExplainedRecord): VNode => {
    const to = { key, fields: record.fields ?? [], type: record.type as Place['type'] };
    const href = hrefOf('data', paramsOf(isInternal(record) ? { key, fields: [] } : to));
    return html`<${Versions} key=${idOf(record)} record=${record} versions=${record.dots} total=${record.dotCount} href=${href} footer=${footer} onResolved=${onResolved}>
      ${record.accounts && html`<p>${record.isPresent ? `${previewOf(record.value ?? 0)} left.` : 'It was deleted.'}</p><${Accounts} accounts=${record.accounts} />`}
      <p class="muted">Rule: ${record.rule}.</p>
      ${
        record.replaced.length > 0 &&
        html`<details><summary>Earlier values</summary>${record.replaced.map(
          (old) =>
            html`<p><code>${old.value === undefined ? '…' : previewOf(old.value)}</code> by <bdi>${nameOf(old)}</bdi>, ${formatTime(old.timeMs)}</p>`,
        )}</details>`
      }
    <//>`;
  };
  return html`<section class="card stack" aria-label="Explanation">
    <header>
      <h2><${Path} place=${place} /></h2>
      <a class="button small" href=${hrefOf('why')}>All conflicts</a>
    </header>
    ${
      !!copies.data?.events &&
      html`<div class="row why-holders">
        ${badges('The whole key is stored on', 'good', copies.data.holders)}${badges('Not confirmed by', 'warn', copies.data.missing)}
      </div>`
    }
    <${ErrorNotice} error=${error ?? copies.error} />
    ${isRefused && REFUSED}
    ${!data && !error && html`<${Loading} />`}
    ${data?.items.length === 0 && html`<${Empty} title="Nothing is stored here">It was never written, has not reached this node, or was deleted on all members.<//>`}
    ${data?.items.map(row)}
    ${
      (after ?? data?.next) &&
      html`<div class="actions">
        <button disabled=${!after} onClick=${() => setCursors(cursors.slice(0, -1))}>Previous</button>
        <button disabled=${!data?.next} onClick=${() => setCursors([...cursors, data?.next as string])}>Next</button>
      </div>`
    }
  </section>`;
}
