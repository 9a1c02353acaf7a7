// The dialogs that create and rename a key. Each resolves to the new row of the key browser, or to
// undefined if it is dismissed.

import { api } from './api.js';
import { el, plain, submit } from './dom.js';
import { elementFields, optionalTTL, subject } from './edit.js';
import { typeLabel } from './types.js';

const creatable = ['string', 'hash', 'list', 'set', 'zset', 'stream', 'ReJSON-RL', 'TSDB-TYPE'];
const rowNames = { hash: 'field', list: 'element', set: 'member', zset: 'member', stream: 'field' };
const otherSlot = 428; // the status with which the console asks for permission to copy
const nameHint = () => el('p', { class: 'soft small' }, 'An existing key is never overwritten. Put a binary name in double quotes, with escapes such as \\xff.');

export async function createKey(db) {
  const name = el('input', { ...plain, class: 'mono', name: 'key' });
  const type = el('select', { name: 'type', onchange: reset }, creatable.map((t) => el('option', { value: t }, typeLabel(t))));
  const ttl = optionalTTL();
  const list = el('div', { class: 'elements' });
  const more = el('button', { class: 'tiny', onclick: () => addRow().querySelector('input, textarea').focus() });
  const rows = new Set();
  function addRow() {
    const fields = elementFields(type.value, type.value in rowNames ? 1 : 6);
    const remove = () => { rows.delete(fields); row.remove(); more.focus(); };
    const row = el('div', { class: 'fields' }, fields.labels, type.value in rowNames && el('button', { 'aria-label': 'Remove this row', onclick: remove }, '×'));
    rows.add(fields);
    return list.appendChild(row);
  }
  function reset() {
    rows.clear();
    list.replaceChildren();
    more.hidden = !(type.value in rowNames);
    more.textContent = 'Add ' + (rowNames[type.value] ?? '');
    addRow();
  }
  reset();
  let created;
  await submit(`New key in database ${db}`, [
    el('div', { class: 'fields' }, el('label', null, 'Name', name), el('label', { class: 'fit' }, 'Type', type)), list, more, ttl.node, nameHint(),
  ], { text: 'Create' }, async () => {
    const filled = [...rows];
    while (type.value in rowNames && filled.at(-1)?.blank()) filled.pop();
    created = await api('create', { name: name.value, db, type: type.value, seconds: ttl.seconds(), rows: filled.map((row) => row.read()) });
  });
  return created;
}

export async function renameKey(ref, word) {
  const name = el('input', { ...plain, class: 'mono', value: word, autofocus: true });
  const move = el('input', { type: 'checkbox' });
  const offer = el('label', { class: 'check', hidden: true }, move, 'Copy the key to the other slot, then delete the original. Clients can briefly see both.');
  let renamed;
  const closed = submit('Rename key', [subject(ref, word), el('label', null, 'New name', name), nameHint(), offer], { text: 'Rename' }, async () => {
    try {
      renamed = await api('rename', { ...ref, to: name.value, move: move.checked });
    } catch (error) {
      if (error.status === otherSlot) offer.hidden = false;
      throw error;
    }
  });
  name.select();
  await closed;
  return renamed;
}
