/** One record with its concurrent versions, and the buttons that keep one of them. */
import type { ComponentChildren, VNode } from 'preact';
import { useRef } from 'preact/hooks';
import type { ExplainedDot, NamedDot, RecordPlace, Resolution } from '../../api/client/index.ts';
import { Path, expiryText, useAction, ValueText } from '../data/parts.ts';
import { isFile, TYPE_LABELS } from '../data/place.ts';
import { escaped, kindOf, previewOf } from '../data/text.ts';
import { confirm } from '../dialog.ts';
import { formatAgo, formatTime } from '../format.ts';
import { html } from '../html.ts';
import { useSession } from '../session.ts';
import { ErrorNotice } from '../states.ts';
import { isInternal, nameOf } from './wording.ts';

export type Version = NamedDot & Partial<ExplainedDot>;

interface VersionsProps {
  readonly record: RecordPlace;
  readonly versions: readonly Version[];
  /** The number of versions, if `versions` has only the first. */
  readonly total: number | undefined;
  readonly href: string;
  /** Adds a line to each version. */
  readonly footer?: (version: Version) => ComponentChildren;
  /** Called after a version was kept, and with true if the node refused because the versions have changed. */
  readonly onResolved: (isRefused: boolean) => void;
  readonly children?: ComponentChildren;
}

export const RecordTitle = ({ record }: { readonly record: RecordPlace }): VNode =>
  html`<${Path} place=${{ key: record.key ?? record.about ?? '', fields: record.fields ?? [] }} />${
    record.element !== undefined && html` <bdi class="mono">› ${previewOf(record.element)}</bdi>`
  }`;

export const idOf = ({ key, fields, type, element }: RecordPlace): string =>
  JSON.stringify([key, fields, type, element === undefined || previewOf(element, 10_000)]);

export function Versions({
  record,
  versions,
  total = versions.length,
  href,
  footer,
  onResolved,
  children,
}: VersionsProps): VNode {
  const { space, canWrite } = useSession();
  const { error, on } = useAction();
  const { key, fields, type, element } = record;
  const concurrent = versions.filter(({ outcome }) => outcome === 'wins' || outcome === 'loses');
  const seen = concurrent.map(({ dot }) => dot);
  const isConflict = concurrent.some(({ outcome }) => outcome === 'loses') && !isInternal(record);
  const hasFile = concurrent.some(({ value }) => isFile(value));
  // Keeping a version needs the dots of all its rivals. Tombstones come last.
  const hasAllConcurrent = total === versions.length || concurrent.length < versions.length;
  const canKeep = isConflict && hasAllConcurrent && !hasFile && key !== null && canWrite(key);
  // The versions can change just before a click. Those that the user first saw as a conflict need no question.
  const first = useRef<readonly string[] | undefined>(undefined);
  first.current = isConflict ? (first.current ?? seen) : undefined;

  const keep = (dot: string) =>
    on(async () => {
      const title = 'Another version has arrived';
      const body = `There are ${seen.length} versions. Keeping this one discards the others.`;
      const isNew = seen.some((each) => !first.current?.includes(each));
      if (isNew && !(await confirm({ title, body, action: 'Keep it' }))) return;
      try {
        await space.resolve(key as string, { fields, type: type as Resolution['type'], element, seen, keep: dot });
        onResolved(false);
      } catch (thrown) {
        if ((thrown as { code?: string }).code !== 'ValueChanged') throw thrown;
        onResolved(true);
      }
    });

  return html`<article class="stack why-record">
    <div class="row">
      <h3><a href=${href}><${RecordTitle} record=${record} /></a></h3>
      <span class="badge">${TYPE_LABELS[type as 'map']}</span>
      ${isConflict && html`<span class="badge warn">conflict</span>`}
    </div>
    ${children}
    <${ErrorNotice} error=${error} />
    <ul class="why-versions">
      ${versions.map(
        (version) => html`<li key=${version.dot} class="stack ${version.outcome}">
          <div class="row">
            <strong><bdi>${nameOf(version)}</bdi></strong>
            <span class="muted grow" title=${formatAgo(version.timeMs)}>${formatTime(version.timeMs)}</span>
            <span class="badge ${version.outcome === 'wins' ? 'good' : ''}">${version.outcome === 'remembered' ? 'tombstone' : version.outcome}</span>
          </div>
          ${contentsOf(record, version)}
          ${version.why && html`<p class="muted small why-sentence">${escaped(version.why)}.</p>`}
          ${version.expiresMs && html`<p class="muted small">${expiryText(version.expiresMs)}</p>`}
          ${footer?.(version)}
          ${canKeep && seen.includes(version.dot) && html`<button class="small" onClick=${keep(version.dot)}>Keep this version</button>`}
        </li>`,
      )}
    </ul>
    ${total > versions.length && html`<p class="muted">These are the first ${versions.length} of ${total} versions. ${isConflict && 'The next write replaces them all.'}</p>`}
    ${isConflict && hasFile && html`<p class="muted">Only the winning file keeps its contents. Store the file again to replace it.</p>`}
  </article>`;
}

function contentsOf({ type }: RecordPlace, { kind, value }: Version): VNode {
  if (kind === 'ghost' || kind === 'mark') return html`<i>${kind === 'mark' ? 'Reset' : 'Deleted'}</i>`;
  if (value === undefined) return html`<i>Too large to show with the other versions</i>`;
  // Without the kind, the text "1" and the number 1 would look the same.
  if (type === 'register')
    return html`<${ValueText} value=${value} /><p class="muted small">Stored as ${kindOf(value)}</p>`;
  const words = type.startsWith('set') ? ['Removed', 'Added'] : ['Off', 'On'];
  return html`<pre>${type === 'counter' ? String(value as bigint) : words[Number(value)]}</pre>`;
}

export const REFUSED = html`<p class="notice warn" role="alert">
  <strong>Nothing was discarded.</strong> The versions changed before your choice reached the node. Review them and choose again.
</p>`;
