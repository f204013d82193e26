// @ts-check
// Reads the field "Other path" of a permission. People know cameras by their titles, but a permission needs a path.

/** @import { Child, Viewer } from '../types.js' */
import { get } from '../shell/api.js';
import { invalid } from '../shell/change.js';
import { alert } from '../shell/dom.js';
import { toQuery } from '../shell/route.js';
import { learnTitles } from '../shell/titles.js';

/** @type {(text: string) => Promise<{ path: string, warning?: Child }>} */
export async function resolveOtherPath(text) {
  if (!text || text.startsWith('~')) return { path: text };
  /** @type {Viewer} */
  const { items } = await get(`v3/viewer/paths${toQuery({ search: text })}`);
  learnTitles(items);
  if (items.some(({ name }) => name === text)) return { path: text };
  const titled = items.filter(({ title }) => title.toLowerCase() === text.toLowerCase());
  if (titled.length === 1) return { path: titled[0].name };
  const paths = titled.map(({ name }) => name).join(', ');
  if (paths) throw invalid(`Several cameras are named ${text}. Enter one of their paths: ${paths}`);
  if (!/^[\w./-]+$/.test(text)) throw invalid(`No camera is named ${text}, and no path can have that name`);
  return { path: text, warning: alert('warning', `No camera has the path ${text} yet, so that grants nothing today.`) };
}
