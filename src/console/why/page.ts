/** The Why page: the explanation of the key in the URL or, without one, all conflicts and a comparison of members. */
import type { VNode } from 'preact';
import { placeOf } from '../data/place.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { hrefOf, navigate, type PageProps } from '../router.ts';
import { searchablePrefixes, useSession } from '../session.ts';
import { ErrorNotice, PageHeader } from '../states.ts';
import { Compare } from './comparison.ts';
import { Conflicts } from './conflicts.ts';
import { Explanation } from './explanation.ts';

const MEMBERS_MS = 3_000;

export function WhyPage({ params }: PageProps): VNode {
  const { client, rights } = useSession();
  const { data: members, error } = usePoll((signal) => client.members({ signal }), MEMBERS_MS);
  const { space } = params;
  const { data: location } = usePoll(
    async (signal) => (space ? client.spaces.where(space, { signal }) : undefined),
    MEMBERS_MS,
  );
  // Only the holders of a named space can be compared.
  const holders = space
    ? location && members?.filter(({ node }) => location.holders.some((each) => each.node === node))
    : members;
  const place = placeOf(params);
  const prefix = params['prefix'] ?? searchablePrefixes(rights)[0] ?? '';
  const explain = (event: Event): void => {
    event.preventDefault();
    navigate('why', { key: new FormData(event.currentTarget as HTMLFormElement).get('key') as string });
  };
  return html`<${PageHeader} title="Why" lead="Who wrote a value, which version wins, and which members have it.">
      <form class="row" onSubmit=${explain}>
        <input name="key" aria-label="Key" placeholder="Key" autocapitalize="off" spellcheck=${false} />
        <button class="primary">Explain</button>
      </form>
    <//>
    ${
      place
        ? html`<${Explanation} key=${hrefOf('why', params)} place=${place} members=${members ?? []} />`
        : html`<${Conflicts} key=${prefix} prefix=${prefix} />
            ${holders ? html`<${Compare} members=${holders} />` : html`<${ErrorNotice} error=${error} />`}`
    }`;
}
