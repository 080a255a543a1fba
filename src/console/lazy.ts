/** Loads a component's code when it is first rendered, so that the console starts with less. */
import type { FunctionComponent, VNode } from 'preact';
import { html } from './html.ts';
import { usePoll } from './poll.ts';
import { ErrorNotice, Loading } from './states.ts';

export function lazy<Props>(load: () => Promise<FunctionComponent<Props>>): FunctionComponent<Props> {
  let loaded: FunctionComponent<Props> | undefined;
  return (props): VNode => {
    const { error } = usePoll(async () => (loaded ??= await load()), null);
    if (loaded !== undefined) return html`<${loaded} ...${props} />`;
    // A browser does not repeat a failed import, and an upgrade of the node removes the old files.
    const failure = error && new Error('This part of the console could not be loaded. Reload the page.');
    return failure ? html`<${ErrorNotice} error=${failure} />` : html`<${Loading} />`;
  };
}
