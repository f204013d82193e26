// @ts-check
// Holds data that a page requests by itself, and redraws the page when it arrives.

import { explain } from './api.js';
import { redraw } from './dom.js';

/**
 * It is loaded once for each key.
 * @template T
 */
export class Loaded {
  /** @type {T | null} */
  value = null;
  error = '';
  #key = '';
  #requests = 0;

  /** @type {(key: string, load: () => Promise<T>) => this} */
  use(key, load) {
    if (key === this.#key) return this;
    this.#key = key;
    this.#requests += 1;
    const request = this.#requests;
    const settle = (/** @type {{ value?: T, error: string }} */ outcome) => {
      if (key === this.#key && request === this.#requests) Object.assign(this, outcome);
      redraw();
    };
    load().then((value) => settle({ value, error: '' }), (error) => settle({ error: explain(error) }));
    return this;
  }

  clear() {
    [this.value, this.error, this.#key] = [null, '', ''];
  }
}
