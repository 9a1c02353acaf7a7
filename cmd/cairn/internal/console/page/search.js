// The search view: the indexes of a database, and the results of a query on one of them.

import { api } from './api.js';
import { databaseField, el, plain, show } from './dom.js';
import { count, many, micros } from './format.js';
import { latest, Poller } from './requests.js';
import { cell } from './value.js';

let parts;
let db = 0;
let shown = null; // the query whose results are shown
const startQuery = latest();
const indexList = new Poller(5000, list);

export function open(section) {
  if (!parts) build(section);
  indexList.now();
  if (shown) run(shown);
}

function build(section) {
  parts = { indexes: el('div', { class: 'card' }), results: el('div', { class: 'card', hidden: true }) };
  parts.form = el('form', { class: 'card find' },
    el('label', null, 'Index', el('select', { name: 'index' })),
    el('label', { class: 'grow' }, 'Query', el('input', { name: 'query', class: 'mono', placeholder: 'words @tag:{a|b} @number:[1 10], or * for all', ...plain })),
    databaseField(switchTo),
    el('button', { class: 'main' }, 'Run query'));
  parts.form.onsubmit = (event) => {
    event.preventDefault();
    const { index, query } = parts.form.elements;
    run({ index: index.value, query: query.value.trim() || '*', db, offset: 0 });
  };
  section.replaceChildren(el('h1', null, 'Search'), parts.indexes, parts.form, parts.results);
}

export const update = () => indexList.tick();

function switchTo(number) {
  if (number === db) return;
  [db, shown] = [number, null];
  startQuery();
  parts.results.hidden = parts.form.querySelector('button').disabled = true;
  show(parts.form.elements.index);
  show(parts.indexes, el('p', { class: 'soft' }, 'Loading …'));
  indexList.now();
}

async function list(signal) {
  try {
    const { indexes, total } = await api('indexes', { db }, signal);
    const menu = parts.form.elements.index;
    const chosen = menu.value;
    show(menu, indexes.map((x) => el('option', { value: x.name }, x.label)));
    if (indexes.some((x) => x.name === chosen)) menu.value = chosen;
    parts.form.querySelector('button').disabled = total === 0;
    show(parts.indexes, total === 0 ? el('p', { class: 'soft' }, 'This database has no index. Create one with FT.CREATE.') : indexTable(indexes),
      total > indexes.length && el('p', { class: 'soft' }, `The first ${indexes.length} of ${count(total)} indexes are shown.`));
  } catch (error) {
    if (!signal.aborted) show(parts.indexes, el('h2', null, 'The indexes cannot be listed'), el('p', { class: 'error' }, error.message));
  }
}

function indexTable(indexes) {
  return el('table', { class: 'indexes stacked' },
    el('thead', null, el('tr', null, ['Index', 'Keys', 'Fields'].map((h) => el('th', null, h)), ['Documents', 'Failures'].map((h) => el('th', { class: 'n' }, h)))),
    el('tbody', null, indexes.map((x) => el('tr', null,
      el('td', null, el('code', null, x.label), ' ', x.indexing && el('span', { class: 'type' }, 'indexing')),
      x.error ? el('td', { colspan: 4, class: 'error' }, x.error) : [
        el('td', null, el('span', { class: 'type' }, x.on), ' ', el('code', null, x.prefixes.join(' '))),
        el('td', null, x.fields.join(', ')),
        el('td', { class: 'n', 'data-label': 'Documents' }, count(x.documents)),
        el('td', { class: 'n', 'data-label': 'Failures' }, count(x.failures)),
      ]))));
}

async function run(request) {
  const signal = startQuery();
  shown = request;
  const content = await api('search', request, signal).then(
    (page) => results(request, page),
    (error) => el('p', { class: 'error', role: 'alert' }, error.message));
  if (signal.aborted) return;
  parts.results.hidden = false;
  show(parts.results, content);
}

function results(request, page) {
  return [
    el('div', { class: 'row' },
      el('h2', null, many(page.total, 'match', 'matches')), el('span', { class: 'soft' }, micros(page.took)),
      request.offset > 0 && el('button', { class: 'tiny', onclick: () => run({ ...request, offset: 0 }) }, 'First page'),
      page.next && el('button', { class: 'tiny', onclick: () => run({ ...request, offset: page.next }) }, 'Next page')),
    page.hits.length > 0 && el('table', { class: 'hits stacked' },
      el('thead', null, el('tr', null, el('th', null, 'Key'), el('th', { class: 'n' }, 'Score'), el('th', null, 'Content'))),
      el('tbody', null, page.hits.map((hit) => el('tr', null,
        el('td', null, el('code', null, hit.key)),
        el('td', { class: 'n', 'data-label': 'Score' }, Number(hit.score).toPrecision(3)),
        el('td', null, hit.fields.map(([name, value]) => el('div', null, el('span', { class: 'soft' }, name.text), ' ', cell(value)))))))),
  ];
}
