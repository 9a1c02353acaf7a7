// The time axis of the charts and of the backup timeline.

import { el } from './dom.js';

const minute = 60_000;
const day = 1440 * minute;
const intervals = [1 / 60, 1 / 12, 1 / 4, 1 / 2, 1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((n) => Math.round(n * minute))
  .concat([1, 2, 7, 14, 30, 90, 365].map((n) => n * day));
const margin = 0.04; // of the width; a label closer to an end would overflow

// timeTicks returns at most max round local times between from and to, with their labels and their
// positions as fractions of the range.
export function timeTicks(from, to, max) {
  const interval = intervals.find((ms) => (to - from) / ms <= max) ?? Math.ceil((to - from) / max / day) * day;
  const offset = new Date(to).getTimezoneOffset() * minute;
  const ticks = [];
  for (let at = Math.ceil((from - offset) / interval) * interval + offset; at < to; at += interval) {
    const date = new Date(at);
    const text = (at - offset) % day === 0 && to - from > day / 4
      ? date.toLocaleDateString('en-GB', interval >= 90 * day ? { month: 'short', year: 'numeric' } : { day: 'numeric', month: 'short' })
      : date.toLocaleTimeString('en-GB').slice(0, interval < minute ? 8 : 5);
    ticks.push({ text, left: (at - from) / (to - from) });
  }
  return ticks.filter(({ left }) => left > margin && left < 1 - margin);
}

export const timeAxis = (ticks) => el('div', { class: 'x-axis' }, ticks.map(({ text, left }) => el('span', { left }, text)));
