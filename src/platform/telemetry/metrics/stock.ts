/** The metrics of stocks. They count stocks, so no key becomes a label. */
import { gauge, type Metric } from './metric.ts';

export const STOCK: readonly Metric[] = [
  gauge(
    'stocks_overdrawn',
    'Stocks with an overdraft on record: a share was spent twice.',
    ({ stock }) => stock?.overdrawn ?? 0,
  ),
  gauge(
    'stocks_unpaid',
    'Stocks with an overdraft that the other shares have not covered. More was taken than there was.',
    ({ stock }) => stock?.unpaid ?? 0,
  ),
  gauge('stocks_short', 'Stocks that allow a shortfall, and have one.', ({ stock }) => stock?.short ?? 0),
  gauge(
    'stocks_stranded',
    'Stocks with a share of a replica that has left or was removed.',
    ({ stock }) => stock?.stranded ?? 0,
  ),
];
