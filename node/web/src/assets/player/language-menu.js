// @ts-check
// The player's menu of audio languages.

import { element } from '../common/dom.js';
import { findLanguage, languageName } from '../common/languages.js';

export class LanguageMenu {
  root = element('select', '', { part: 'languages', 'aria-label': 'Audio language', hidden: '' });
  /** The options and the choice that are drawn, as text. */
  #drawn = '';

  /** @param {(language: string) => void} choose */
  constructor(choose) {
    this.root.onchange = () => choose(this.root.value);
  }

  /** @type {(languages: string[], wanted: string) => void} */
  draw(languages, wanted) {
    const chosen = findLanguage(languages, wanted) ?? languages[0] ?? '';
    const state = `${languages} ${chosen}`;
    // A redraw would close the menu while the viewer chooses.
    if (state === this.#drawn) return;
    this.#drawn = state;
    this.root.replaceChildren(...languages.map((tag) => new Option(languageName(tag), tag, false, tag === chosen)));
    this.root.hidden = !languages.length;
  }
}
