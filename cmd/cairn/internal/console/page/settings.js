// The settings view: the configuration of all nodes, with the differences between them first.

import { api } from './api.js';
import { el, show } from './dom.js';
import { many } from './format.js';
import { Poller } from './requests.js';

const maxNodesListed = 6;

let parts;
let view;
const poller = new Poller(10_000, load);

export function open(section) {
  if (!parts) build(section);
  poller.now();
}

function build(section) {
  parts = { summary: el('div'), table: el('div', { class: 'card', hidden: true }) };
  parts.filter = el('input', { type: 'search', class: 'push', placeholder: 'Find a setting', 'aria-label': 'Find a setting', oninput: () => view && draw() });
  section.replaceChildren(el('div', { class: 'row' }, el('h1', null, 'Settings'), parts.filter), parts.summary, parts.table);
}

export const update = () => poller.tick();

async function load(signal) {
  try {
    view = await api('settings', {}, signal);
    draw();
  } catch (error) {
    if (signal.aborted) return;
    view = null;
    parts.table.hidden = true;
    show(parts.summary, el('div', { class: 'card' }, el('h2', null, 'The settings cannot be read'), el('p', { class: 'error' }, error.message)));
  }
}

function nodeList(nodes) {
  const more = nodes.length - maxNodesListed;
  return el('span', { class: 'soft small', title: more > 0 && nodes.join(' ') }, nodes.slice(0, maxNodesListed).join(', '), more > 0 && ` and ${more} more`);
}

function values(setting) {
  return [
    setting.values.map((v) => el('div', { class: 'variant' },
      v.value === '' ? el('span', { class: 'soft' }, 'not set') : el('code', null, v.value), v.nodes.length < view.nodes.length && nodeList(v.nodes))),
    setting.need_restart && el('div', { class: 'small pending' }, 'Changes at the next restart of ', nodeList(setting.need_restart)),
  ];
}

function draw() {
  const differing = view.settings.filter((s) => s.differs);
  const query = parts.filter.value.trim().toLowerCase();
  const rank = (s) => (s.differs ? 0 : s.need_restart ? 1 : 2);
  const shown = view.settings.filter((s) => s.name.includes(query)).sort((a, b) => rank(a) - rank(b));
  show(parts.summary, el('ul', { class: 'problems' },
    differing.length > 0
      ? el('li', null, el('strong', null, `${many(differing.length, 'setting differs', 'settings differ')} between the nodes.`),
        el('div', { class: 'remedy' }, el('span', null, 'To apply a value to all nodes:'), el('code', null, `cairn cluster config set ${view.nodes[0]} NAME VALUE`)))
      : view.nodes.length > 1 && el('li', { class: 'good' }, el('strong', null, `The settings of ${view.nodes.length} nodes agree,`), ' apart from those that identify a node.'),
    view.failed.map((f) => el('li', null, `${f.address} was not compared: ${f.error}`))));
  parts.summary.hidden = !parts.summary.textContent;
  parts.table.hidden = false;
  show(parts.table, shown.length === 0 ? el('p', { class: 'soft' }, 'No setting has this name.') : el('table', { class: 'settings' },
    el('thead', null, el('tr', null, el('th', null, 'Setting'), el('th', null, 'Value'))),
    el('tbody', null, shown.map((s) => el('tr', { class: s.differs && 'differs' },
      el('td', null, el('code', null, s.name), ' ', s.values.length > 1 && el('span', { class: 'type' }, s.differs ? 'differs' : 'per node')), el('td', null, values(s)))))));
}
