// The key browser. It scans incrementally, and stops once it has found a page of keys.

import { api, docs } from './api.js';
import { createKey } from './create.js';
import { databaseField, el, plain, show } from './dom.js';
import { bytes, count, many } from './format.js';
import { jobList, planDelete, planExport } from './jobs.js';
import { latest } from './requests.js';
import { countdown, withDeadline } from './time.js';
import { Tree } from './tree.js';
import { typeLabel, types } from './types.js';
import { closeValue, openValue, reloadValue } from './value.js';

const pageSize = 60; // keys per page

let parts;
let search; // the query whose results are listed, and those results
let chosen = null; // the key in the value panel, which is always in the database of the search
let total = null;
let tree;
let showJobs;
const startScan = latest();

export function open(section) {
  if (parts) return refresh(); // other views change keys too
  parts = { tree: el('div', { class: 'card' }), jobs: el('div', { class: 'column', hidden: true }), found: el('div', { class: 'card' }), value: el('div', { class: 'card value', tabindex: -1, role: 'region', 'aria-label': 'Value' }) };
  parts.form = el('form', { class: 'card find' },
    el('label', { class: 'grow' }, 'Key name', el('input', { name: 'pattern', class: 'mono', placeholder: 'A prefix such as user:, or a pattern such as *cart*', ...plain })),
    el('label', null, 'Type', el('select', { name: 'type' }, el('option', { value: '' }, 'any'), [...types.keys()].map((t) => el('option', { value: t }, typeLabel(t))))),
    databaseField((db) => { if (db !== search.db) begin(); }),
    el('button', { class: 'main' }, 'Search'), parts.largest = el('button', { type: 'button', hidden: true, onclick: largest }, 'Largest keys'),
    el('button', { type: 'button', onclick: create }, 'New key'));
  parts.form.onsubmit = (event) => { event.preventDefault(); begin(); };
  parts.value.onkeydown = (event) => { if (event.key === 'Escape') parts.found.querySelector('[aria-selected=true] button')?.focus(); };
  tree = new Tree(parts.tree, (pattern) => {
    parts.form.elements.type.value = '';
    searchFor(pattern);
  });
  showJobs = jobList(parts.jobs, ['delete', 'export'], refresh, ['delete', 'import', 'restore']);
  section.replaceChildren(parts.tree, parts.form, parts.jobs, el('div', { class: 'browse' }, parts.found, parts.value));
  docs().then((all) => { parts.largest.hidden = !all.some((d) => d.name === 'MEMORY BIGKEYS'); }).catch(() => {}); // the command line view reports the error
  begin();
}

export function update(section, state) {
  showJobs(state);
  total = state.report?.keys ?? null;
}

// list replaces the list with the results of a query, of which it loads at least goal.
function list(query, goal = pageSize) {
  const switched = query.db !== search?.db;
  search = { query, db: query.db, keys: [], scanned: 0, denied: 0, next: null };
  if (switched) {
    chosen = null;
    closeValue(parts.value);
    tree.load(query.db);
  }
  more(goal);
}

function database() {
  const { db } = parts.form.elements;
  if (!db.validity.valid) db.value = search.db;
  return db.valueAsNumber;
}

function begin() {
  const { pattern, type } = parts.form.elements;
  list({ pattern: pattern.value, type: type.value, db: database() });
}

function searchFor(pattern) {
  parts.form.elements.pattern.value = pattern;
  begin();
}

const largest = () => list({ largest: true, db: database() });

// refresh reads everything that the view shows again.
function refresh() {
  tree.load(search.db);
  list(search.query, Math.max(pageSize, search.keys.length));
  reloadValue();
}

// create lists a new key first, even if it does not match the search, and opens it.
async function create() {
  const db = database();
  const created = await createKey(db);
  if (!created || db !== search.db) return;
  const key = withDeadline(created);
  search.keys = [key, ...search.keys.filter((other) => other.key !== key.key)];
  tree.load(db);
  await choose(key);
}

// more continues the search until it has listed goal keys.
async function more(goal) {
  const signal = startScan();
  Object.assign(search, { busy: true, stopped: false, failure: '' });
  draw();
  try {
    do {
      const part = await api(search.query.largest ? 'largest' : 'keys', { ...search.query, from: search.next }, signal);
      if (signal.aborted) return;
      const listed = new Set(search.keys.map((k) => k.key));
      search.keys.push(...part.keys.filter((k) => !listed.has(k.key)).map(withDeadline));
      Object.assign(search, { scanned: search.scanned + part.looked, denied: search.denied + part.denied, next: part.next, anywhere: part.anywhere });
      draw();
    } while (!search.stopped && search.next && search.keys.length < goal);
  } catch (error) {
    if (signal.aborted) return;
    search.failure = error.message;
  }
  search.busy = false;
  draw();
}

function draw() {
  const { keys, scanned, denied, next, busy, failure, anywhere, query: { pattern, type, db } } = search;
  // Bulk actions select keys by pattern alone, so they are offered only if the list has no other
  // filter.
  const bulk = pattern !== undefined && !type && keys.length > 0;
  // A node skips the keys that lack the pattern's prefix, which only the cursor shows.
  const passed = Math.max(scanned, pattern ? Math.round(total * next / 2 ** 31) : 0);
  const seen = next && total ? ` Scanned about ${count(Math.min(passed, total))} of ${count(total)}.` : '';
  show(parts.found,
    el('div', { class: 'head' }, el('h2', null, heading()), el('span', { class: 'soft small' }, seen),
      el('span', { class: 'push' }, busy ? el('button', { class: 'tiny', onclick: () => { search.stopped = true; } }, 'Stop') : next && el('button', { class: 'tiny', onclick: () => more(keys.length + pageSize) }, 'Scan more'))),
    el('div', { class: 'tools', hidden: !bulk && !anywhere },
      anywhere && el('button', { class: 'tiny', title: anywhere, onclick: () => searchFor(anywhere) }, 'Match anywhere in the name'),
      bulk && el('button', { class: 'tiny', onclick: () => planExport(pattern, db) }, pattern ? 'Export matches …' : 'Export all …'),
      bulk && pattern !== '' && el('button', { class: 'tiny danger', onclick: () => planDelete(pattern, db) }, 'Delete matches …')),
    el('div', null, // the table keeps its position, and so its focus
      failure && el('p', { class: 'error', role: 'alert' }, failure),
      denied > 0 && el('p', { class: 'soft' }, `You may not read ${many(denied, 'further key', 'further keys')}.`),
      keys.length === 0 && !busy && !failure && el('p', { class: 'soft' }, next ? 'None yet.' : 'No matching keys.')),
    keys.length > 0 && el('div', { class: 'found' }, el('table', null,
      el('thead', null, el('tr', null, el('th', null, 'Key'), el('th', null, 'Type'), el('th', { class: 'n extra' }, 'Expires'), el('th', { class: 'n' }, el('button', { class: 'plain', onclick: sort, title: 'Sort by size, largest first' }, 'Size')))),
      el('tbody', null, keys.map((k) => el('tr', { 'aria-selected': String(chosen?.key === k.key) },
        el('td', { class: 'key' }, el('button', { class: 'plain', title: k.word, onclick: () => choose(k) }, k.word)),
        el('td', null, el('span', { class: 'type' }, typeLabel(k.type) || '?')), el('td', { class: 'n extra' }, k.deadline === null ? el('span', { class: 'soft' }, 'never') : countdown(k.deadline)), el('td', { class: 'n' }, bytes(k.size))))))));
}

function heading() {
  const { keys, next, busy, failure } = search;
  if (keys.length === 0 && (busy || failure)) return busy ? 'Scanning …' : 'The search failed';
  return many(keys.length, 'key', 'keys') + (next ? ' so far' : '');
}

function sort() {
  search.keys.sort((a, b) => b.size - a.size);
  draw();
}

// choose opens a key. Its row may be replaced meanwhile, by a refresh or by a rename.
async function choose(row) {
  const { db } = search;
  const key = chosen = { ...row };
  let listedAs = key.key;
  draw();
  parts.value.focus({ preventScroll: true });
  await openValue(parts.value, key, db, (page) => {
    if (db !== search.db) return;
    if (page) Object.assign(key, { type: page.type, deadline: page.deadline, size: page.size });
    search.keys = search.keys.flatMap((k) => (k.key !== listedAs ? k : page ? { ...key } : []));
    listedAs = key.key;
    draw();
  });
  if (key === chosen && parts.value.getBoundingClientRect().top > innerHeight - 120) parts.value.scrollIntoView();
}
