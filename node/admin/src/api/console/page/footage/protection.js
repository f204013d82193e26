// @ts-check
// Protects footage from deletion, and lists what is protected.

/** @import { Child, ProtectedFootage } from '../types.js' */
import { confirmAction } from '../shell/actions.js';
import { explain, get, inUrl, post } from '../shell/api.js';
import { alert, h, panel, redraw } from '../shell/dom.js';
import { count, time } from '../shell/format.js';
import { table } from '../shell/lists.js';
import { Loaded } from '../shell/loaded.js';
import { href, toQuery } from '../shell/route.js';
import { titleOf } from '../shell/titles.js';

export class ProtectionList {
  /** @type {Loaded<{ items: ProtectedFootage[], gaps: Set<string> }>} */
  #loaded = new Loaded();
  #requests = new AbortController();

  /** Loads the list for these paths, unless it has it. */
  of(/** @type {string[]} */ paths) {
    this.#loaded.use(JSON.stringify(paths), () => {
      this.#requests.abort();
      this.#requests = new AbortController();
      return loadProtected(paths, this.#requests.signal);
    });
    return this;
  }

  clear() {
    this.#requests.abort();
    this.#loaded.clear();
  }

  get intervals() { return this.#loaded.value?.items.map(intervalOf) ?? []; }

  /**
   * Returns the outcome in words.
   * @type {(path: string, interval: { start: number, end: number }, isProtected: boolean, note: string) => Promise<string>}
   */
  async change(path, { start, end }, isProtected, note) {
    const query = toQuery({ start: new Date(start).toISOString(), end: new Date(end).toISOString(), note });
    const request = async (/** @type {string} */ verb) => {
      const { segments } = await post(`v3/recordings/${verb}/${inUrl(path)}${query}`).finally(() => this.clear());
      redraw();
      return count(segments, 'segment');
    };
    const later = end > Date.now() ? `, and all that is recorded until ${time(new Date(end).toISOString())}` : '';
    if (isProtected) return request('protect').then((segments) => `Protected from deletion: ${segments}${later}.`, explain);
    const isMeant = (/** @type {ProtectedFootage} */ one) => one.path === path && Date.parse(one.start) === start && Date.parse(one.end) === end;
    const notes = (this.#loaded.value?.items ?? []).filter(isMeant).flatMap((one) => one.notes.map((it) => `“${it.note}”`));
    const [from, to] = [start, end].map((date) => time(new Date(date).toISOString()));
    const effect = [
      h('p', {}, `${notes.join(', ') || 'The clip'} of ${titleOf(path)}, from ${from} to ${to}, is no longer protected.`),
      h('p', {}, 'Its footage is deleted once it is older than its retention, unless another protection needs it.'),
    ];
    confirmAction('End the protection?', 'Unprotect', effect, async () => `No longer protected: ${await request('unprotect')}.`);
    return '';
  }

  /** @returns {Child} */
  panel() {
    const { items = [], gaps = [] } = this.#loaded.value ?? {};
    /** @type {(path: string, at: string, text: string) => HTMLElement} */
    const link = (path, at, text) => h('div', {}, h('a', { href: href('path', { path, at }) }, text));
    return [
      [...gaps].map((cause) => alert('warning', `The list of protected footage may be incomplete. ${cause}`)),
      items.length > 0 && panel('Protected footage', null, table(items, ({ path, start, end, notes }) => `${path} ${start} ${end} ${notes[0]?.note}`, [
        { title: 'Note', kind: 'wide', cell: ({ path, start, notes }) => link(path, start, notes[0]?.note ?? 'No note') },
        { title: 'Camera', cell: ({ path }) => titleOf(path) },
        { title: 'From', cell: ({ start }) => time(start) },
        { title: 'To', cell: ({ end }) => time(end) },
        { title: 'Action', kind: 'wide actions', cell: (one) => h('div.buttons', {}, h('button', { onclick: () => this.change(one.path, intervalOf(one), false, '') }, 'Unprotect…')) },
      ])),
    ];
  }
}

const intervalOf = (/** @type {ProtectedFootage} */ { start, end }) => ({ start: Date.parse(start), end: Date.parse(end) });

/** Asks for one page at a time, because the nodes read their files for each. */
async function loadProtected(/** @type {string[]} */ paths, /** @type {AbortSignal} */ signal) {
  /** @type {ProtectedFootage[]} */
  const items = [];
  const gaps = new Set();
  for (const path of paths) {
    try {
      for (let start = ''; start !== null;) {
        const page = await get(`v3/recordings/protected/${inUrl(path)}${toQuery({ start })}`, signal);
        for (const item of page.items) items.push({ ...item, path });
        for (const holder of page.missingNodes) gaps.add(`There is no answer from ${holder}.`);
        start = page.next;
      }
    } catch (error) {
      gaps.add(explain(error));
    }
  }
  return { items: items.sort((a, b) => Date.parse(b.start) - Date.parse(a.start)), gaps };
}
