/** Keeps the console's token in `sessionStorage`, so it survives a reload and ends with the tab. */

/** Several nodes can share an origin behind one proxy. */
const name = (): string => `hearsay console ${location.pathname}`;

export function savedToken(): string | undefined {
  try {
    return sessionStorage.getItem(name()) ?? undefined;
  } catch {
    return undefined;
  }
}

export function saveToken(token: string | undefined): void {
  try {
    if (token === undefined) sessionStorage.removeItem(name());
    else sessionStorage.setItem(name(), token);
  } catch {
    // The browser blocks storage, so the token lasts until a reload.
  }
}

/** Returns the token of a URL that ends in `#token=…`, and removes it from the address bar. */
export function takeLinkedToken(): string | undefined {
  const token = /^#token=(.*)/.exec(location.hash)?.[1];
  if (token !== undefined) history.replaceState(null, '', '#/');
  return token || undefined;
}
