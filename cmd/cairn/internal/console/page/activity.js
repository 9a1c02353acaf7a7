// The activity view: charts of the last hour, as recorded by this console.

import { api } from './api.js';
import { timeAxis, timeTicks } from './axis.js';
import { el, show, svg } from './dom.js';
import { bytes, micros, short } from './format.js';
import { nodeDetails } from './node.js';
import { Poller } from './requests.js';
import { nodesOf } from './shards.js';
import { clock } from './time.js';

const charts = [
  ['Commands', { ops: '' }, (n) => (n === null ? '–' : short(n) + '/s')],
  ['Latency', { p99: 'p99', p50: 'p50' }, micros],
  ['Log sync', { sync: '' }, micros],
  ['CPU', { cpu: '' }, (n) => (n === null ? '–' : (100 * n).toFixed(0) + ' %')],
  ['Memory', { memory: '' }, bytes, 1024],
  ['Disk allocated', { disk: '' }, bytes, 1024],
  ['Network', { out: 'out', in: 'in' }, (n) => (n === null ? '–' : bytes(n) + '/s'), 1024],
  ['Clients', { clients: '' }, short],
];
// cacheCharts are shown if maxdisk is set.
const cacheCharts = [
  ['Data and maxdisk', { maxDiskUsed: 'used', maxDisk: 'limit' }, bytes, 1024],
  ['Evictions', { evictions: '' }, (n) => (n === null ? '–' : short(n) + '/s')],
];
const minTop = { CPU: 0.015 }; // cores; other axes extend to at least 2 units
const minSteps = 30; // minimum steps shown, for a console that has just started
const [width, height] = [360, 100];

let parts;
let node = '';
let hour;
let at = null; // the step under the pointer
const poller = new Poller(5000, refresh);

export function open(section) {
  if (!parts) build(section);
  poller.now();
}

function build(section) {
  parts = { charts: el('div', { class: 'charts' }), commands: el('div', { class: 'wide' }), details: el('div', { class: 'card details', hidden: true }) };
  parts.node = el('select', { 'aria-label': 'Node', onchange: (e) => select(e.currentTarget.value) });
  section.replaceChildren(el('div', { class: 'row' }, el('h1', null, 'The last hour'), parts.node), parts.charts,
    el('div', { class: 'card' }, el('div', { class: 'head' }, el('h2', null, 'Top commands'), el('span', { class: 'soft small' }, 'all nodes, the last ten seconds')), parts.commands), parts.details);
}

export function update(section, state) {
  if (!state.report) return;
  show(parts.node, el('option', { value: '' }, 'All nodes'), nodesOf(state.report).filter((n) => n.address).map((n) => el('option', { value: n.address }, n.address)));
  if (node && !nodesOf(state.report).some((n) => n.address === node)) select(''); // it was removed
  parts.node.value = node;
  commands(state.commands ?? []);
  poller.tick();
}

// select removes the previous node's data at once, so that it never appears under another's name.
function select(address) {
  node = address;
  show(parts.charts);
  show(parts.details);
  parts.details.hidden = true;
  poller.now();
}

async function refresh(signal) {
  const [newest, details] = await Promise.all([
    api('history', { node }).catch(() => null), node ? api('node', { node }).catch((error) => error) : null,
  ]);
  if (signal.aborted || !newest) return;
  hour = recent(newest);
  draw();
  parts.details.hidden = !node;
  if (node) show(parts.details, details instanceof Error ? el('p', { class: 'error' }, details.message) : nodeDetails(details, node));
}

function commands(list) {
  show(parts.commands, list.length === 0 ? el('p', { class: 'soft' }, 'No client commands.') : el('table', null,
    el('thead', null, el('tr', null, el('th', null, 'Command'), el('th', { class: 'n' }, 'Calls/s'), el('th', { class: 'n' }, 'p50 latency'), el('th', { class: 'n' }, 'p99 latency'))),
    el('tbody', null, list.map((c) => el('tr', null, el('td', null, el('code', null, c.name.toUpperCase().replace('|', ' '))),
      el('td', { class: 'n' }, short(c.ops)), el('td', { class: 'n' }, micros(c.p50)), el('td', { class: 'n' }, micros(c.p99)))))));
}

// recent trims the leading steps that have no data.
function recent(all) {
  const steps = all.values.ops.length;
  const known = Object.values(all.values).map((values) => values.findIndex((v) => v !== null)).filter((i) => i >= 0);
  const from = Math.min(steps - minSteps, ...known);
  return { ...all, values: Object.fromEntries(Object.entries(all.values).map(([name, values]) => [name, values.slice(from)])) };
}

const draw = () => show(parts.charts, [...charts, ...(hour.values.maxDisk.some(Boolean) ? cacheCharts : [])].map(chart));

function chart([title, names, text, base]) {
  const lines = Object.keys(names).map((name) => hour.values[name]);
  const steps = lines[0].length;
  const top = ceiling(Math.max(...lines.flat().filter((v) => v !== null), minTop[title] ?? 2), base);
  const y = (v) => (height - (v / top) * height).toFixed(2);
  const x = (i) => ((i / (steps - 1)) * width).toFixed(2);
  const last = at ?? lines[0].findLastIndex((v) => v !== null);
  const shown = Object.values(names).map((name, i) => [text(lines[i][last] ?? null), name]);
  const levels = [1, 0.5, 0];
  const ticks = timeTicks(hour.end - (steps - 1) * hour.step, hour.end, 4);
  return el('div', { class: 'card chart' },
    el('h3', null, title, at !== null && el('time', null, clock(hour.end - (steps - 1 - at) * hour.step))),
    el('p', { class: 'now' }, shown.map(([value, name]) => el('span', null, value, name && el('small', null, ' ' + name)))),
    el('div', { class: 'plot' },
      el('div', { class: 'y-axis' }, levels.map((level) => el('span', null, level ? text(top * level) : '0'))),
      svg('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${title}: ${shown.flat().join(' ')}`, onpointermove: point, onpointerleave: () => { at = null; draw(); } },
        svg('path', { class: 'grid', d: levels.map((level) => `M0 ${y(top * level)}H${width}`).join('') }),
        svg('path', { class: 'frame', d: `M0 0V${height}H${width}` + ticks.map((tick) => `M${(tick.left * width).toFixed(2)} ${height}v4`).join('') }),
        svg('path', { class: 'area', d: path(lines[0], x, y, true) }),
        lines.map((values, i) => svg('path', { class: i ? 'line second' : 'line', d: path(values, x, y) })),
        svg('path', { class: 'cross', d: at === null ? '' : `M${x(at)} 0V${height}` })),
      timeAxis(ticks)));
}

// ceiling returns a round number above a value, in a unit that is a power of base. Its half, which
// is also labelled, is round too.
function ceiling(peak, base = 1) {
  const unit = base ** Math.max(0, Math.floor(Math.log2(peak) / 10));
  const rest = (peak / unit) * 1.02;
  const ten = 10 ** Math.floor(Math.log10(rest));
  const round = [1, 2, 4, 6, 8, 10].find((n) => n * ten >= rest) * ten;
  return (round >= 1000 && base > 1 ? base : round) * unit;
}

// path connects adjacent values, and leaves a gap where a value is unknown.
function path(values, x, y, filled) {
  let d = '';
  for (let i = 0; i < values.length; i++) {
    if (values[i] === null) continue;
    const begins = i === 0 || values[i - 1] === null;
    const ends = i === values.length - 1 || values[i + 1] === null;
    if (begins) d += filled ? `M${x(i)} ${height}L` : 'M';
    else d += 'L';
    d += `${x(i)} ${y(values[i])}`;
    if (ends) d += filled ? `L${x(i)} ${height}Z` : begins ? 'h.01' : '';
  }
  return d;
}

function point(event) {
  const box = event.currentTarget.getBoundingClientRect();
  const steps = hour.values.ops.length;
  at = Math.max(0, Math.min(steps - 1, Math.round(((event.clientX - box.left) / box.width) * (steps - 1))));
  draw();
}
