// @ts-check
// Actions that change the cluster. Each one describes its effect and asks for confirmation.

/** @import { Child, Member, Path, Session } from './types.js' */
import { explain, post } from './api.js';
import { byId, h } from './dom.js';
import { protocol } from './format.js';

/** How long a toast is shown, in milliseconds. */
const TOAST = 5000;

/**
 * Opens a dialog with the focus on Cancel. An error stays in the dialog.
 * @param {string} title
 * @param {string} verb the button's label
 * @param {Child} content
 * @param {(form: FormData) => Promise<string>} act returns the success message
 */
export function confirmAction(title, verb, content, act) {
  const [problem, submit] = [h('p.problem', { role: 'alert' }), h('button.primary', {}, verb)];
  const onsubmit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    submit.toggleAttribute('disabled', true);
    try {
      toast(await act(new FormData(/** @type {HTMLFormElement} */ (event.target))));
      dialog.close();
    } catch (error) {
      if (dialog.open) problem.textContent = explain(error);
      else toast(explain(error));
    }
    submit.toggleAttribute('disabled', false);
  };
  const cancel = h('button', { type: 'button', autofocus: true, onclick: () => dialog.close() }, 'Cancel');
  const form = h('form', { onsubmit }, h('h2', {}, title), content, problem, h('div.buttons', {}, cancel, submit));
  /** @type {HTMLDialogElement} */
  const dialog = /** @type {HTMLDialogElement} */ (h('dialog.panel', { 'aria-label': title, onclose: () => dialog.remove() }, form));
  document.body.append(dialog);
  dialog.showModal();
}

export function toast(/** @type {string} */ text) {
  const line = h('p', {}, text);
  byId('toast').replaceChildren(line);
  setTimeout(() => line.remove(), TOAST);
}

export function kick(/** @type {Session} */ { list, id, state, path, remoteAddr, node }) {
  const who = { publish: 'publisher', read: 'reader' }[state] || 'client';
  const content = [
    h('p', {}, `Node ${node} disconnects the ${protocol(list)} ${who} ${remoteAddr}${path && ` from ${path}`}. It may connect again.`),
    state === 'publish' && h('p', {}, 'Readers get no media until another publisher takes over.'),
  ];
  confirmAction(`Kick this ${who}?`, 'Kick', content, async () => {
    await post(`v3/${encodeURIComponent(list)}/kick/${encodeURIComponent(id)}`);
    return `Kicked ${remoteAddr}.`;
  });
}

/** @type {(node: Member, members: Member[]) => void} */
export function drain({ id, name }, members) {
  const content = [
    h('p', {}, 'It refuses new clients, hands its sources to other nodes, and asks its clients to move.'),
    !alternatives(name, members).length && h('p.problem', {}, 'No other node can take them.'),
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
  confirmAction(`Move ${path.name}?`, 'Move', content, async (form) => {
    const { node } = await post('cluster/paths/move', { path: path.name, node: form.get('node') });
    return `Moved ${path.name} to ${node}.`;
  });
}

/**
 * The members that could take work from a node.
 * @type {(node: string, members: Member[]) => Member[]}
 */
export const alternatives = (node, members) => members.filter(({ name, state, role }) => name !== node && state === 'up' && role !== 'witness');

/** @type {(label: string, name: string, options: string[][]) => HTMLElement} */
const choice = (label, name, options) => h('label', {}, label, h('select', { name }, options.map(([value, text]) => h('option', { value }, text))));
