/** Calls the backend. Returns null if the user must sign in. */
export async function call(action: string, user = ''): Promise<string | null> {
  const response = await fetch(`/api/${action}?${new URLSearchParams({ user })}`, { method: 'POST' });
  if (response.status === 401) return null;
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}
