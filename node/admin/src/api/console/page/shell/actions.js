// @ts-check
// Actions that change the cluster. Each one describes its effect and asks for confirmation.

/** @import { Child, Effect, Member, Path, Session } from '../types.js' */
import { ApiError, explain, get, post } from './api.js';
import { byId, h } from './dom.js';
import { choice } from './fields.js';
import { protocol, sentence } from './format.js';
import { titleOf } from './titles.js';

/** How long a toast is shown at least, and for each letter of a long one, in milliseconds. */
const [TOAST, TOAST_LETTER] = [5000, 80];

/**
 * Opens a dialog with a form. An error stays in the dialog.
 * @param {string} title
 * @param {(close: () => void) => Child} content it needs a submit button, and may have a `.problem[role=alert]`
 * @param {(form: FormData, close: () => void) => Promise<void>} submit
 */
export function openDialog(title, content, submit) {
  // A double click asks for it twice.
  if (document.querySelector('dialog[open]')) return;
  const close = () => dialog.close();
  const onsubmit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    if (form.hasAttribute('aria-busy')) return;
    const problem = (/** @type {string} */ text) => form.querySelector('[role=alert]')?.replaceChildren(text);
    // Not `disabled`, which would drop the keyboard focus.
    form.setAttribute('aria-busy', 'true');
    problem('');
    try {
      await submit(new FormData(/** @type {HTMLFormElement} */ (form)), close);
    } catch (error) {
      if (!(error instanceof ApiError)) console.error(error);
      if (dialog.open) problem(explain(error));
      else toast(explain(error));
    }
    form.removeAttribute('aria-busy');
  };
  const form = h('form', { onsubmit }, h('h2', {}, title), content(close));
  const dialog = /** @type {HTMLDialogElement} */ (h('dialog.panel', { 'aria-label': title, onclose: () => dialog.remove() }, form));
  document.body.append(dialog);
  dialog.showModal();
  // The focus may be on a button far below.
  dialog.scrollTop = 0;
}

/** The end of a dialog: the place for errors, and the buttons. */
export const footer = (/** @type {Child[]} */ ...buttons) => h('div.footer', {}, h('p.problem', { role: 'alert' }), h('div.buttons', {}, buttons));

/**
 * Asks for confirmation, with the focus on Cancel.
 * @param {string} title
 * @param {string} verb the button's label
 * @param {Child} content
 * @param {(form: FormData) => Promise<string>} act returns the success message
 */
export function confirmAction(title, verb, content, act) {
  const cancel = (/** @type {() => void} */ onclick) => h('button', { type: 'button', autofocus: true, onclick }, 'Cancel');
  openDialog(title, (close) => [content, footer(cancel(close), h('button.primary', {}, verb))], async (form, close) => {
    toast(await act(form));
    close();
  });
}

/** Wraps the handler of a button that loads something before it opens a dialog. */
export const reporting = (/** @type {() => Promise<unknown>} */ open) => () => open().catch((error) => toast(explain(error)));

export function toast(/** @type {string} */ text) {
  const line = h('p', {}, text);
  byId('toast').replaceChildren(line);
  setTimeout(() => line.remove(), Math.max(TOAST, text.length * TOAST_LETTER));
}

export function kick(/** @type {Session} */ { list, id, state, path, remoteAddr, node }) {
  const who = { publish: 'publisher', read: 'reader' }[state] || 'client';
  const content = [
    h('p', {}, `Node ${node} disconnects the ${protocol(list)} ${who} ${remoteAddr}${path && ` from ${titleOf(path)}`}. It may connect again.`),
    state === 'publish' && h('p', {}, 'Readers get no media until another publisher takes over.'),
  ];
  confirmAction(`Kick this ${who}?`, 'Kick', content, async () => {
    await post(`v3/${encodeURIComponent(list)}/kick/${encodeURIComponent(id)}`);
    return `Kicked ${remoteAddr}.`;
  });
}

/** @type {(node: Member, members: Member[]) => void} */
export function drain({ id, name }, members) {
  const effects = h('div.stack', {}, h('p.soft', {}, 'Checking the consequences…'));
  const show = (/** @type {Effect} */ { kind, text }) => h(['quorumKept', 'sourceMoved'].includes(kind) ? 'p' : 'p.problem', {}, sentence(text));
  get(`cluster/nodes/${id}/plan?change=drain`).then(({ plan }) => effects.replaceChildren(...plan.map(show)), (error) => effects.replaceChildren(explain(error)));
  const content = [
    h('p', {}, 'It refuses new clients, hands its sources to other nodes, and asks its clients to move.'),
    !alternatives(name, members).length && h('p.problem', {}, 'No other node can take them.'),
    effects,
    choice('Disconnect remaining clients', 'deadline', [['', 'Never'], ['600', 'After 10 minutes'], ['60', 'After 1 minute'], ['0', 'Now']]),
  ];
  confirmAction(`Drain node ${name}?`, 'Drain', content, async (form) => {
    await post(`cluster/nodes/${id}/drain`, form.get('deadline') ? { deadlineSeconds: Number(form.get('deadline')) } : {});
    return `Node ${name} is draining.`;
  });
}

export function undrain(/** @type {Member} */ { id, name }) {
  confirmAction(`End the drain of node ${name}?`, 'End drain', h('p', {}, 'It will accept clients and sources again.'), async () => {
    await post(`cluster/nodes/${id}/undrain`);
    return `Node ${name} is in service.`;
  });
}

/** @type {(path: Path, members: Member[]) => void} */
export function move(path, members) {
  const content = [
    h('p', {}, `The new node connects to the source before ${path.node} disconnects. Readers stay connected.`),
    choice('To node', 'node', alternatives(path.node, members).map(({ id, name, zone }) => [id, zone ? `${name} (${zone})` : name])),
  ];
  confirmAction(`Move ${titleOf(path.name)}?`, 'Move', content, async (form) => {
    const { node } = await post('cluster/paths/move', { path: path.name, node: form.get('node') });
    return `Moved ${titleOf(path.name)} to ${node}.`;
  });
}

/**
 * The members that could take work from a node.
 * @type {(node: string, members: Member[]) => Member[]}
 */
export const alternatives = (node, members) =>
  members.filter(({ name, state, role }) => name !== node && state === 'up' && role !== 'witness' && role !== 'pool');
