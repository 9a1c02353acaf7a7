// Dialogs that change one key. Each resolves to true if the value must be reloaded. A ref is a key
// with its database and type and, for a collection, the name of an element.

import { api } from './api.js';
import { el, plain, submit, waitFor } from './dom.js';
import { compact, indented, isJSON } from './json.js';
import { countdown, withDeadline } from './time.js';

const elementNames = { hash: 'field', list: 'element', set: 'member', zset: 'member', stream: 'entry', 'TSDB-TYPE': 'sample', trietype0: 'suggestion' };
export const subject = ({ db }, ...words) => el('p', { class: 'subject' }, [`database ${db}`, ...words].filter(Boolean).join(' › '));
const base64 = (text) => btoa([...new TextEncoder().encode(text)].map((byte) => String.fromCharCode(byte)).join(''));

export const load = (name, ref) => waitFor('Loading the current value …', 'Failed to load the value', api(name, ref));

export async function editElement(ref, word, label) {
  const old = await load('element', ref);
  if (!old) return true;
  const json = !old.escaped && isJSON(old.text);
  const wasCompact = json && compact(old.text) === old.text;
  const input = ref.type === 'zset' ? el('input', plain) : el('textarea', { ...plain, rows: 14 });
  input.value = wasCompact ? indented(old.text) : old.text;
  const asJSON = el('input', { type: 'checkbox', checked: json });
  return submit(ref.type === 'zset' ? 'Edit score' : 'Edit value', [
    subject(ref, word, label), el('label', null, ref.type === 'zset' ? 'Score' : 'Value', input),
    json && el('label', { class: 'check' }, asJSON, wasCompact ? 'Validate as JSON, and save it without indentation, as it was stored' : 'Validate as JSON'),
    el('p', { class: 'soft small' }, old.escaped && 'The value is not plain text, so it is quoted, with escapes such as \\xff. ', 'The TTL is kept.'),
  ], { text: 'Save' }, () => {
    if (asJSON.checked) JSON.parse(input.value); // its error names the position
    const text = asJSON.checked && wasCompact ? compact(input.value) : input.value;
    return api('edit', { ...ref, op: 'set', version: old.version, escaped: old.escaped, text });
  });
}

// fieldLabels holds, by type, the labels of an element's name and of its value.
const fieldLabels = {
  string: [null, 'Value'], list: [null, 'Value'], hash: ['Field', 'Value'], stream: ['Field', 'Value'], set: ['Member', null], zset: ['Member', 'Score'],
  'ReJSON-RL': [null, 'Document'], 'TSDB-TYPE': ['Timestamp in ms', 'Value'],
};

// elementFields returns the fields for a new element, and functions that read them.
export function elementFields(type, rows) {
  const name = el('input', { ...plain, placeholder: type === 'TSDB-TYPE' && 'now' });
  const text = type === 'zset' || type === 'TSDB-TYPE' ? el('input', { ...plain, value: 0 }) : el('textarea', { ...plain, rows }, type === 'ReJSON-RL' && '{}');
  return {
    labels: fieldLabels[type].map((label, i) => label && el('label', null, label, [name, text][i])),
    blank: () => name.value === '' && text.value === text.defaultValue,
    read: () => ({ name: name.value, text: text.value }),
  };
}

export function addElement(ref, word) {
  const fields = elementFields(ref.type, 5);
  return submit(ref.type === 'list' ? 'Append element' : 'Add ' + elementNames[ref.type], [subject(ref, word), fields.labels], { text: 'Add' }, () => {
    const { name, text } = fields.read();
    return api('edit', { ...ref, op: 'add', name: base64(name), text });
  });
}

export async function removeElement(ref, word, label) {
  const old = await load('element', ref);
  return !old || submit(`Remove this ${elementNames[ref.type]}?`, [
    subject(ref, word, label), (ref.type === 'hash' || ref.type === 'list') && el('pre', null, old.text.slice(0, 2000)), el('p', null, 'This cannot be undone.'),
  ], { text: 'Remove', danger: true }, () => api('edit', { ...ref, op: 'remove', version: old.version }));
}

const units = { seconds: 1, minutes: 60, hours: 3600, days: 86400 };

// optionalTTL returns the fields for a TTL. seconds returns 0 if they are empty.
export function optionalTTL(placeholder = 'never') {
  const amount = el('input', { type: 'number', name: 'ttl', min: 0, step: 'any', placeholder });
  const unit = el('select', { 'aria-label': 'Unit' }, Object.keys(units).map((name) => el('option', null, name)));
  return {
    node: el('label', null, 'Expire in', el('span', { class: 'row' }, amount, unit)),
    seconds() {
      const ttl = Math.round(Number(amount.value) * units[unit.value]);
      if (amount.validity.badInput || (amount.value !== '' && !(ttl >= 1))) throw new Error('The TTL must be at least one second.');
      return ttl;
    },
  };
}

// editTTL starts with an empty field, because a remaining time would be too long when it is saved.
export async function editTTL(ref) {
  const value = await load('value', { key: ref.key, db: ref.db });
  if (!value) return true;
  const { deadline } = withDeadline(value);
  const ttl = optionalTTL('unchanged');
  const never = el('input', { type: 'checkbox', onchange: () => { for (const field of ttl.node.querySelectorAll('input, select')) field.disabled = never.checked; } });
  return submit('Change TTL', [
    subject(ref, value.word), el('p', { class: 'soft' }, deadline === null ? 'The key never expires.' : ['The key expires in ', countdown(deadline), '.']),
    ttl.node, el('label', { class: 'check' }, never, 'Never expire'),
  ], { text: 'Save' }, () => {
    const seconds = never.checked ? -1 : ttl.seconds();
    return seconds === 0 || api('edit', { ...ref, op: 'expire', seconds, expireAt: value.expireAt });
  });
}

export const deleteKey = (ref, word) => submit('Delete this key?', [subject(ref, word), el('p', null, 'This cannot be undone.')],
  { text: 'Delete', danger: true }, () => api('edit', { ...ref, op: 'delete' }));
