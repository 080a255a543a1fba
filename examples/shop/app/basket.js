/** The lines of the next order. Each tab has its own, and keeps them across a reload. */
const saved = JSON.parse(sessionStorage.getItem('basket')) ?? { lines: [], order: null };

export const basket = {
  /** By product id, or by the scanned text of an unknown item. Refunds have their own keys. */
  lines: new Map(saved.lines),
  /** The `{ id, day }` under which these lines were last submitted. After a reload, it tells whether they are sold. */
  order: saved.order,

  /** A count of 0 removes the line. */
  set(key, line) {
    if (line.count === 0) this.lines.delete(key);
    else this.lines.set(key, line);
    this.save(null);
  },

  clear() {
    this.lines.clear();
    this.save(null);
  },

  save(order) {
    this.order = order;
    sessionStorage.setItem('basket', JSON.stringify({ lines: [...this.lines], order }));
  },
};
