// @ts-check
// Downloads a clip, and shows the progress.

import { element } from '../common/dom.js';
import { MINUTE } from '../common/time.js';
import { Recordings, RecordingsError } from './recordings.js';

/** The page holds a file until it is complete, so a larger one is left to the browser's downloads. */
const PAGE_DOWNLOAD_BYTES_MAX = 200e6;

export class ClipDownload {
  #bar = element('progress', '', { 'aria-label': 'Download' });
  #amount = element('span');
  #cancel = element('button', 'tl-cancel', { type: 'button' }, 'Cancel');
  root = element('div', 'tl-progress', { hidden: '' }, this.#bar, this.#amount, this.#cancel);

  /**
   * Saves a file, and returns the outcome in words.
   * @param {URL} url
   * @param {string} name
   * @param {number} length 0 if it is unknown
   */
  async save(url, name, length) {
    const saveAs = (/** @type {string} */ href) => element('a', '', { href, download: name }).click();
    if (!length || length > PAGE_DOWNLOAD_BYTES_MAX) {
      saveAs(url.href);
      return 'The download has started. The browser’s list of downloads shows its progress.';
    }
    const abort = new AbortController();
    const { signal } = abort;
    this.#cancel.onclick = () => abort.abort();
    window.addEventListener('beforeunload', (event) => event.preventDefault(), { signal });
    this.#show(0, length);
    this.root.scrollIntoView({ block: 'nearest' });
    try {
      const file = URL.createObjectURL(await this.#read(await Recordings.fetch(url, { signal, cache: 'no-store' }), length));
      saveAs(file);
      setTimeout(() => URL.revokeObjectURL(file), MINUTE);
      return 'The clip is downloaded.';
    } catch (error) {
      if (error instanceof RecordingsError) throw error;
      throw new RecordingsError(signal.aborted ? 'The download was cancelled.' : 'The download was cut off. Try again.');
    } finally {
      abort.abort();
      this.root.hidden = true;
    }
  }

  /** @type {(response: Response, expected: number) => Promise<Blob>} */
  #read({ body, headers }, expected) {
    // A recording in progress has grown since it was measured.
    const length = Number(headers.get('content-length')) || expected;
    let received = 0;
    const counter = new TransformStream({
      transform: (bytes, output) => {
        received += bytes.length;
        this.#show(received, length);
        output.enqueue(bytes);
      },
    });
    return new Response(body?.pipeThrough(counter), { headers: { 'Content-Type': 'video/mp4' } }).blob();
  }

  /** @type {(received: number, length: number) => void} */
  #show(received, length) {
    this.root.hidden = false;
    this.#bar.value = received / length;
    this.#amount.textContent = `${(received / 1e6).toFixed(1)} of ${(length / 1e6).toFixed(1)} MB`;
  }
}
