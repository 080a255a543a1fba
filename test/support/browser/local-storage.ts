/** A `localStorage` for Node. Its items are its own properties, as in a browser. `quota`: the longest value that it takes. */
export function fakeLocalStorage(quota = Number.POSITIVE_INFINITY): Record<string, string> {
  const items: Record<string, string> = Object.create({
    getItem: (key: string) => items[key] ?? null,
    removeItem: (key: string) => delete items[key],
    setItem(key: string, text: string) {
      if (text.length > quota) throw new DOMException('full', 'QuotaExceededError');
      items[key] = text;
    },
  });
  return items;
}
