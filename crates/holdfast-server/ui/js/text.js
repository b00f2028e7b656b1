// Numbers, times and durations as text.

import { h } from './dom.js';
import { HOUR_MS } from './state.js';

export const number = new Intl.NumberFormat('en').format;
export const count = (amount, singular, plural = `${singular}s`) =>
  `${number(amount)} ${amount === 1 ? singular : plural}`;
export const holdsAndWaits = (holds, waits) => `${count(holds, 'hold')} and ${count(waits, 'wait')}`;
export const sum = (values) => values.reduce((total, value) => total + value, 0);
const DATE = new Intl.DateTimeFormat('en-GB', {
  day: 'numeric',
  month: 'short',
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  timeZoneName: 'short',
});

/** A date and time, in the reader's time zone. */
export const moment = (rfc3339) => h('time', { datetime: rfc3339 }, DATE.format(new Date(rfc3339)));

const CLOCK = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });

/** A time of day in the reader's time zone: "14:03:09". */
export const clockTime = (unixMs) => CLOCK.format(unixMs);
export const timeZone = () => DATE.formatToParts().find(({ type }) => type === 'timeZoneName').value;

/** A duration as the command line prints it, such as "2h11m", but in whole seconds, for timers that tick. */
export function span(ms, units = 2) {
  const s = Math.max(0, Math.floor(ms / 1000));
  const parts = [
    [s / 86_400, 'd'],
    [(s / 3600) % 24, 'h'],
    [(s / 60) % 60, 'm'],
    [s % 60, 's'],
  ];
  const first = parts.findIndex(([amount]) => amount >= 1);
  const shown = parts.slice(first, first + units).filter(([amount]) => amount >= 1);
  return shown.map(([amount, unit]) => `${Math.floor(amount)}${unit}`).join('') || '0s';
}

/** A duration exactly as the command line prints it: "250ms", "29.5s", "2h11m". */
export function exactSpan(ms) {
  if (ms < 1000) return `${Math.floor(ms)}ms`;
  return ms < 60_000 ? `${Math.floor(ms / 100) / 10}s` : span(ms);
}

export const period = (ms) => (ms < HOUR_MS ? span(ms, 1) : 'hour');

export function bytes(amount) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, amount)) / 10));
  return `${(amount / 1024 ** power).toFixed(power > 0 ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}
