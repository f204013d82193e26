// @ts-check
// Puts the node's plan for a change into sentences. It begins with what the change takes away or opens.

/** @import { Child, DryRun, Effect, Plan } from '../types.js' */
import { differences } from './differences.js';
import { alert, h } from './dom.js';
import { effectText, withoutKeys } from './effects.js';
import { sentence } from './format.js';
import { loadTitles, titleOf } from './titles.js';

/** The effects that a form's user has not asked for. A form about users hides those that it says itself. */
const SURPRISES = [
  'userAdded',
  'userRemoved',
  'passwordChanged',
  'passwordRemoved',
  'accessGained',
  'accessLost',
  'pathCovered',
  'pathUncovered',
  'renditionOpened',
  'renditionLeft',
  'linkEnded',
  'defaultOverridden',
  'footageInherited',
];

/** The effects that delete something, or may. */
const LOSSES = ['pathRemoved', 'footageExpires', 'footageUnknown'];

/** @type {(effect: Effect) => string[]} */
const pathsOf = ({ path, paths = [] }) => (path ? [path, ...paths] : paths);

/** @type {(effect: Effect, warnings: string[]) => string} */
function stateOf({ kind, user, actions = [], text }, warnings) {
  const opensToAll = kind === 'accessGained' && user === 'any';
  const removesAdministrator = kind === 'accessLost' && actions.includes('api');
  if (LOSSES.includes(kind) || opensToAll || removesAdministrator) return 'error';
  return SURPRISES.includes(kind) || warnings.includes(text) ? 'warning' : '';
}

/** @type {(effect: Effect, title: (path: string) => string) => string} */
function withTitles(effect, title) {
  const replace = (/** @type {string} */ quoted) => {
    const name = quoted.slice(1, -1);
    return name !== effect.user && pathsOf(effect).includes(name) ? `“${title(name)}”` : quoted;
  };
  // A camera and its sub stream have the same title here.
  return withoutKeys(effect.text.replace(/`[^`]*`/g, replace).replace(/(“[^”]*”), \1/g, '$1'));
}

/**
 * Returns each consequence once. The changed keys are folded away if a form has put them into words.
 * @type {(run: DryRun, plan?: Pick<Plan, 'hides' | 'titles'>) => Promise<Child>}
 */
export async function consequences({ plan: effects = [], warnings, differences: keys }, plan) {
  const { hides, titles = new Map() } = plan ?? {};
  await loadTitles(effects.flatMap((effect) => pathsOf(effect).slice(0, 10)));
  const title = (/** @type {string} */ path) => titles.get(path) ?? titleOf(path);
  // It is no news that a camera's viewers get its own sub stream.
  const isOwn = (/** @type {Effect} */ effect) =>
    effect.kind === 'renditionOpened' && pathsOf(effect).every((path) => titles.has(path));
  /** The state of each sentence. @type {Map<string, string>} */
  const sentences = new Map();
  for (const effect of effects.filter((one) => !hides?.(one) && !isOwn(one))) {
    sentences.set(effectText(effect, title) ?? withTitles(effect, title), stateOf(effect, warnings));
  }
  for (const text of warnings) {
    if (!effects.some((effect) => effect.text === text)) sentences.set(withoutKeys(text), 'warning');
  }
  return [
    [...sentences].map(([text, state]) => (state ? alert(state, sentence(text)) : h('p', {}, sentence(text)))),
    keys.length > 0 && h('details', { open: !plan }, h('summary', {}, 'Changed keys'), differences(keys)),
  ];
}

/** Stacks the parts of a review, with its alerts on top. */
export function worstFirst(/** @type {Child[]} */ ...parts) {
  const stack = h('div.stack', {}, parts);
  for (const state of ['warning', 'error']) stack.prepend(...stack.querySelectorAll(`:scope > [data-state=${state}]`));
  return stack;
}
