// @ts-check
// Puts the node's plan for a change into sentences.

/** @import { Child, DryRun, Effect, Plan } from '../types.js' */
import { differences } from './differences.js';
import { alert, h } from './dom.js';
import { sentence } from './format.js';
import { loadTitles, titleOf } from './titles.js';

/** The effects in a plan that a form's user has not asked for. */
const SURPRISES = ['passwordRemoved', 'pathCovered', 'pathUncovered', 'renditionOpened', 'renditionLeft', 'linkEnded', 'defaultOverridden', 'footageInherited'];

/** The effects that delete footage, or may. */
const LOSSES = ['footageExpires', 'footageUnknown'];

/** @type {(effect: Effect) => string[]} */
const pathsOf = ({ path, paths = [] }) => (path ? [path, ...paths] : paths);

/**
 * Returns each consequence once. The changed keys are folded away if a form has put them into words.
 * @type {(runs: DryRun[], plan?: Pick<Plan, 'hides' | 'titles'>) => Promise<Child>}
 */
export async function consequences(runs, plan) {
  const { hides, titles = new Map() } = plan ?? {};
  const effects = runs.flatMap(({ plan = [] }) => plan);
  await loadTitles(effects.flatMap((effect) => pathsOf(effect).slice(0, 10)));
  const warnings = runs.flatMap((run) => run.warnings);
  /** The state of each sentence. @type {Map<string, string>} */
  const sentences = new Map();
  // It is no news that a camera's viewers get its own sub stream.
  const isOwn = (/** @type {Effect} */ effect) => effect.kind === 'renditionOpened' && pathsOf(effect).every((path) => titles.has(path));
  for (const effect of effects.filter((one) => !hides?.(one) && !isOwn(one))) {
    const { kind, text, user } = effect;
    const withTitle = (/** @type {string} */ quoted) => {
      const name = quoted.slice(1, -1);
      return name !== user && pathsOf(effect).includes(name) ? `“${titles.get(name) ?? titleOf(name)}”` : quoted;
    };
    // A camera and its sub stream have the same title here.
    const words = text.replace(/`[^`]*`/g, withTitle).replace(/(“[^”]*”), \1/g, '$1');
    sentences.set(words, LOSSES.includes(kind) ? 'error' : SURPRISES.includes(kind) || warnings.includes(text) ? 'warning' : '');
  }
  for (const text of warnings) if (!effects.some((effect) => effect.text === text)) sentences.set(text, 'warning');
  const keys = runs.flatMap((run) => run.differences);
  return [
    [...sentences].map(([text, state]) => (state ? alert(state, sentence(text)) : h('p', {}, sentence(text)))),
    keys.length > 0 && h('details', { open: !plan }, h('summary', {}, 'Changed keys'), differences(keys)),
  ];
}
