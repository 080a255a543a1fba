/** A time-series chart that fills the width of its parent and follows the colour scheme. */
import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import { formatCount } from './format.ts';
import { html } from './html.ts';

export interface Series {
  readonly label: string;
  /** One value for each time. Null leaves a gap. */
  readonly values: readonly (number | null)[];
}

export interface ChartProps {
  /** Names the chart for screen readers. */
  readonly label: string;
  /** Wall-clock times in ms, ascending. */
  readonly times: readonly number[];
  /** Coloured `--series-1` to `--series-6`, in order. */
  readonly series: readonly Series[];
  readonly format?: (value: number) => string;
}

/** In pixels. */
const HEIGHT = 160;

/** Reads a CSS variable. uPlot gets colours as functions that call this, so a redraw picks up a new colour scheme. */
const token = (name: string): string => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

export function Chart(props: ChartProps): VNode {
  const { label, times, series, format = formatCount } = props;
  const host = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  // The plot outlives a render, so it reads `format` through a ref. A new function then needs no new plot.
  const formatter = useRef(format);
  formatter.current = format;
  const data = [times, ...series.map(({ values }) => values)] as uPlot.AlignedData;

  // `series` may be a new array in every render, so this effect compares the labels instead. New values keep the plot,
  // and reach it through the next effect.
  useEffect(() => {
    const element = host.current as HTMLDivElement;
    const options = optionsOf(series, (value) => formatter.current(value));
    const made = new uPlot({ ...options, width: element.clientWidth, height: HEIGHT }, data, element);
    plot.current = made;
    const resizes = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: HEIGHT }));
    resizes.observe(element);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    scheme.onchange = () => made.redraw(true, true);
    return () => {
      scheme.onchange = null;
      resizes.disconnect();
      made.destroy();
    };
  }, [JSON.stringify(series.map((each) => each.label))]);
  useEffect(() => plot.current?.setData(data));

  return html`<div class="chart" role="group" aria-label=${label} ref=${host} />`;
}

function optionsOf(series: readonly Series[], format: (value: number) => string) {
  const axis = { stroke: () => token('--muted'), font: '11px system-ui', ticks: { show: false } };
  const clock = (ms: number): string => new Date(ms).toLocaleTimeString(undefined, { hourCycle: 'h23' });
  return {
    ms: 1,
    padding: [10, 24, 0, 0],
    cursor: { y: false, drag: { x: false } },
    scales: { y: { range: (_, __, max) => [0, max > 0 ? max * 1.1 : 1] } },
    axes: [
      { ...axis, size: 26, space: 90, grid: { show: false }, values: (_, ticks) => ticks.map(clock) },
      {
        ...axis,
        size: 62,
        grid: { stroke: () => token('--border'), width: 1 },
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [
      { label: 'Time', value: (_, ms) => (ms === null ? 'now' : clock(ms)) },
      ...series.map(({ label }, i): uPlot.Series => {
        const colour = (): string => token(`--series-${(i % 6) + 1}`);
        return {
          label,
          width: 1.5,
          stroke: colour,
          // The suffix `1f` is an opacity of 12%. It requires colours of the form #rrggbb in base.css.
          ...(series.length === 1 && { fill: () => `${colour()}1f` }),
          points: { show: false },
          // Away from the pointer, the legend shows the latest value.
          value: (self, value, index, at) => {
            const shown = at === null ? self.data[index]?.at(-1) : value;
            return typeof shown === 'number' ? format(shown) : '–';
          },
        };
      }),
    ],
  } satisfies Partial<uPlot.Options>;
}
