// The cluster view: problems, metrics, the slot ring, shards with their nodes, and events.

import { api } from './api.js';
import { copier, el, show } from './dom.js';
import { bytes, count, many, micros, seconds, short } from './format.js';
import { openNode } from './node.js';
import { planBackup, planRebalance, planScrub, jobList } from './jobs.js';
import { Poller } from './requests.js';
import { Ring } from './ring.js';
import { unhealthy, colourOf, dotOf, slotsText } from './shards.js';
import { activityOf, healthOf, lastScrubOf } from './storage.js';
import { clock, inLocalTime } from './time.js';

// Up to fewShards shards, the table has a row per node; above that, a row per shard.
const fewShards = 16;
const maxNodesBesideEvents = 8; // with more nodes, the events move below the ring

let parts; // the section's elements, once it has been opened
let ring;
let showJobs;
let by = 'keys';
let query = '';
let newest;
const slotCounts = new Poller(5000, countSlots);

const measures = { keys: 'keys', bytes: 'bytes', load: 'µs of commands' };

export function open(section) {
  if (parts) return;
  parts = {};
  for (const name of ['problems', 'figures', 'jobs', 'nodes', 'events']) parts[name] = el('div');
  showJobs = jobList(parts.jobs, ['rebalance', 'drain', 'failover', 'backup', 'scrub']);
  parts.figures.className = 'card figures';
  const canvas = el('canvas', { role: 'img', 'aria-label': 'The slots of the cluster by shard; the adjacent table has the same information' });
  const hint = el('p', { class: 'soft small hint' });
  ring = new Ring(canvas, hint);
  parts.by = el('select', { 'aria-label': 'Metric shown by the rays', onchange: (e) => { by = e.currentTarget.value; slotCounts.now(); } },
    el('option', { value: 'keys' }, 'Keys'), el('option', { value: 'bytes' }, 'Bytes'), el('option', { value: 'load' }, 'Load'));
  parts.filter = el('input', { type: 'search', placeholder: 'Find a node', 'aria-label': 'Find a node', hidden: true });
  parts.filter.oninput = () => { query = parts.filter.value.trim().toLowerCase(); if (newest) shards(newest); };
  parts.actions = el('span', { class: 'push row' },
    el('button', { onclick: () => planRebalance(newest) }, 'Rebalance …'), el('button', { onclick: () => planBackup() }, 'Back up …'),
    el('button', { onclick: () => planScrub() }, 'Scrub …'));
  parts.ring = el('div', { class: 'card ring' }, el('div', { class: 'head' }, el('h2', null, 'Slots'), el('span', { class: 'push' }, parts.by)), canvas, hint);
  parts.heading = el('h2', null, 'Shards');
  parts.eventsCard = el('div', { class: 'card' }, el('div', { class: 'head' }, el('h2', null, 'Events')), parts.events);
  parts.left = el('div', { class: 'column' }, parts.ring);
  parts.right = el('div', { class: 'column' }, el('div', { class: 'card' }, el('div', { class: 'head' }, parts.heading, parts.filter, parts.actions), parts.nodes));
  section.replaceChildren(parts.problems, parts.figures, parts.jobs, el('div', { class: 'both' }, parts.left, parts.right));
}

export function update(section, state) {
  newest = state;
  if (!state.report) {
    show(parts.problems, el('p', { class: 'soft' }, state.lost ? 'The cluster has not been reached yet.' : 'Loading the cluster state …'));
    for (const node of [...section.children].slice(1)) node.hidden = true;
    return;
  }
  for (const node of section.children) node.hidden = false;
  problems(state);
  figures(state);
  showJobs(state);
  const sum = total(state);
  ring.update(state, short(Math.round(sum.ops)), 'commands per second');
  parts.by.hidden = state.alone;
  parts.actions.firstChild.hidden = state.report.shards.length < 2;
  shards(state);
  events(state);
  if (!state.alone && !state.lost) slotCounts.tick();
}

async function countSlots(signal) {
  try {
    ring.count(await api('slots', { by }, signal), measures[by]);
  } catch { /* the state poll reports the problem */ }
}

function problems(state) {
  const report = state.report;
  if (state.problems.length) {
    // The banner already shows the outage.
    const listed = state.problems.filter((p) => p.text !== report.unserved?.summary);
    show(parts.problems, el('ul', { class: 'problems', 'aria-label': 'Problems' }, listed.toSorted((a, b) => b.bad - a.bad).map((p) => el('li', { class: p.bad && 'bad' },
      el('strong', null, inLocalTime(p.text)),
      (p.advice || p.command) && el('div', { class: 'remedy' }, p.advice && el('span', null, p.advice), p.command && [el('code', null, p.command), copier(p.command)])))));
    return;
  }
  const facts = state.alone ? [] : [`all ${count(report.slots_covered)} slots are served`];
  if (report.backup_lag_ms !== undefined) facts.push(`backed up as of ${seconds(report.backup_lag_ms / 1000)} ago`);
  show(parts.problems, el('p', { class: 'fine' }, el('span', { class: 'dot' }), el('strong', null, 'No problems.'),
    el('span', { class: 'soft' }, [...facts, ...report.notes].map((fact) => fact[0].toUpperCase() + fact.slice(1) + '.').join(' '))));
}

function total(state) {
  const sum = { ops: 0, memory: 0, disk: 0, clients: 0, evictions: 0, p99: null };
  for (const n of Object.values(state.nodes)) {
    for (const name of ['ops', 'memory', 'disk', 'clients', 'evictions']) sum[name] += n[name];
    if (n.p99 !== null) sum.p99 = Math.max(sum.p99 ?? 0, n.p99);
  }
  return sum;
}

// stored includes the log, because recent writes are only there.
const stored = (disk) => disk && disk.data_bytes + disk.log_bytes;

function figures(state) {
  const sum = total(state);
  const { disk } = state.report;
  const shown = [
    [short(state.report.keys), 'keys'], [short(Math.round(sum.ops)) + '/s', 'commands'], [micros(sum.p99), 'p99 latency'],
    [bytes(sum.memory), 'memory'], disk ? [bytes(stored(disk)), 'data and log', `${bytes(disk.data_bytes)} of data and ${bytes(disk.log_bytes)} of log on all nodes; ${bytes(disk.reserved_bytes)} more are reserved`] : [bytes(sum.disk), 'disk'],
    [short(sum.clients), 'clients'],
  ];
  const limited = Object.values(state.nodes).filter((n) => n.maxDisk > 0);
  if (limited.length) {
    const fullest = Math.max(...limited.map((n) => n.maxDiskUsed / n.maxDisk));
    shown.push([Math.round(100 * fullest) + ' %', 'of maxdisk', 'on the fullest node'], [short(Math.round(sum.evictions)) + '/s', 'evictions']);
  }
  show(parts.figures, shown.map(([value, name, title]) => el('div', { title }, el('b', null, value), el('small', null, name))));
}

const lag = (node) => {
  if (node.full_sync) return node.full_sync.total_bytes ? `full sync ${Math.round((100 * node.full_sync.read_bytes) / node.full_sync.total_bytes)} %` : 'full sync';
  if (node.lag_bytes === undefined) return node.lag_seconds === undefined ? '–' : seconds(node.lag_seconds);
  return node.lag_bytes === 0 ? 'in sync' : bytes(node.lag_bytes) + ' behind';
};

const conditions = { fail: 'failed', 'fail?': 'suspected' };

const condition = (node) => {
  const health = healthOf(node);
  if (health !== 'ok') return el('span', { class: 'lost' }, conditions[health] ?? health);
  return node.role === 'replica' ? lag(node) : 'primary';
};

const nodeButton = (node) => el('span', { class: 'name' }, el('span', { class: 'dot ' + dotOf(node) }),
  el('button', { class: 'plain mono', onclick: () => openNode(newest, node.id) }, node.address || node.id.slice(0, 8)));

function shards(state) {
  const { report, nodes } = state;
  const few = report.shards.length <= fewShards;
  parts.heading.textContent = (state.alone ? '' : many(report.shards.length, 'shard', 'shards') + ', ') + many(report.nodes, 'node', 'nodes');
  parts.filter.hidden = few;
  parts.left.hidden = state.alone; // one shard has all slots
  parts.left.parentNode.className = state.alone ? '' : 'both';
  const column = report.nodes > maxNodesBesideEvents ? parts.left : parts.right;
  if (parts.eventsCard.parentNode !== column) column.append(parts.eventsCard);
  const fits = (shard) => !query || [shard.primary, ...shard.replicas].some((n) => `${n.address} ${n.id} ${healthOf(n)}`.toLowerCase().includes(query));
  const chosen = few ? report.shards : report.shards.filter(fits).sort((a, b) => unhealthy(b) - unhealthy(a)); // unhealthy shards first
  const others = report.nodes_without_slots;
  show(parts.nodes, el('div', { class: 'wide' }, el('table', { class: few ? 'nodes' : 'nodes many' },
    el('thead', null, el('tr', null, el('th', null, few ? 'Node' : 'Primary'), el('th', null, few ? 'State' : 'Replicas'),
      el('th', { class: 'n' }, el('span', { class: 'extra' }, 'Commands/s'), el('span', { class: 'narrow' }, 'Ops/s')), el('th', { class: 'n extra' }, 'p99 latency'), el('th', { class: 'n extra' }, few ? 'Memory' : 'Keys'), el('th', { class: 'n extra', title: 'Data and log, without reserved space' }, 'Stored'))),
    el('tbody', null,
      chosen.map((shard) => (few ? fullShard(state, shard) : shortShard(nodes, shard))),
      others.length > 0 && [el('tr', { class: 'shard' }, el('td', { colspan: 6 }, el('strong', null, 'Without slots'))), others.map((n) => nodeRow(nodes, n))]))));
}

function fullShard(state, shard) {
  const head = el('td', { colspan: 6 }, el('span', { class: 'tag', colour: colourOf(shard) }),
    el('strong', null, state.alone ? 'All keys' : 'Slots ' + slotsText(shard)), ' ',
    el('span', { class: 'soft small' }, shard.keys === undefined ? '' : many(shard.keys, 'key', 'keys')),
    (shard.migrations ?? []).map((m) => el('div', { class: 'soft small' }, `Slots ${m.slots} migrating to ${m.to}, ${bytes(m.remaining_bytes)} left`)));
  return [el('tr', { class: 'shard' }, head), [shard.primary, ...shard.replicas].map((n) => nodeRow(state.nodes, n))];
}

function nodeRow(nodes, node) {
  const f = nodes[node.address];
  return el('tr', null, el('td', null, nodeButton(node)),
    el('td', null, (node.role === 'replica' || healthOf(node) !== 'ok') && el('span', { class: 'soft role' }, node.role + ', '), condition(node),
      node.storage && el('div', { class: 'soft small scrub' }, activityOf(node) || lastScrubOf(node))),
    el('td', { class: 'n' }, f ? short(Math.round(f.ops)) : '–'), el('td', { class: 'n extra' }, micros(f?.p99)),
    el('td', { class: 'n extra' }, bytes(f?.memory)), el('td', { class: 'n extra' }, bytes(stored(node.disk) ?? f?.disk)));
}

function shortShard(nodes, shard) {
  const f = nodes[shard.primary.address];
  return el('tr', null,
    el('td', null, el('span', { class: 'tag', colour: colourOf(shard) }), nodeButton(shard.primary)),
    el('td', null, shard.replicas.map((n) => [el('button', { class: 'plain', onclick: () => openNode(newest, n.id), 'aria-label': n.address, title: `${n.address}: ${healthOf(n)}` },
      el('span', { class: 'dot ' + dotOf(n) })), ' ']), shard.replicas.length === 1 ? el('span', { class: 'soft' }, condition(shard.replicas[0])) : ''),
    el('td', { class: 'n' }, f ? short(Math.round(f.ops)) : '–'), el('td', { class: 'n extra' }, micros(f?.p99)),
    el('td', { class: 'n extra' }, short(shard.keys)), el('td', { class: 'n extra' }, bytes(stored(shard.primary.disk) ?? f?.disk)));
}

function events(state) {
  const kinds = { bad: 'bad', good: '', change: 'off' };
  show(parts.events, state.events.length
    ? el('ul', { class: 'events' }, state.events.map((e) => el('li', null, el('time', null, clock(e.at)), el('span', { class: 'dot ' + kinds[e.kind] }), el('span', null, inLocalTime(e.text)))))
    : el('p', { class: 'soft' }, 'No events since the console started. Failovers, repairs, slot migrations and membership changes appear here.'));
}
