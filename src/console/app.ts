/**
 * Decides between the sign-in form and the pages. It polls the caller's rights, which also shows whether the node is
 * reachable and whether the token is still valid.
 */
import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { Client, type ClientError } from '../api/client/index.ts';
import { html } from './html.ts';
import { usePoll } from './poll.ts';
import { SessionContext, sessionOf } from './session.ts';
import { Shell } from './shell.ts';
import { SignIn } from './sign-in.ts';
import { Loading } from './states.ts';
import { savedToken, saveToken, takeLinkedToken } from './token.ts';

const CHECK_MS = 2_000;

/** A node that is silent for this long counts as unreachable. */
const SILENCE_MS = 8_000;

/** The error codes that lead to the form, and what it says. An empty text means that no token was sent. */
const REFUSALS: Readonly<Record<string, string>> = {
  TokenRequired: '',
  ForeignHost: '',
  TokenExpired: 'The token has expired.',
  TokenRevoked: 'The token was revoked.',
  InvalidToken: 'This is not a token. A token begins with ht1_.',
};

function problemOf(error: (Error & { code?: string }) | undefined): string | undefined {
  return error?.code === 'TokenRefused' ? error.message : REFUSALS[error?.code ?? ''];
}

const detailOf = ({ code, message, facts }: Error & Partial<Pick<ClientError, 'code' | 'facts'>>): string =>
  (code === 'Unreachable' && !facts?.['cannotEncrypt']) || code === 'AnswerInvalid'
    ? 'This page may be out of date.'
    : message;

export function App(): VNode {
  // An object, so that entering the same token again is a new attempt.
  const [attempt, setAttempt] = useState(() => ({ token: takeLinkedToken() ?? savedToken() }));
  const [refused, setRefused] = useState<{ attempt: object; problem: string }>();
  const { token } = attempt;
  const signIn = (entered: string | undefined): void => setAttempt({ token: entered });

  useEffect(() => {
    const refresh = (): void => {
      const linked = takeLinkedToken();
      if (linked !== undefined) signIn(linked);
    };
    addEventListener('hashchange', refresh);
    return () => removeEventListener('hashchange', refresh);
  }, []);

  const isRefused = refused?.attempt === attempt;
  const { data: rights, error } = usePoll(
    async (signal) => {
      if (isRefused) return undefined;
      try {
        const found = await clientWith(token, SILENCE_MS).rights({ signal });
        saveToken(token);
        return found;
      } catch (thrown) {
        const problem = problemOf(thrown as Error);
        if (problem === undefined || signal.aborted) throw thrown;
        saveToken(undefined);
        setRefused({ attempt, problem });
        return undefined;
      }
    },
    CHECK_MS,
    [attempt],
  );
  // The rights of a token never change, and a new session would restart the requests of the page.
  const session = useMemo(() => rights && sessionOf(clientWith(token), rights), [attempt, rights === undefined]);

  if (isRefused) return html`<${SignIn} problem=${refused.problem} onToken=${signIn} />`;
  const signOut = (): void => {
    saveToken(undefined);
    signIn(undefined);
  };
  return html`<div class="banner" role="status">
      ${error && html`<p><strong>The node is unreachable.</strong> ${detailOf(error)} Retrying…</p>`}
    </div>
    ${
      session === undefined
        ? html`<${Loading} />`
        : html`<${SessionContext.Provider} value=${session}><${Shell} onSignOut=${token === undefined ? undefined : signOut} /><//>`
    }`;
}

/** The API is beside /ui/, whatever path a proxy puts before both. */
const clientWith = (token: string | undefined, silenceMs?: number): Client =>
  new Client(new URL('..', location.href), { token, silenceMs });
