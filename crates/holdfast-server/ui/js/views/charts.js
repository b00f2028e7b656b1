// The charts of the overview. uPlot owns their elements, so they are updated instead of recreated.

import { byId, h } from '../dom.js';
import { RANGES_MS, state, unixMsOf } from '../state.js';
import { clockTime, count, exactSpan, number, span, sum, timeZone } from '../text.js';
import { choice } from './controls.js';

const HEIGHT = 150;
const COUNT_TICKS = [0, 1, 2, 3, 4, 5, 6, 7].flatMap((power) => [1, 2, 5].map((digit) => digit * 10 ** power));
const MINUTE_TICKS_MS = [1, 2, 5, 10, 15, 30, 60, 120, 360, 1440, 14_400, 144_000].map((minutes) => minutes * 60_000);
const TIME_TICKS_MS = [...COUNT_TICKS.filter((ms) => ms <= 20_000), ...MINUTE_TICKS_MS];

const compact = new Intl.NumberFormat('en', { notation: 'compact' }).format;
const color = (name) => () => getComputedStyle(document.body).getPropertyValue(`--${name}`);

/** Each kind is a field of a step, its singular, and its color. Each is stacked on the kinds before it. */
function counts(title, ...kinds) {
  return {
    title,
    axis: { incrs: COUNT_TICKS, values: (_, ticks) => ticks.map(compact) },
    format: number,
    series: kinds.map(([field, , tone], at) => ({
      label: field,
      tone,
      isStacked: at > 0,
      read: (step) => sum(kinds.slice(0, at + 1).map(([kind]) => step[kind])),
    })),
    summary: (steps) =>
      kinds.map(([field, noun]) => count(sum(steps.map((step) => step[field])), noun, field)).join(', '),
  };
}

function durations(title, field) {
  return {
    title,
    axis: { incrs: TIME_TICKS_MS, values: (_, ticks) => ticks.map(exactSpan) },
    format: exactSpan,
    series: [
      { label: 'longest', tone: 'chart-pale', read: (step) => step[field].longest_ms },
      { label: 'mean', tone: 'chart', read: (step) => step[field].total_ms / Math.max(1, step[field].count) },
    ],
    summary(steps) {
      const ended = steps.map((step) => step[field]).filter((spans) => spans.count > 0);
      return ended.length > 0
        ? `longest completed: ${exactSpan(Math.max(...ended.map((spans) => spans.longest_ms)))}`
        : 'none completed';
    },
  };
}

/** A wait enters the timeline only at its grant, so the last step also shows the longest current wait. */
function withCurrentWait(chart) {
  return {
    ...chart,
    series: [{ label: 'still waiting', tone: 'warn', read: (step) => step.waitingMs ?? null }, ...chart.series],
    summary(steps) {
      const { waitingMs } = steps.at(-1);
      const isLongest = steps.every((step) => step.waited.longest_ms < waitingMs);
      return isLongest ? `longest ${span(waitingMs)}, still waiting` : chart.summary(steps);
    },
  };
}

const CHARTS = [
  counts('Grants', ['grants', 'grant', 'chart']),
  counts('Refusals', ['refusals', 'refusal', 'chart-pale'], ['losses', 'loss', 'bad']),
  withCurrentWait(durations('Waiting time', 'waited')),
  durations('Holding time', 'held'),
];

let figures = null;
let drawn = null;

/** Call it before uPlot loads. */
export function prepareCharts() {
  try {
    Intl.getCanonicalLocales(navigator.language);
  } catch {
    // A browser in the POSIX locale reports a language on which uPlot fails.
    Object.defineProperty(navigator, 'language', { value: 'en' });
  }
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
    for (const { plot } of figures ?? []) plot.redraw();
  });
}

/** A stacked bar reaches from the value of the previous series to its own. */
const STACKED = { y0: { values: ({ data }, at) => data[at - 1] }, y1: { values: ({ data }, at) => data[at] } };

/** The step under the pointer. A bar ends at the time of its step, so the nearest time can be that of its left neighbour. */
function stepAt({ data: [times] }, _series, nearest, ms) {
  return times[nearest] < ms ? Math.min(nearest + 1, times.length - 1) : nearest;
}

function options({ axis, format, series }) {
  const style = {
    stroke: color('quiet'),
    font: '11px system-ui',
    grid: { stroke: color('line'), width: 1 },
    ticks: { show: false },
  };
  const toSeries = ({ label, tone, isStacked }) => ({
    label,
    paths: window.uPlot.paths.bars({ size: [0.85], align: -1, disp: isStacked ? STACKED : null }),
    width: 0,
    fill: color(tone),
    points: { show: false },
    value: ({ data }, top, at, step) => (top === null ? '' : format(isStacked ? top - data[at - 1][step] : top)),
  });
  return {
    width: 0,
    height: HEIGHT,
    padding: [8, 14, 0, 0],
    cursor: { y: false, drag: { x: false }, points: { show: false }, dataIdx: stepAt },
    legend: { markers: { width: 0, fill: (_, at) => `var(--${series[at - 1]?.tone})` } },
    scales: {
      x: { time: false, range: (_, __, last) => [last - RANGES_MS[state.range], last ?? 0] },
      y: { range: (_, __, max) => [0, Math.max(2, 1.1 * max)] },
    },
    axes: [
      {
        ...style,
        size: 24,
        space: 60,
        incrs: MINUTE_TICKS_MS,
        values: (_, ticks) => ticks.map((ms) => clockTime(ms).slice(0, 5)),
      },
      { ...style, ...axis, size: 50, space: 26 },
    ],
    series: [{ label: 'Time', value: (_, ms) => (ms === null ? '' : clockTime(ms)) }, ...series.map(toSeries)],
  };
}

function addFigure(chart) {
  const summary = h('span.quiet');
  const figure = h('figure', h('figcaption.title', h('b', chart.title), summary));
  byId('charts').append(figure);
  const plot = new window.uPlot(options(chart), null, figure);
  new ResizeObserver(() => plot.setSize({ width: figure.clientWidth, height: HEIGHT })).observe(figure);
  return { chart, plot, summary };
}

/** The charts are hidden without a timeline. */
export function drawCharts(overview) {
  const timeline = overview?.timeline;
  byId('charts').hidden = !timeline;
  if (!timeline || timeline === drawn || !window.uPlot) return;
  drawn = timeline;
  figures ??= CHARTS.map(addFigure);
  const steps = timeline.steps.slice(-RANGES_MS[state.range] / timeline.step_ms);
  const waitingMs = Math.max(0, ...overview.contended.map((lock) => lock.longest_wait_ms));
  steps.push({ ...steps.pop(), waitingMs });
  const endMs = unixMsOf(overview.at);
  const times = steps.map((_, at) => endMs + (at + 1 - steps.length) * timeline.step_ms);
  for (const { chart, plot, summary } of figures) {
    summary.textContent = chart.summary(steps);
    plot.setData([times, ...chart.series.map(({ read }) => steps.map(read))]);
  }
}

export function rangesView() {
  const stepMs = state.overview?.timeline?.step_ms;
  return [
    stepMs && h('span.quiet', `${span(stepMs)} per bar, times in ${timeZone()}`),
    Object.entries(RANGES_MS).map(([range, ms]) => choice(span(ms), 'range', range, state.range)),
  ];
}

export function chartsNote({ timeline }) {
  return (
    timeline.covers_ms < RANGES_MS[state.range] &&
    `Grants and times are complete only for the last ${span(timeline.covers_ms)}.`
  );
}
