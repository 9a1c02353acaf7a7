// DOM helpers. Data is always inserted as text, so nothing from the cluster is ever parsed as HTML.

const SVG = 'http://www.w3.org/2000/svg';

function fill(node, props, children) {
  for (const [name, value] of Object.entries(props ?? {})) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith('on')) node[name] = value;
    else if (name === 'colour') node.style.background = value;
    else if (name === 'left' || name === 'share') node.style[name === 'share' ? 'width' : name] = (100 * value).toFixed(3) + '%';
    else node.setAttribute(name, value === true ? '' : value);
  }
  for (const child of children.flat(Infinity)) {
    if (child !== undefined && child !== null && child !== false) node.append(child);
  }
  return node;
}

// el creates an element. A prop whose name starts with "on" is an event handler. The props left and
// share give its position and width as fractions of its parent, since style attributes are blocked.
export const el = (tag, props, ...children) => fill(document.createElement(tag), props, children);
export const svg = (tag, props, ...children) => fill(document.createElementNS(SVG, tag), props, children);

// plain holds the props of a field for data, which the browser must not correct.
export const plain = { spellcheck: 'false', autocapitalize: 'none', autocomplete: 'off' };

// databaseField returns the field that selects a database. changed is called with each valid number.
export function databaseField(changed) {
  const input = el('input', { name: 'db', type: 'number', min: 0, max: 127, value: 0, required: true });
  input.oninput = input.onchange = () => { if (input.validity.valid) changed?.(input.valueAsNumber); };
  return el('label', null, 'Database', input);
}

// linesField returns a field that keeps pasted line breaks, which a one-line field would remove.
// Enter submits its form, unless props.onkeydown has handled the key.
export const linesField = (props) => el('textarea', {
  ...plain, ...props, class: 'lines', rows: 1, enterkeyhint: 'send',
  onkeydown: (event) => {
    props.onkeydown?.(event);
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing || event.defaultPrevented) return;
    event.preventDefault();
    event.currentTarget.form.requestSubmit();
  },
});

const handlers = ['onclick', 'onkeydown', 'onpointermove', 'onpointerleave', 'onchange'];

// show updates an element to contain children. It reuses unchanged nodes, which preserves focus,
// text selection and scroll positions.
export function show(parent, ...children) {
  const fresh = document.createDocumentFragment();
  fill(fresh, null, children);
  match(parent, fresh);
}

function match(into, from) {
  const fresh = [...from.childNodes];
  for (let i = 0; i < fresh.length; i++) {
    const old = into.childNodes[i];
    if (!old) into.append(fresh[i]);
    else if (old.nodeName !== fresh[i].nodeName || old.nodeType !== fresh[i].nodeType) old.replaceWith(fresh[i]);
    else renew(old, fresh[i]);
  }
  while (into.childNodes.length > fresh.length) into.lastChild.remove();
}

function renew(old, fresh) {
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const { name } of [...old.attributes]) if (!fresh.hasAttribute(name) && name !== 'style') old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (name !== 'style' && old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const name of ['background', 'left', 'width']) if (old.style[name] !== fresh.style[name]) old.style[name] = fresh.style[name];
  for (const name of handlers) if (old[name] !== fresh[name]) old[name] = fresh[name];
  match(old, fresh);
}

const dialog = document.getElementById('dialog');

let dismiss; // resolves the dialog's current question

// ask opens a dialog with a title, a body and buttons. It resolves to the value of the pressed
// button, or undefined if the dialog is dismissed.
export function ask(title, body, buttons) {
  dismiss?.();
  return new Promise((resolve) => {
    dismiss = resolve;
    const heading = el('h1', { id: 'dialog-title' }, title);
    const press = (b) => async () => {
      if (b.check && !(await b.check())) return;
      resolve(b.value);
      if (heading.isConnected) dialog.close(); // a slow check can outlast its dialog
    };
    dialog.replaceChildren(
      heading,
      el('div', { class: 'body' }, body),
      el('div', { class: 'buttons' }, buttons.map((b) => el('button', { class: b.main && (b.danger ? 'main danger' : 'main'), onclick: press(b) }, b.text))),
    );
    // Enter in a one-line field presses the main button, as does Ctrl+Enter in a text area.
    dialog.onkeydown = (event) => {
      if (event.key !== 'Enter' || event.isComposing || !event.target.matches(event.ctrlKey || event.metaKey ? 'input, textarea' : 'input')) return;
      event.preventDefault();
      if (!event.repeat) dialog.querySelector('.buttons .main:not(.danger)')?.click();
    };
    dialog.onclose = () => { if (!dialog.open) resolve(); }; // the event of an earlier question can be late
    if (!dialog.open) dialog.showModal();
    else (dialog.querySelector('[autofocus]') ?? dialog.querySelector('input, textarea, select, button')).focus();
  });
}

// waitFor shows a dialog until request settles, so that the page cannot change before the dialog
// that needs the reply. It resolves to the reply, and leaves the dialog open for the next question.
// It resolves to undefined if the user has closed the dialog, or has seen the request's error.
export async function waitFor(text, failureTitle, request) {
  let waiting = true;
  ask('Please wait', el('p', { class: 'soft' }, text), [{ text: 'Cancel' }]).then(() => { waiting = false; });
  try {
    const reply = await request;
    if (waiting) return reply;
  } catch (error) {
    if (waiting) await report(failureTitle, error);
  }
}

// submit opens a dialog whose main button runs action. It resolves to true once action has
// succeeded. An error is shown in the dialog, which stays open with the user's input. Closing the
// dialog cannot undo a request that has been sent, so its outcome is still awaited and reported.
export async function submit(title, body, button, action) {
  const failure = el('p', { class: 'error', role: 'alert' });
  let pending = null;
  const check = async () => {
    if (pending) return false;
    pending = Promise.try(action);
    try {
      await pending;
      return true;
    } catch (error) {
      pending = null;
      failure.textContent = error.message;
      failure.scrollIntoView({ block: 'center' });
      return false;
    }
  };
  await ask(title, [body, failure], [{ text: 'Cancel' }, { ...button, main: true, check }]);
  return pending?.then(() => true, (error) => report(`${title}: failed`, error));
}

// report shows an error in a dialog.
export const report = (title, error) => ask(title, el('p', { class: 'error' }, error.message), [{ text: 'Close', main: true }]);

export const closeDialog = () => dialog.open && dialog.close();

// copier returns a button that copies text to the clipboard.
export function copier(text) {
  return el('button', {
    class: 'tiny',
    onclick: async (event) => {
      const button = event.currentTarget;
      try {
        await navigator.clipboard.writeText(text);
        button.textContent = 'Copied';
      } catch {
        button.textContent = 'Copy it manually';
      }
      setTimeout(() => { button.textContent = 'Copy'; }, 1500);
    },
  }, 'Copy');
}
