// The panel that shows one key's value, with the actions that change it.

import { api } from './api.js';
import { suggest } from './commands.js';
import { renameKey } from './create.js';
import { DocumentTree } from './document.js';
import { el, show } from './dom.js';
import { addElement, deleteKey, editElement, editTTL, removeElement } from './edit.js';
import { bytes, many } from './format.js';
import { isJSON, pieces } from './json.js';
import { latest } from './requests.js';
import { SeriesChart } from './series.js';
import { countdown, localISO, withDeadline } from './time.js';
import { typeLabel } from './types.js';

const maxFormatted = 256 << 10; // bytes of JSON; larger values are shown page by page
const widgets = { 'ReJSON-RL': DocumentTree, 'TSDB-TYPE': SeriesChart }; // by type
let current = null; // the key in the panel
let raw = false;
const startLoad = latest();

export const formatted = (text) => pieces(text).map(([piece, kind]) => (kind ? el('span', { class: 'json-' + kind }, piece) : piece));

export function cell(c) {
  if (!raw && !c.cut && !c.binary && isJSON(c.text)) return formatted(c.text);
  return [c.text, c.cut && el('span', { class: 'soft' }, ` … of ${bytes(c.size)}`)];
}

// content renders the pages of a value. actions returns the buttons for a row.
function content(pages, actions) {
  const { columns } = pages[0];
  const rows = pages.flatMap((p) => p.rows);
  if (rows.length === 0 && columns.length === 0) return null;
  if (columns.length === 0) {
    const complete = rows.length === 1 && !pages[0].next;
    return el('div', { class: 'text', tabindex: 0 }, complete ? cell(rows[0][0]) : rows.map((r) => r[0].text).join(''));
  }
  const names = pages.flatMap((p) => p.names ?? []);
  const anchors = pages.flatMap((p) => p.anchors ?? []);
  return el('div', { class: 'rows' }, el('table', null, el('thead', null, el('tr', null, columns.map((c) => el('th', null, c)), el('th'))),
    el('tbody', null, rows.map((r, i) => el('tr', null, r.map((c) => el('td', null, cell(c))), el('td', { class: 'actions' }, names[i] !== null && actions({ name: names[i], anchor: anchors[i] }, r)))))));
}

function properties(facts) {
  return el('div', { class: 'rows properties' }, el('table', null, el('tbody', null,
    facts.map((f) => el('tr', null, el('th', { scope: 'row' }, f.name), el('td', null, cell(f.value)))))));
}

export function closeValue(panel) {
  current = null;
  startLoad();
  panel.replaceChildren(el('p', { class: 'soft' }, 'Choose a key to see its value.'));
}

// openValue shows a key in the panel. It calls changed with the key's first page whenever it has
// loaded one, and with null if the key has been deleted.
export async function openValue(panel, key, db, changed) {
  const view = current = { panel, key, db, changed, pages: [], head: el('div'), slot: el('div'), body: el('div') };
  panel.replaceChildren(el('p', { class: 'soft' }, `Loading ${key.word} …`)); // the buttons were another key's
  await load(view, '');
}

export const reloadValue = () => current && load(current, '');

async function load(view, from) {
  if (view !== current) return;
  const { key, db, panel } = view;
  const signal = startLoad();
  try {
    const page = withDeadline(await api('value', { key: key.key, db, from }, signal));
    if (page.type === 'TSDB-TYPE') addLocalTimes(page);
    if (!from) await completeJSON(page, { key: key.key, db, type: page.type });
    if (!from) await loadWidget(view, page.type);
    if (signal.aborted) return;
    view.pages = from ? [...view.pages, page] : [page];
    if (!from) view.changed(page);
    draw(view);
  } catch (error) {
    if (signal.aborted) return;
    if (error.status === 404) view.changed(null);
    panel.replaceChildren(el('h2', null, key.word), el('p', { class: 'error' }, error.message));
  }
}

function addLocalTimes({ columns, rows }) {
  columns.splice(1, 0, 'local time');
  for (const row of rows) row.splice(1, 0, { text: localISO(Number(row[0].text)).replace('T', ' ') });
}

// loadWidget loads the tree or the chart. It keeps its state, such as the range, across reloads.
async function loadWidget(view, type) {
  if (view.widget?.constructor !== widgets[type]) {
    view.widget = widgets[type] && new widgets[type](view.key, view.db, () => load(view, ''));
    view.slot.replaceChildren(view.widget?.node ?? '');
  }
  await view.widget?.load();
}

// completeJSON replaces the first page of a JSON string with the complete value, since a part of it
// cannot be formatted.
async function completeJSON(page, ref) {
  if (page.type !== 'string' || !page.next || page.length > maxFormatted || !/^\s*[{[]/.test(page.rows[0][0].text)) return;
  const { text } = await api('element', ref);
  if (isJSON(text)) Object.assign(page, { rows: [[{ text }]], next: '' });
}

function draw(view) {
  const { key, db, pages, panel } = view;
  const first = pages[0];
  const { type, word } = first;
  const next = pages.at(-1).next;
  const ref = { key: key.key, db, type };
  const action = (text, change, kind = 'tiny') => el('button', { class: kind, onclick: async () => { if (await change()) await load(view, ''); } }, text);
  const rowActions = (element, row) => {
    if (!['hash', 'list', 'set', 'zset', 'stream', 'trietype0'].includes(type)) return null;
    const label = type === 'list' ? 'index ' + atob(element.name) : row[0].text;
    const change = (dialog) => () => dialog({ ...ref, ...element }, word, label);
    return [['hash', 'list', 'zset'].includes(type) && action('Edit', change(editElement), 'plain'), action('Remove', change(removeElement), 'plain')];
  };
  const rename = async () => {
    const renamed = await renameKey(ref, word);
    return renamed && Object.assign(key, renamed);
  };
  const remove = async () => {
    if (!await deleteKey(ref, word)) return;
    if (view === current) closeValue(panel);
    view.changed(null);
  };
  const unit = type === 'TSDB-TYPE' ? 'sample' : 'element';
  const documentText = type === 'ReJSON-RL' && first.rows.length > 0;
  const asTree = type === 'ReJSON-RL' && !(documentText && view.asText);
  const hasJSON = !asTree && pages.some((p) => p.rows.some((row) => row.some((c) => isJSON(c.text))));
  if (!view.head.isConnected) panel.replaceChildren(view.head, view.slot, view.body);
  view.slot.hidden = documentText && !asTree;
  show(view.head,
    el('h2', null, word),
    el('div', { class: 'facts soft small' }, el('span', null, 'database ' + db), el('span', { title: type }, typeLabel(type)),
      first.length >= 0 && el('span', null, type === 'string' ? bytes(first.length) : many(first.length, unit, unit + 's')),
      first.size >= 0 && el('span', null, bytes(first.size) + ' stored'), el('span', null, first.deadline === null ? 'never expires' : ['expires in ', countdown(first.deadline)]),
      first.command && el('button', { class: 'plain', onclick: () => suggest(first.command, db) }, 'Use in a command')),
    el('div', { class: 'tools' },
      type === 'string' && action('Edit', () => editElement(ref, word)),
      ['hash', 'list', 'set', 'zset', 'stream', 'TSDB-TYPE'].includes(type) && action('Add', () => addElement(ref, word)),
      action('Rename', rename), action('TTL', () => editTTL(ref)), action('Reload', () => true),
      documentText && el('button', { class: 'tiny', onclick: () => { view.asText = asTree; draw(view); } }, asTree ? 'Show text' : 'Show tree'),
      hasJSON && el('button', { class: 'tiny', onclick: () => { raw = !raw; draw(view); } }, raw ? 'Format JSON' : 'Show raw'),
      el('button', { class: 'tiny danger push', onclick: remove }, 'Delete')));
  show(view.body,
    first.facts && properties(first.facts),
    !asTree && content(pages, rowActions),
    next && el('p', { class: 'more' }, el('button', { onclick: () => load(view, next) }, 'Show more')));
}
