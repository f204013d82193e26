// @ts-check
// The course of every form that changes the configuration: fill it in, see what it will do, confirm.
//
// A form sends only what its user has changed, and only if the thing that it edits is still as the form has loaded it. That is
// one commit. If its response is lost, the form can only repeat it, and the node applies it once.

/** @import { Child, DryRun, Plan, Step } from '../types.js' */
import { footer, openDialog, toast } from './actions.js';
import { ApiError, explain, getTagged, isOutcomeUnknown, newRequestKey, send } from './api.js';
import { h } from './dom.js';
import { consequences, worstFirst } from './review.js';

/** How often a change is repeated while others change something else. */
const ATTEMPTS = 5;

/** @typedef {{ path: string, body: any }} Original the route of what a form edits, and its response */

/** @typedef {{ plan: Plan, key: string, tag: string }} Commit `tag` is the revision for which it was last sent */

/** @type {(path: string) => Promise<Original>} */
export const original = async (path) => ({ path, body: (await getTagged(path)).body });

/** Refuses a form's input. */
export const invalid = (/** @type {string} */ message) => new ApiError(400, message);

/**
 * @typedef {object} FormPage one step of a form
 * @property {Child} fields
 * @property {string} [title] for a form of several steps
 * @property {(form: FormData, progress: (text: string) => void) => Promise<boolean>} [enter] prepares it, and returns whether it is needed
 * @property {boolean} [hidesMore]
 */

/**
 * @param {object} form
 * @param {string} form.title
 * @param {string} form.verb the label of the button that confirms it
 * @param {Child} [form.fields] without any, and without `pages`, it begins with the review
 * @param {FormPage[]} [form.pages] their last step says what will happen, so a review follows only if there is a warning
 * @param {Child} [form.more] the fields that few people need
 * @param {Original | null} form.edits
 * @param {(form: FormData, progress: (text: string) => void) => Promise<Plan>} form.plan
 */
export function openChange({ title, verb, fields, pages = fields ? [{ fields }] : [], more, edits, plan }) {
  const sets = pages.map((page, at) => h('fieldset', { hidden: at > 0, tabindex: -1 }, page.title && h('legend', {}, page.title), page.fields));
  const review = h('div.review', { hidden: true, tabindex: -1 });
  const folded = /** @type {HTMLDetailsElement} */ (h('details', { hidden: !more }, h('summary', {}, 'More'), h('fieldset', {}, more)));
  const status = h('p.soft', { role: 'status' });
  const progress = (/** @type {string} */ text) => status.replaceChildren(text);
  // The browser would also check the hidden fields.
  const submit = h('button.primary', { formnovalidate: true }, 'Next');
  const back = h('button', { type: 'button', hidden: true, onclick: () => submit.closest('[aria-busy]') || show(visited.pop() ?? 0) }, 'Back');
  /** The steps before the present one. @type {number[]} */
  const visited = [];
  let step = 0;
  /** @type {Plan | null} */
  let reviewed = null;
  /** @type {Commit | null} */
  let unanswered = null;
  const show = (/** @type {number} */ next) => {
    step = next;
    [...sets, review].forEach((part, at) => { part.hidden = at !== step; });
    if (step < pages.length) reviewed = null;
    folded.hidden = !more || step === pages.length || Boolean(pages[step].hidesMore);
    back.hidden = !visited.length;
    submit.textContent = reviewed ? reviewed.verb || verb : step > 0 && step === pages.length - 1 ? verb : 'Next';
    // Not on the button, so that a second Enter does not confirm it unread.
    (sets[step]?.querySelector('input') ?? sets[step] ?? review).focus();
  };
  const advance = (/** @type {number} */ next) => {
    if (next > step) visited.push(step);
    show(next);
  };
  const isValid = () => [...sets[step]?.querySelectorAll('input') ?? [], ...folded.querySelectorAll('input')].every((input) => {
    folded.open ||= !input.validity.valid && folded.contains(input);
    return !input.offsetParent || input.reportValidity();
  });
  /** Returns the plan once it is confirmed. */
  const proceed = async (/** @type {FormData} */ form) => {
    if (reviewed || !isValid()) return reviewed;
    for (let next = step + 1; next < pages.length; next += 1) {
      if (await pages[next].enter?.(form, progress) !== false) return advance(next);
    }
    const made = await plan(form, progress);
    if (!made.step && !made.followUp) throw invalid('Nothing has been changed');
    await assertUnchanged(edits);
    review.replaceChildren(worstFirst(made.effects, made.step && await consequences(await dryRun(made.step), made)));
    if (pages.length > 1 && !review.querySelector('.alert')) return made;
    reviewed = made;
    return advance(pages.length);
  };
  const cancel = (/** @type {() => void} */ onclick) => h('button', { type: 'button', onclick }, 'Cancel');
  openDialog(title, (close) => [sets, folded, review, status, footer(back, cancel(close), submit)], async (form, close) => {
    const confirmed = unanswered?.plan ?? await proceed(form).finally(() => status.replaceChildren());
    // Its user may have cancelled while a camera was being tried.
    if (!confirmed || !submit.isConnected) return;
    const commit = unanswered ?? { plan: confirmed, key: newRequestKey(), tag: '' };
    await apply(commit, edits).catch((error) => {
      unanswered = commit.tag && isOutcomeUnknown(error) ? commit : null;
      for (const part of [...sets, folded, back]) part.inert = unanswered !== null;
      throw unanswered ? invalid(`${explain(error)} The change may have been saved. Try again: it is never made twice`) : error;
    });
    const failure = await followUp(confirmed);
    close();
    toast(`${confirmed.done()} ${failure}`.trim());
    window.dispatchEvent(new Event('changed'));
  });
  if (pages.length) show(0);
  else submit.click();
}

/** @type {(step: Step) => Promise<DryRun>} */
export const dryRun = ({ method, path, body }) => send(method, `${path}${path.includes('?') ? '&' : '?'}dryRun=true`, body);

/** Returns the present revision's tag. */
async function assertUnchanged(/** @type {Original | null} */ edits) {
  if (!edits) return '*';
  const conflict = new ApiError(412, 'Somebody else has changed this since you opened the form, so nothing was saved. Open it again to see their change');
  const { body, tag } = await getTagged(edits.path).catch((error) => { throw error.status === 404 ? conflict : error; });
  // A user's position moves when another is removed.
  if (JSON.stringify({ ...body, pos: 0 }) !== JSON.stringify({ ...edits.body, pos: 0 })) throw conflict;
  return tag;
}

/** @type {(commit: Commit, edits: Original | null) => Promise<void>} */
async function apply(commit, edits) {
  if (!commit.plan.step) return;
  const { method, path, body } = commit.plan.step;
  for (let attempt = 1; ; attempt += 1) {
    // A repeat skips the check, which would take its own change for somebody else's.
    commit.tag ||= await assertUnchanged(edits);
    try {
      await send(method, path, body, { 'If-Match': commit.tag, 'Idempotency-Key': commit.key });
      return;
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 412) || attempt === ATTEMPTS) throw error;
      commit.tag = '';
    }
  }
}

/** Returns a sentence if it fails after a commit. That is saved, so the form must not be sent again. */
async function followUp(/** @type {Plan} */ { step, followUp: next }) {
  try {
    if (next) await send(next.method, next.path, next.body);
    return '';
  } catch (error) {
    if (!step || !next) throw error;
    return `${next.failure} ${explain(error)}`;
  }
}
