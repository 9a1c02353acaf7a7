// The node view: metrics, slow log, clients, hot keys and actions.

import { api } from './api.js';
import { ask, el, show } from './dom.js';
import { bytes, count, micros, seconds, short } from './format.js';
import { planDrain, planFailover } from './jobs.js';
import { nodesOf } from './shards.js';
import { activityOf, healthOf, lastScrubOf, repairRows } from './storage.js';
import { clock } from './time.js';

const fact = (name, value) => el('div', null, el('dt', null, name), el('dd', null, value));

// openNode shows a node in a dialog, from which it can be promoted or drained.
export async function openNode(state, id) {
  const node = nodesOf(state.report).find((n) => n.id === id);
  const f = state.nodes[node.address];
  const body = el('div', { class: 'body' });
  const details = el('div', { class: 'details' }, el('p', { class: 'soft' }, 'Loading …'));
  body.append(el('dl', { class: 'facts-list' },
    fact('Role', node.role), fact('State', healthOf(node)), node.id !== node.address && fact('ID', el('code', null, node.id.slice(0, 12))),
    f && [
      fact('Version', f.version || '–'), fact('Uptime', seconds(f.up)), fact('Commands', short(Math.round(f.ops)) + '/s'), fact('CPU', (100 * f.cpu).toFixed(0) + ' %'),
      fact('Memory', bytes(f.memory)), fact('Clients', count(f.clients)), fact('Free disk space', bytes(f.diskFree)),
      node.disk && [fact('Data', bytes(node.disk.data_bytes)), fact('Log', bytes(node.disk.log_bytes)), fact('Reserved', bytes(node.disk.reserved_bytes))],
      f.maxDisk > 0 && [fact('maxdisk', `${bytes(f.maxDiskUsed)} of ${bytes(f.maxDisk)}`), fact('Evictions', short(Math.round(f.evictions)) + '/s')],
    ],
    node.storage && [fact('Storage', [node.storage.health, activityOf(node)].filter(Boolean).join(', ')), fact('Last scrub', lastScrubOf(node))],
    node.down_seconds !== undefined && fact('Down for', seconds(node.down_seconds)),
    node.lease_ms !== undefined && fact('Lease', (node.lease_ms / 1000).toFixed(1) + ' s')), details);
  const repairs = repairRows(node);
  if (repairs.length) details.before(part('Repairs and handovers', '', table(['Time', 'Action', 'Peer', 'Cause', 'Result'], repairs)));
  if (node.error) show(details, el('p', { class: 'error' }, node.error));
  else showDetails(details, node.address);
  const buttons = [{ text: 'Close', main: true }];
  const owner = state.report.shards.some((s) => s.primary.id === id);
  if (!state.alone && node.role === 'replica' && !node.error) buttons.unshift({ text: 'Promote to primary …', value: planFailover });
  if (!state.alone && owner && state.report.shards.length > 1) buttons.unshift({ text: 'Drain slots …', value: planDrain });
  const next = await ask(node.address || id, body, buttons);
  next?.(node.address);
}

async function showDetails(into, address) {
  try {
    show(into, nodeDetails(await api('node', { node: address }), address));
  } catch (error) {
    show(into, el('p', { class: 'error' }, error.message));
  }
}

// costs maps each hot key metric to its label and formatter.
const costs = { 'cpu-time-us': ['Time', micros], 'net-bytes': ['Network', bytes] };
const measureFor = 10;

async function measure(button, address) {
  button.disabled = true;
  button.textContent = 'Measuring …';
  try {
    const [answer] = await api('command', { line: `HOTKEYS START METRICS 2 CPU NET DURATION ${measureFor}`, node: address, confirmed: true });
    if (!answer.text.startsWith('OK')) throw new Error(answer.text);
    await new Promise((done) => { setTimeout(done, measureFor * 1000 + 500); });
    if (button.isConnected) await showDetails(button.closest('.details'), address);
  } catch (error) {
    button.textContent = error.message;
  }
}

const table = (heads, rows) => el('div', { class: 'wide' }, el('table', null,
  el('thead', null, el('tr', null, heads.map((h) => el('th', { class: h.startsWith('#') && 'n' }, h.replace('#', ''))))),
  el('tbody', null, rows.map((cells) => el('tr', null, cells.map((c, i) => el('td', { class: heads[i].startsWith('#') && 'n' }, c)))))));

const part = (title, more, content) => el('section', null, el('h2', null, title, ' ', el('span', { class: 'soft small' }, more)), content);

// nodeDetails renders a node's slow log, clients and hot keys.
export function nodeDetails(d, address) {
  return [
    d.faults.map((failure) => el('p', { class: 'soft small' }, 'Not shown: ' + failure)),
    d.hot && part('Hot keys', '', [
      Object.entries(d.hot).map(([measure, keys]) => table(['Key', '#' + (costs[measure]?.[0] ?? measure)], keys.map((k) => [el('code', { class: 'long' }, k.word), (costs[measure]?.[1] ?? count)(k.count)]))),
      el('p', null, el('button', { class: 'tiny', onclick: (event) => measure(event.currentTarget, address) }, `Measure for ${measureFor} seconds`))]),
    part('Slow commands', d.slow.length ? '' : 'none', d.slow.length > 0 && table(['Time', '#Duration', 'Command', 'Client'],
      d.slow.map((s) => [clock(s.at), micros(s.took), el('code', { class: 'long' }, s.text), el('span', { class: 'soft small' }, s.client)]))),
    part('Clients', count(d.count) + (d.count > d.clients.length ? `, showing the first ${d.clients.length}` : ''), table(['Address', 'User', 'Name', 'Last command', '#Idle', '#Connected'],
      d.clients.map((c) => [el('code', null, c.addr), c.user, el('span', { class: 'long' }, c.name || c['lib-name'] || '–'), c.cmd, seconds(Number(c.idle)), seconds(Number(c.age))]))),
  ];
}
