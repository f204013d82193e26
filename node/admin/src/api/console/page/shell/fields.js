// @ts-check
// The fields of forms.

/** @import { Child } from '../types.js' */
import { h } from './dom.js';

/** Keeps browsers from correcting names and addresses. */
export const VERBATIM = { autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false' };

/** @type {(label: string, name: string, attributes?: Parameters<typeof h>[1], hint?: Child) => HTMLElement} */
export const field = (label, name, attributes = {}, hint = null) => h('label', {}, label, h('input', { name, ...attributes }), hint && h('small', {}, hint));

/** @type {(label: Child, name: string, checked: boolean, value?: string) => HTMLElement} */
export const checkbox = (label, name, checked, value = 'on') => h('label.check', {}, h('input', { type: 'checkbox', name, value, checked }), h('span', {}, label));

/** One choice of a few. Without `selected`, the user must make it. @type {(legend: string, name: string, options: string[][], selected?: string) => HTMLElement} */
export const radios = (legend, name, options, selected) => h('fieldset', {}, h('legend', {}, legend), h('div.checks', {}, options.map(([value, text]) => (
  h('label.check', {}, h('input', { type: 'radio', name, value, checked: value === selected, required: true }), h('span', {}, text))))));

/** @type {(name: string, options: string[][], selected?: string) => HTMLElement} */
export const select = (name, options, selected) => h('select', { name }, options.map(([value, text]) => h('option', { value, selected: value === selected }, text)));

/** @type {(label: string, name: string, options: string[][], selected?: string) => HTMLElement} */
export const choice = (label, name, options, selected) => h('label', {}, label, select(name, options, selected));

export const pair = (/** @type {Child[]} */ ...fields) => h('div.pair', {}, fields);

/** @type {(form: FormData, name: string) => string} */
export const textOf = (form, name) => String(form.get(name) ?? '').trim();

/** A text to pass on, with a button that copies it. */
export function copyable(/** @type {string} */ label, /** @type {string} */ value) {
  const input = /** @type {HTMLInputElement} */ (h('input', { readonly: true, value, 'aria-label': label, onclick: () => input.select() }));
  const onclick = async (/** @type {{ target: HTMLElement }} */ { target }) => {
    input.select();
    // The clipboard API needs HTTPS.
    const isCopied = await navigator.clipboard?.writeText(value).then(() => true, () => false) || document.execCommand('copy');
    if (isCopied) target.textContent = 'Copied';
  };
  return h('div.copyable', {}, h('span', {}, label), input, h('button', { type: 'button', onclick }, 'Copy'));
}
