// @ts-check
// Shows the list of problems. The node decides what is wrong; pages only choose which entries concern them.

/** @import { Child, Frame, Problem } from '../types.js' */
import { isCluster } from '../shell/connection.js';
import { h, panel } from '../shell/dom.js';
import { age, count, number, sentence, time } from '../shell/format.js';
import { href, nodeLink, pathLink } from '../shell/route.js';

/** The most subjects or nodes that an entry names. */
const NAMES_MAX = 8;

/** The problems that somebody should act on. */
export const urgent = (/** @type {Frame} */ frame) => frame.problems.filter(({ severity }) => severity !== 'note');

/** @type {(problem: Problem, type: string, name: string) => boolean} */
export const isAbout = ({ subject, paths = [] }, type, name) => (subject.type === type ? subject.names : type === 'path' ? paths : []).includes(name);

/** The number of urgent problems, as a link to the whole list. */
export function problemBadge(/** @type {number | null} */ total) {
  return total !== null && h('a.badge', { href: href('overview'), 'data-state': total ? 'error' : 'ok' }, total ? count(total, 'problem') : 'No problems');
}

/** @type {(frame: Frame, isShown?: (problem: Problem) => boolean) => Child} */
export function problemPanel(frame, isShown = () => true) {
  const problems = frame.problems.filter(isShown);
  return problems.length > 0 && panel('Problems', null, h('ol.events.problems', {}, problems.map((problem) => entry(problem, frame))));
}

/** @type {(problem: Problem, frame: Frame) => Child} */
function entry({ code, severity, title, subject, nodes, since, cause, remedy }, frame) {
  const link = subject.type === 'path' ? pathLink : subject.type === 'node' && isCluster() ? nodeLink : String;
  const showsNodes = subject.type !== 'node' && nodes.length > 0 && isCluster();
  return h('li', { 'data-key': `${code} ${subject.names[0]}`, 'data-state': severity, 'data-code': code },
    h('span', {}, `${title}: `, names(subject.names, subject.omitted, link), showsNodes && [' on ', names(nodes, 0, nodeLink)]),
    h('time', { datetime: since, title: `Since ${time(since)}` }, `for ${age(since, frame.time)}`),
    h('small', {}, `${sentence(cause)} ${sentence(remedy)}`));
}

/** @type {(all: string[], omitted: number, link: (name: string) => Child) => Child} */
function names(all, omitted, link) {
  const more = Math.max(0, all.length - NAMES_MAX) + omitted;
  return [all.slice(0, NAMES_MAX).map((name, index) => [index > 0 && ', ', link(name)]), more > 0 && ` and ${number(more)} more`];
}
