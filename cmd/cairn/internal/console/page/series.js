// The chart of a time series. A long range arrives in buckets, and is drawn as their averages
// within a band from minimum to maximum, so that no spike is hidden.

import { api } from './api.js';
import { timeAxis, timeTicks } from './axis.js';
import { el, show, svg } from './dom.js';
import { many } from './format.js';
import { localISO, maxDate } from './time.js';

const [width, height] = [600, 200];
const units = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 };
const presets = { '5 min': 5 * units.min, '1 h': units.h, '1 day': units.d, '7 days': 7 * units.d, '30 days': 30 * units.d, All: 0 };
const maxDots = 60; // up to this many samples are marked individually

const timeText = ({ at, timestamp }) => localISO(at).replace('T', ' ').replace('.000', '') || timestamp;
const rounded = (n, digits) => Number(n.toPrecision(digits));

function duration(ms) {
  const [name, size] = Object.entries(units).find(([, unit]) => ms % unit === 0);
  return `${ms / size} ${name}`;
}

// levels returns round values at equal distances that enclose low and high, highest first.
function levels(low, high) {
  const magnitude = Math.max(Math.abs(low), Math.abs(high));
  const least = high === low ? magnitude / 10 || 1 : Math.max(high / 4 - low / 4, magnitude * 1e-13, 1e-300);
  const step = [1, 2, 5, 10].map((n) => n * 10 ** Math.floor(Math.log10(least))).find((n) => n >= least);
  const pad = high === low ? 1 : 0;
  const [bottom, top] = [Math.floor(low / step) - pad, Math.ceil(high / step) + pad];
  const all = Array.from({ length: Math.max(top - bottom, 1) + 1 }, (_, i) => rounded((top - i) * step, 15));
  return all.length > 0 && all.every(Number.isFinite) ? all : [Number.MAX_VALUE, 0, -Number.MAX_VALUE];
}

export class SeriesChart {
  constructor(key, db) {
    Object.assign(this, { key, db, range: { last: 0 }, loads: 0, cursor: null, drag: null });
    this.presets = el('div', { class: 'tools', role: 'group', 'aria-label': 'Range, up to the newest sample' });
    this.plot = el('div');
    [this.from, this.to] = ['from', 'to'].map((name) => el('input', { type: 'datetime-local', step: 1, name }));
    const time = (input, extra) => (input.value ? Math.max(0, new Date(input.value).getTime() + extra) : null);
    const onsubmit = (event) => { event.preventDefault(); this.load({ from: time(this.from, 0), to: time(this.to, 999) }); };
    this.node = el('div', { class: 'chart series' }, this.presets, this.plot,
      el('form', { class: 'find', onsubmit }, el('label', null, 'From (local time)', this.from), el('label', null, 'To', this.to), el('button', null, 'Apply')));
  }

  async load(range = this.range) {
    const id = ++this.loads;
    this.range = range;
    show(this.presets, Object.entries(presets).map(([text, last]) => el('button', { class: 'tiny', 'aria-pressed': String(range.last === last), onclick: () => this.load({ last }) }, text)));
    const data = await api('chart', { key: this.key.key, db: this.db, ...range }).catch((error) => error);
    if (id !== this.loads) return;
    if (data instanceof Error) return show(this.plot, el('p', { class: 'error', role: 'alert' }, data.message));
    this.data = data;
    this.cursor = null;
    this.points = data.points.map(([at, value, low = value, high = value]) => (
      { at: Number(at), timestamp: at, text: value, value: Number(value), low: Number(low), high: Number(high), finite: [value, low, high].map(Number).every(Number.isFinite) }));
    if (!this.points.some((p) => p.finite)) return show(this.plot, el('p', { class: 'soft' }, this.points.length ? 'This range has no finite values.' : 'This range has no samples.'));
    this.from.value = localISO(data.from).slice(0, 19);
    this.to.value = localISO(data.to).slice(0, 19);
    this.draw();
  }

  // position returns a point's horizontal position as a fraction of the width.
  position(point) {
    const { from, to } = this.data;
    return to === from ? 0.5 : Math.max(0, (point.at - from) / (to - from));
  }

  draw() {
    const { points, drag, data: { from, to, bucket } } = this;
    const finite = points.filter((p) => p.finite);
    const grid = levels(Math.min(...finite.map((p) => p.low)), Math.max(...finite.map((p) => p.high)));
    const x = (p) => (this.position(p) * width).toFixed(2);
    const y = (v) => (((grid[0] / 2 - v / 2) / (grid[0] / 2 - grid.at(-1) / 2)) * height).toFixed(2); // halved to avoid overflow
    const runs = []; // NaN interrupts the line
    points.forEach((p, i) => p.finite && (points[i - 1]?.finite ? runs.at(-1).push(p) : runs.push([p])));
    const through = (run, field) => run.map((p) => `${x(p)} ${y(p[field])}`).join('L');
    const shown = points[this.cursor] ?? finite.at(-1);
    const dots = finite.length <= maxDots ? finite : [shown].filter((p) => p.finite);
    const ticks = to > maxDate || to === from ? [] : timeTicks(from, to, innerWidth < 640 ? 4 : 6);
    show(this.plot,
      el('div', { class: 'reading', role: 'status' }, el('b', null, bucket ? String(rounded(shown.value, 7)) : shown.text), el('time', { class: 'soft small' }, timeText(shown)),
        bucket > 0 && el('span', { class: 'soft small' }, `min ${rounded(shown.low, 7)}, max ${rounded(shown.high, 7)}`)),
      el('div', { class: 'plot' },
        el('div', { class: 'y-axis' }, grid.map((level) => el('span', null, Math.abs(level) >= 1e9 ? level.toExponential() : String(level)))),
        svg('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img', tabindex: 0, 'aria-label': 'Chart. The left and right arrow keys select a point.', ...this.handlers },
          svg('path', { class: 'grid', d: grid.map((level) => `M0 ${y(level)}H${width}`).join('') }),
          svg('path', { class: 'frame', d: `M0 0V${height}H${width}` + ticks.map((tick) => `M${(tick.left * width).toFixed(2)} ${height}v4`).join('') }),
          svg('path', { class: 'band', d: bucket ? runs.map((run) => `M${through(run, 'high')}L${through(run.toReversed(), 'low')}Z`).join('') : '' }),
          svg('path', { class: 'line', d: runs.map((run) => `M${through(run, 'value')}h.01`).join('') }),
          svg('path', { class: 'line dots', d: dots.map((p) => `M${x(p)} ${y(p.value)}h.01`).join('') }),
          svg('path', { class: 'area', d: drag ? `M${drag[0] * width} 0H${drag[1] * width}V${height}H${drag[0] * width}Z` : '' }),
          svg('path', { class: 'cross', d: this.cursor === null ? '' : `M${x(shown)} 0V${height}` })),
        timeAxis(ticks)),
      el('p', { class: 'soft small' }, bucket ? `Average, minimum and maximum per ${duration(bucket)}.` : many(points.length, 'sample.', 'samples.'), ' Drag to zoom.'));
  }

  // track moves the cursor to the pointer, and returns the pointer's position.
  track(event) {
    const box = event.currentTarget.getBoundingClientRect();
    const at = Math.max(0, Math.min(1, (event.clientX - box.left) / box.width));
    const distances = this.points.map((p) => Math.abs(this.position(p) - at));
    this.cursor = distances.indexOf(Math.min(...distances));
    if (this.drag) this.drag[1] = at;
    this.draw();
    return at;
  }

  handlers = {
    onpointermove: (event) => { this.track(event); },
    onpointerleave: () => { this.cursor = this.drag = null; this.draw(); },
    onpointerdown: (event) => {
      if (event.button !== 0) return;
      event.currentTarget.setPointerCapture(event.pointerId);
      const at = this.track(event);
      this.drag = [at, at];
    },
    onpointerup: () => {
      const [left, right] = (this.drag ?? [0, 0]).sort((a, b) => a - b);
      const { from, to } = this.data;
      this.drag = null;
      if (right - left > 0.01) this.load({ from: Math.floor(from + left * (to - from)), to: Math.ceil(from + right * (to - from)) });
    },
    onkeydown: (event) => {
      const last = this.points.length - 1;
      const by = { ArrowLeft: -1, ArrowRight: 1, Home: -last, End: last }[event.key];
      if (by === undefined) return;
      event.preventDefault();
      this.cursor = Math.max(0, Math.min(last, (this.cursor ?? last) + by));
      this.draw();
    },
  };
}
