// The tree of a JSON document. Containers load their children when they are expanded. Values stay
// JSON text throughout, since parsing would round large numbers.

import { api } from './api.js';
import { el, plain, show, submit } from './dom.js';
import { load, subject } from './edit.js';
import { bytes, count, many } from './format.js';
import { compact, indented } from './json.js';

const maxAutoExpanded = 6; // a root with more containers starts with all of them collapsed
const maxIndent = 8; // levels

const isContainer = (node) => node.kind === 'object' || node.kind === 'array';

export class DocumentTree {
  // changed is called after an edit, and must call load.
  constructor(key, db, changed) {
    Object.assign(this, { key, db, changed, base: '', loads: 0 });
    this.expanded = new Map(); // the number of children shown, by path
    this.list = el('div', { class: 'document', onkeydown: (event) => this.press(event) });
    const path = el('input', { ...plain, class: 'mono', name: 'path', placeholder: 'Go to a path, such as $.items[0]', 'aria-label': 'JSONPath' });
    const onsubmit = (event) => {
      event.preventDefault();
      this.base = path.value;
      this.expanded.clear();
      this.load();
    };
    this.node = el('div', null, el('form', { class: 'path', onsubmit }, path, el('button', null, 'Go')), this.list);
  }

  ref = (node) => ({ key: this.key.key, db: this.db, base: node.base, steps: node.steps });

  // load reads the tree again, as far as it was expanded.
  async load() {
    const id = ++this.loads;
    const root = { base: this.base, steps: [] };
    const first = this.expanded.size === 0;
    await this.expand(root);
    const containers = root.children.filter(isContainer);
    if (first && containers.length <= maxAutoExpanded) await Promise.all(containers.filter((c) => c.length <= 10).map((c) => this.expand(c)));
    if (id !== this.loads) return;
    this.root = root;
    this.draw();
  }

  // expand loads the next page of a node's children, and any further ones that were shown before.
  async expand(node) {
    if (node.loading) return;
    const children = [...node.children ?? []];
    Object.assign(node, { loading: true, error: '' });
    try {
      let page;
      do {
        page = await api('json/children', { ...this.ref(node), from: children.length });
        node.stale = node.path && node.version !== page.value.version;
        Object.assign(node, node.path ? { length: page.value.length } : page.value);
        children.push(...page.children.map((child) => ({ ...child, base: node.base, steps: [...node.steps, child.step] })));
      } while (page.children.length > 0 && children.length < Math.min(node.length, this.expanded.get(node.path) ?? 0));
      this.expanded.set(node.path, children.length);
      await Promise.all(children.filter((c) => isContainer(c) && !c.children && this.expanded.has(c.path)).map((c) => this.expand(c)));
    } catch (error) {
      node.error = error.message;
    }
    Object.assign(node, { loading: false, children });
  }

  // showMore reloads the tree if the node has changed, since its index may now be another value's.
  async showMore(node) {
    await this.expand(node);
    if (node.stale && node.steps.some((step) => step.member === null)) await this.load();
    else this.draw();
  }

  toggle(node) {
    if (!node.children) return this.showMore(node);
    node.children = null;
    this.expanded.delete(node.path);
    this.draw();
  }

  draw() {
    show(this.list, this.root.path ? this.branch(this.root) : el('p', { class: 'error', role: 'alert' }, this.root.error));
  }

  branch(node) {
    const container = isContainer(node);
    const action = (text, change) => el('button', {
      class: 'plain', 'aria-label': `${text} ${node.path}`,
      onclick: async () => { await change(this.ref(node), node, subject(this, this.key.word, node.path)); this.changed(); },
    }, text);
    const row = el('div', { class: 'entry' },
      container ? el('button', { class: 'plain twist', 'aria-expanded': String(!!node.children), 'aria-label': 'Children of ' + node.path, onclick: () => this.toggle(node) }) : el('span', { class: 'twist' }),
      el('span', { class: container ? 'content container' : 'content', title: node.path, onclick: container && (() => this.toggle(node)) }, label(node), ' ', summary(node)),
      el('span', { class: 'actions' }, container && action('Add', add), action('Edit', edit), node.path !== '$' && action('Remove', remove)));
    if (!container || !node.children) return el('div', null, row);
    const rest = node.length - node.children.length;
    return el('div', null, row, el('div', { class: node.steps.length < maxIndent && 'children', role: 'group' },
      node.children.map((child) => this.branch(child)),
      node.error ? el('p', { class: 'error' }, node.error) : rest > 0 && el('p', { class: 'soft small' }, node.children.length === 0
        ? 'Too many members to list. Enter the path of one above.'
        : el('button', { class: 'plain', onclick: () => this.showMore(node) }, `Show more (${count(rest)} left)`))));
  }

  // press moves between rows with the up and down keys, and collapses or expands with the others.
  press(event) {
    const row = event.target.closest('.entry');
    if (!row || !event.key.startsWith('Arrow') || event.altKey) return;
    event.preventDefault();
    const rows = [...this.list.querySelectorAll('.entry')];
    const by = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (by) rows[rows.indexOf(row) + by]?.querySelector('button').focus();
    else row.querySelector(`[aria-expanded=${event.key === 'ArrowLeft'}]`)?.click();
  }
}

function label({ steps, step, path }) {
  if (steps.length === 0) return el('span', { class: 'json-name' }, path);
  if (step.member === null) return el('span', { class: 'soft' }, step.index + ':');
  return el('span', { class: 'json-name' }, (/^[\p{L}_][\p{L}\p{N}_-]*$/u.test(step.member) ? step.member : JSON.stringify(step.member)) + ':');
}

function size({ kind, length }) {
  if (kind === 'string') return `a string of ${bytes(length)}`;
  return kind === 'object' ? `{${many(length, 'member', 'members')}}` : `[${many(length, 'element', 'elements')}]`;
}

function summary(node) {
  if (!node.preview || isContainer(node)) return el('span', { class: 'soft' }, (!node.children && node.preview) || size(node));
  return el('span', { class: node.kind === 'string' ? 'json-string' : 'json-literal' }, node.preview);
}

// editor returns a field for a JSON value, and a function that returns its validated text.
function editor(text, rows) {
  const input = el('textarea', { ...plain, rows }, text);
  const read = () => {
    try {
      JSON.parse(input.value);
    } catch (error) {
      throw new Error(`${error.message}. Text needs double quotes.`, { cause: error });
    }
    return compact(input.value);
  };
  return [el('label', null, 'Value, as JSON', input), read];
}

async function edit(ref, node, heading) {
  const old = await load('json/element', ref);
  if (!old) return;
  const [field, read] = editor(indented(old.text), isContainer(node) || old.text.length > 200 ? 14 : 3);
  await submit('Edit value', [heading, field], { text: 'Save' }, () => api('json/edit', { ...ref, op: 'set', version: old.version, text: read() }));
}

function add(ref, node, heading) {
  const name = node.kind === 'object' ? el('input', plain) : null;
  const [field, read] = editor('', 5);
  return submit(name ? 'Add member' : 'Append element', [heading, name && el('label', null, 'Name', name), field], { text: 'Add' },
    () => api('json/edit', { ...ref, op: 'add', member: name?.value, text: read() }));
}

function remove(ref, node, heading) {
  return submit('Remove this value?', [heading, el('pre', null, node.preview || size(node)), el('p', null, 'This cannot be undone.')], { text: 'Remove', danger: true },
    () => api('json/edit', { ...ref, op: 'remove', version: node.version }));
}
