// The charts of the last hour.

import { h } from '../dom.js';
import { countedMs, HOUR_MS } from '../state.js';
import { count, exactSpan, number, span, sum } from '../text.js';

function barsOf(values, slots, top) {
  const bar = (value, at) => `M${slots - values.length + at} 100v-${Math.max(4, (100 * value) / top)}h.8V100z`;
  return values.map((value, at) => (value > 0 ? bar(value, at) : '')).join('');
}

/** A bar chart with `slots` bars. The last value is at the right edge. */
export function chart(values, slots, top, label, tone = '', ...layers) {
  const attributes = { viewBox: `0 0 ${slots} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label };
  return h(`svg.chart.${tone}`, attributes, h('path', { d: barsOf(values, slots, top) }), layers);
}

/** A bar that is filled to a share. It only repeats the numbers beside it. */
export function meter(share, style = '') {
  const attributes = { viewBox: '0 0 1 1', preserveAspectRatio: 'none', 'aria-hidden': true };
  return h(`svg.meter.${style}`, attributes, h('rect', { width: share.toFixed(3), height: 1 }));
}

/** One chart of the hour. `words` describes a step, and the time before `coversMs` is shaded. */
function figure({ step_ms: stepMs, steps }, coversMs, { title, note, values, faint = [], tone, words }) {
  const top = Math.max(...values, ...faint);
  const column = (x, width, name, text) => h(`rect.${name}`, { x, y: 0, width, height: 100 }, h('title', text));
  const ago = (at) => (at === steps.length - 1 ? 'this minute' : `${span((steps.length - 1 - at) * stepMs)} ago`);
  return h('figure',
    h('figcaption', h('b', title), h('span.axis', note)),
    chart(values, steps.length, top, `${title}; ${note}`, tone,
      h('path.faint', { d: barsOf(faint, steps.length, top) }),
      coversMs < HOUR_MS && column(0, Math.max(0, steps.length - coversMs / stepMs), 'unknown', 'not fully known'),
      steps.map((step, at) => (values[at] > 0 || faint[at] > 0) && column(at, 1, 'step', `${ago(at)}: ${words(step)}`))),
    h('p.title.axis', h('span', '1 h ago'), h('span', 'now')));
}

function counts(steps, field, tone, ...noun) {
  const values = steps.map((step) => step[field]);
  const note = `peak ${number(Math.max(...values))} a minute`;
  return { title: count(sum(values), ...noun), note, values, tone, words: (step) => count(step[field], ...noun) };
}

function durations(steps, field, title) {
  const mean = ({ count: amount, total_ms: totalMs }) => totalMs / Math.max(1, amount);
  const describe = (all) => `mean ${exactSpan(mean(all))}, longest ${exactSpan(all.longest_ms)}`;
  const each = steps.map((step) => step[field]);
  const faint = each.map((step) => step.longest_ms);
  const total = { count: sum(each.map((it) => it.count)), total_ms: sum(each.map((it) => it.total_ms)), longest_ms: Math.max(...faint) };
  const note = total.count > 0 ? describe(total) : 'none has ended';
  return { title, note, values: each.map(mean), faint, words: (step) => describe(step[field]) };
}

export function activityView(overview) {
  const { timeline } = overview;
  const { steps, covers_ms: coversMs } = timeline;
  return [
    h('div.charts',
      figure(timeline, coversMs, counts(steps, 'grants', '', 'grant')),
      figure(timeline, countedMs(overview), counts(steps, 'refusals', 'warn', 'refusal')),
      figure(timeline, countedMs(overview), counts(steps, 'losses', 'bad', 'loss', 'losses')),
      figure(timeline, coversMs, durations(steps, 'waited', 'Waiting time')),
      figure(timeline, coversMs, durations(steps, 'held', 'Holding time'))),
    coversMs < HOUR_MS && h('p.more.warn', `Grants and times are complete for the last ${span(coversMs)} only. The rest is shaded.`),
  ];
}
