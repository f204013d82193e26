// @ts-check
// The course of every form that changes the configuration: fill it in, see what it will do, confirm.
//
// A form sends only what its user has changed, and only if the thing that it edits is still as the form has loaded it.

/** @import { Child, Effect, Plan, Step } from './types.js' */
import { footer, openDialog, toast } from './actions.js';
import { ApiError, getTagged, send } from './api.js';
import { differences } from './differences.js';
import { alert, h } from './dom.js';
import { sentence } from './format.js';

/** A node of an earlier release ignores `dryRun`. This condition keeps it from making the change. */
const NEVER = { 'If-Match': '"18446744073709551615"' };

/** The effects in a plan that a form's user has not asked for. */
const SURPRISES = ['passwordRemoved', 'pathCovered', 'pathUncovered', 'linkEnded', 'defaultOverridden', 'footageInherited'];

/** The effects that delete footage, or may. */
const LOSSES = ['footageExpires', 'footageUnknown'];

/** How often a change is repeated while others change something else. */
const ATTEMPTS = 5;

/** @typedef {{ path: string, body: any }} Original the route of what a form edits, and its response */

/** @type {(path: string) => Promise<Original>} */
export const original = async (path) => ({ path, body: (await getTagged(path)).body });

/** Refuses a form's input. */
export const invalid = (/** @type {string} */ message) => new ApiError(400, message);

/**
 * @param {object} form
 * @param {string} form.title
 * @param {string} form.verb the label of the button that confirms it
 * @param {Child} form.fields without any, it begins with the review
 * @param {Original | null} form.edits
 * @param {(form: FormData, progress: (text: string) => void) => Promise<Plan>} form.plan
 */
export function openChange({ title, verb, fields, edits, plan }) {
  const [inputs, review, status] = [h('fieldset', {}, fields), h('div.review', { hidden: true, tabindex: -1 }), h('p.soft', { role: 'status' })];
  const submit = h('button.primary', {}, 'Next');
  const back = h('button', { type: 'button', hidden: true, onclick: () => show(null) }, 'Back');
  /** @type {Plan | null} */
  let reviewed = null;
  const show = (/** @type {Plan | null} */ next) => {
    reviewed = next;
    [inputs.hidden, review.hidden, back.hidden] = [next !== null, !next, !next || !fields];
    submit.textContent = next ? next.verb || verb : 'Next';
    // Not on the button, so that a second Enter does not confirm it unread.
    (next ? review : inputs.querySelector('input'))?.focus();
  };
  const cancel = (/** @type {() => void} */ onclick) => h('button', { type: 'button', onclick }, 'Cancel');
  openDialog(title, (close) => [inputs, review, status, footer(back, cancel(close), submit)], async (form, close) => {
    if (reviewed) {
      await apply(reviewed.steps, edits);
      close();
      toast(reviewed.done());
      window.dispatchEvent(new Event('changed'));
      return;
    }
    try {
      const next = await plan(form, (text) => status.replaceChildren(text));
      if (!next.steps.length) throw invalid('Nothing has been changed');
      await assertUnchanged(edits);
      review.replaceChildren(h('div.stack', {}, next.effects, await Promise.all(next.steps.map((step) => preview(step, next)))));
      show(next);
    } finally {
      status.replaceChildren();
    }
  });
  if (!fields) submit.click();
}

/** @type {(step: Step) => Promise<{ plan?: Effect[], warnings: string[], differences: any[] }>} */
export const dryRun = ({ method, path, body }) => send(method, `${path}?dryRun=true`, body, NEVER);

/**
 * Shows the node's plan for a step.
 * @type {(step: Step, plan: Plan) => Promise<Child>}
 */
async function preview(step, { hidesKeys, undoes }) {
  const trial = await dryRun(step);
  const losses = (trial.plan ?? []).filter(({ kind }) => LOSSES.includes(kind)).map(({ text }) => text);
  const warnings = trial.warnings.map((text) => alert(losses.includes(text) ? 'error' : 'warning', sentence(text)));
  const effects = (trial.plan ?? [])
    .filter((effect) => !trial.warnings.includes(effect.text) && !undoes?.(effect))
    .map(({ kind, text }) => (SURPRISES.includes(kind) ? alert('warning', sentence(text)) : h('p', {}, sentence(text))));
  return [effects, warnings, !hidesKeys && trial.differences.length > 0 && differences(trial.differences)];
}

/** Returns the present revision's tag. */
async function assertUnchanged(/** @type {Original | null} */ edits) {
  if (!edits) return '*';
  const conflict = new ApiError(412, 'Somebody else has changed this since you opened the form, so nothing was saved. Open it again to see their change');
  const { body, tag } = await getTagged(edits.path).catch((error) => { throw error.status === 404 ? conflict : error; });
  // A user's position moves when another is removed.
  if (JSON.stringify({ ...body, pos: 0 }) !== JSON.stringify({ ...edits.body, pos: 0 })) throw conflict;
  return tag;
}

/** @type {(steps: Step[], edits: Original | null) => Promise<void>} */
async function apply([first, ...others], edits) {
  for (let attempt = 1; ; attempt += 1) {
    const tag = await assertUnchanged(edits);
    try {
      await send(first.method, first.path, first.body, { 'If-Match': tag });
      break;
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 412) || attempt === ATTEMPTS) throw error;
    }
  }
  for (const { method, path, body } of others) {
    await send(method, path, body).catch((error) => { throw new ApiError(error.status, `The change is saved, but a part of it has failed: ${error.message}`); });
  }
}
