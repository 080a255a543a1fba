/** The entry point of the web console (docs/guides/CONSOLE.md). It uses only the public HTTP API. */
import { render } from 'preact';
import { Client } from '../client/index.ts';
import { html } from './html.ts';
import { SessionContext, sessionOf } from './session.ts';
import { Shell } from './shell.ts';

const token = /^#token=(.*)/.exec(location.hash)?.[1];
const client = new Client(new URL('..', location.href), { token });
const session = sessionOf(client, await client.rights());
render(
  html`<${SessionContext.Provider} value=${session}><${Shell} /><//>`,
  document.getElementById('console') as HTMLElement,
);
