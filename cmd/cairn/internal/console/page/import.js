// The import view. It uploads a file once, and requests a new preview whenever an option changes.
// The page never parses the file.

import { api, beacon, upload } from './api.js';
import { el, plain, show } from './dom.js';
import { bytes, count, many } from './format.js';
import { jobList, planImport } from './jobs.js';
import { latest } from './requests.js';
import { cell } from './value.js';

const typingPause = 300; // ms before a preview is requested
const noHeader = -1;
const encodings = ['utf-8', 'windows-1250', 'windows-1251', 'windows-1252', 'iso-8859-2', 'macintosh', 'shift_jis', 'gbk', 'big5', 'euc-kr', 'utf-16le', 'utf-16be'];

let parts;
let showJobs;
let file = null; // the upload's ID
let suggested = {}; // the values that the console has filled in, by field
const startUpload = latest();
const startPreview = latest();
const types = new Map(); // the user's conversions, by column

export function open(section) {
  if (parts) return refresh(0); // the counts depend on the existing keys
  const picker = el('input', { type: 'file', hidden: true, onchange: () => { choose(picker.files[0]); picker.value = ''; } });
  parts = {
    file: el('div', { role: 'status' }), jobs: el('div', { class: 'column', hidden: true }), columns: el('div', { class: 'card' }), preview: el('div', { class: 'card value preview' }),
    start: el('button', { class: 'main' }, 'Import …'), failure: el('p', { class: 'error', role: 'alert' }), remedies: el('p', { class: 'row' }),
  };
  parts.form = optionsForm();
  parts.mapping = el('div', { class: 'column', hidden: true }, parts.form, el('div', { class: 'browse' }, parts.columns, parts.preview));
  showJobs = jobList(parts.jobs, ['import'], () => refresh(0), ['import', 'delete', 'restore']);
  section.ondragover = (event) => event.preventDefault();
  section.ondrop = (event) => { event.preventDefault(); choose(event.dataTransfer.files[0]); };
  section.replaceChildren(el('h1', null, 'Import a file'),
    el('div', { class: 'card drop' }, picker,
      el('div', { class: 'row' }, el('button', { onclick: () => picker.click() }, 'Choose a file'),
        el('span', { class: 'soft' }, 'or drop one here: CSV, TSV, JSON, JSON Lines, Parquet or Excel (.xlsx), also with gzip, zstd or zip.')), parts.file),
    parts.jobs, parts.mapping);
  addEventListener('pagehide', () => { if (file) beacon('import/discard', { id: file }); });
}

export const update = (section, state) => showJobs(state);

// optionsForm labels each field with its flag of "cairn load", by which errors refer to it.
function optionsForm() {
  const field = (text, control, kind) => el('label', { class: kind }, el('span', null, text, ' ', el('code', null, '--' + control.name)), control);
  const input = (name, placeholder, list) => el('input', { ...plain, name, placeholder, list });
  const menu = (name, options) => el('select', { name }, Object.entries(options).map(([text, value]) => el('option', { value }, text)));
  const onsubmit = async (event) => {
    event.preventDefault();
    await planImport(request());
    scrollTo(0, 0);
  };
  const oninput = ({ target }) => {
    delete suggested[target.name];
    refresh(typingPause);
  };
  parts.format = el('details', null, el('summary', { class: 'small' }, 'File format'), el('datalist', { id: 'encodings' }, encodings.map((value) => el('option', { value }))), el('div', { class: 'find' },
    field('Separator', menu('separator', { detect: '', comma: ',', semicolon: ';', tab: '\t', 'vertical bar': '|', colon: ':', space: ' ' })),
    field('Quotes', menu('quote', { automatic: '', double: 'double', backslash: 'backslash', none: 'none', 'PostgreSQL text': 'postgres' })),
    field('Header line', input('header', 'a number, or none'), 'short'), field('Encoding', input('encoding', 'UTF-8', 'encodings'), 'short'),
    field('JSON array', input('records', 'such as data.items'), 'short'), field('Null', input('null', 'such as NULL'), 'short'),
    field('Sheet', input('sheet', 'a name or a number'), 'short'), field('Zip member', input('member', 'such as data.csv'), 'short'),
    field('Language', input('language', 'such as german'), 'short')));
  return el('form', { class: 'card find options', onsubmit, oninput },
    field('Key', input('key'), 'grow'), field('Type', menu('as', { automatic: '', hash: 'hash', JSON: 'json', string: 'string' })),
    field('TTL', input('ttl', 'none, or such as 7d'), 'short'), field('Search index', input('index', 'none'), 'short'),
    field('Numbered keys', menu('replace', { 'must be new': '', 'may exist': 'yes' })),
    field('Losses', menu('partial', { refuse: '', accept: 'yes' })), parts.start,
    el('p', { class: 'soft small' }, "Each record becomes one key. #{name} is the value of a column, and #{#} is the record's number."), parts.format, parts.failure, parts.remedies);
}

async function choose(chosen) {
  if (!chosen) return;
  const signal = startUpload();
  startPreview();
  file = null;
  const status = (...more) => show(parts.file, el('p', null, el('strong', null, chosen.name), ' ', el('span', { class: 'soft' }, bytes(chosen.size))), more);
  parts.mapping.hidden = true;
  status();
  try {
    ({ id: file } = await upload(chosen, signal, (value) => status(el('progress', { value, max: chosen.size, 'aria-label': 'Upload' }))));
  } catch (error) {
    if (!signal.aborted) status(el('p', { class: 'error' }, error.message));
    return;
  }
  status();
  parts.form.reset();
  types.clear();
  suggested = {};
  show(parts.remedies);
  parts.columns.hidden = true;
  parts.format.open = false;
  parts.failure.textContent = '';
  show(parts.preview, el('p', { class: 'soft' }, 'Reading the file …'));
  parts.mapping.hidden = false;
  await refresh(0);
}

function request() {
  const { separator, header, replace, partial, ...rest } = Object.fromEntries(new FormData(parts.form));
  if (!/^(none|[1-9]\d{0,8})?$/.test(header)) throw new Error('--header: expected a line number from 1, or none');
  return {
    ...rest, file, separator: separator ? separator.charCodeAt(0) : 0, header: header === 'none' ? noHeader : Number(header),
    replace: !!replace, partial: !!partial, types: [...types].filter(([, type]) => type).map((pair) => pair.join('=')),
  };
}

// refresh shows the preview for the current options. Until it has, the import cannot start.
async function refresh(delay) {
  if (!file) return;
  const signal = startPreview();
  parts.start.disabled = true;
  parts.preview.ariaBusy = 'true';
  await new Promise((resolve) => { setTimeout(resolve, delay); });
  let preview;
  try {
    preview = await api('import/preview', { ...request(), ...Object.fromEntries(Object.keys(suggested).map((name) => [name, ''])) }, signal);
  } catch (error) {
    preview = { error: error.message };
  }
  if (signal.aborted) return;
  const { advice, error } = preview;
  const { key, records } = parts.form.elements;
  if (advice) {
    suggest(key, advice.key);
    suggest(records, advice.records ?? '');
  }
  if (!advice || records.value || [...parts.format.querySelectorAll('[name]')].some(({ name }) => error?.includes('--' + name))) parts.format.open = true;
  show(parts.remedies, remedies(preview));
  parts.start.disabled = !!error || !key.value || preview.keys === 0;
  parts.preview.ariaBusy = 'false';
  parts.failure.textContent = error ?? '';
  parts.columns.hidden = !advice;
  if (advice) drawColumns(advice.columns ?? [], preview.types);
  show(parts.preview, el('div', { class: 'head' }, el('h2', null, 'Preview'), !error && !preview.choices && el('span', { class: 'soft small' }, totals(preview))),
    preview.choices && el('p', { class: 'soft' }, 'Choose a key above to see the first keys.'),
    error && el('p', { class: 'soft' }, 'Correct the error above to see the first keys.'),
    preview.notes?.length > 0 && el('ul', { class: 'problems small' }, preview.notes.map((note) => el('li', null, note))),
    !error && [preview.index && el('div', { class: 'text' }, preview.index), preview.first?.map(previewKey)]);
}

// suggest fills in a field unless the user has. A suggestion follows the other options.
function suggest(field, value) {
  if (field.name in suggested || (!field.value && document.activeElement !== field)) field.value = suggested[field.name] = value;
}

// remedies returns the buttons that resolve a preview's refusal or open question.
function remedies({ option, choices }) {
  const setting = (text, name, value) => el('button', {
    type: 'button',
    onclick: () => {
      const field = parts.form.elements[name];
      field.value = value;
      field.focus();
      field.dispatchEvent(new Event('input', { bubbles: true }));
    },
  }, text);
  if (option === '--partial') return setting('Accept the loss', 'partial', 'yes');
  return choices && [el('span', null, `Keys such as ${choices.update} may already exist.`), setting('Update those records', 'key', choices.update), setting('Use a separate prefix', 'key', choices.separate)];
}

function totals({ keys, skipped, partial, counts }) {
  return many(keys, 'key', 'keys') + (counts ? ` (${count(counts.new)} new, ${count(counts.replaced)} replaced)` : '')
    + (skipped ? `, ${many(skipped, 'record', 'records')} left out` : '') + (partial ? ' in the first part of the file' : '')
    + (parts.form.elements.ttl.value && `, expiring in ${parts.form.elements.ttl.value}`);
}

function drawColumns(found, choices) {
  // A conversion stays listed if another format has no such column, so that it can be reset.
  const columns = [...found, ...[...types.keys()].filter((name) => types.get(name) && !found.some((c) => c.name === name)).map((name) => ({ name, type: 'missing' }))];
  const convert = (name) => (event) => { types.set(name, event.currentTarget.value); refresh(0); };
  show(parts.columns, el('div', { class: 'head' }, el('h2', null, 'Columns')), el('table', { class: 'columns' },
    el('thead', null, el('tr', null, el('th', null, 'Name, example'), el('th', null, 'Type ', el('code', null, '--type')))),
    el('tbody', null, columns.map(({ name, type, example }) => el('tr', null,
      el('td', null, el('code', null, name), el('div', { class: 'soft small' }, example)),
      el('td', null, el('select', { 'aria-label': 'Type of ' + name, onchange: convert(name) },
        el('option', { value: '' }, `auto: ${type}`), choices.map((choice) => el('option', null, choice)))))))));
  parts.columns.querySelectorAll('select').forEach((menu, i) => { menu.value = types.get(columns[i].name) ?? ''; });
}

function previewKey({ word, cells }) {
  return el('div', null, el('p', { class: 'subject' }, word), el('div', { class: 'text' }, cells.length === 1 ? cell(cells[0])
    : cells.map((c, i) => (i % 2 ? [c.text, c.cut && ' …', '\n'] : el('span', { class: 'json-name' }, c.text + ': ')))));
}
