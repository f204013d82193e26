// @ts-check
// Chooses an interval, with two handles on the ruler or two date fields, and downloads or protects it.

/** @import { Interval } from './recordings.js' */
/** @import { Ruler } from './ruler.js' */
/** @import { TimelineHost } from './timeline.js' */
import { element, write } from '../common/dom.js';
import { HOUR, SECOND, lengthText, localDate, parseLocalDate } from '../common/time.js';
import { ClipDownload } from './download.js';
import { Recordings, RecordingsError } from './recordings.js';
import { describeSlider, keyStep, place } from './ruler.js';
import { DATE_FORMATS } from './scale.js';

const CLIP_EDGES = /** @type {const} */ (['start', 'end']);

/** A field for a local date with seconds. */
export const dateField = () => element('input', '', { type: 'datetime-local', step: '1', required: '' });

export class ClipEditor {
  interval = { start: 0, end: 0 };
  #fields = { start: dateField(), end: dateField() };
  #handles = { start: ClipEditor.#handle('Start of the clip'), end: ClipEditor.#handle('End of the clip') };
  #shade = element('div', 'tl-shade');
  #button = element('button', 'tl-primary');
  #status = element('p', 'tl-status', { role: 'status' });
  #file = new ClipDownload();
  #isBusy = false;
  overlay = element('div', 'tl-selection', { hidden: '' }, this.#shade, this.#handles.start, this.#handles.end);
  form = element('form', 'tl-form tl-clip', { hidden: '', 'aria-label': 'Clip' },
    element('label', '', {}, element('span', '', {}, 'From'), this.#fields.start),
    element('label', '', {}, element('span', '', {}, 'To'), this.#fields.end), this.#button, this.#status, this.#file.root);

  /**
   * @param {Recordings} recordings
   * @param {Ruler} ruler
   * @param {TimelineHost} host
   * @param {() => number} position the date that is being watched
   */
  constructor(recordings, ruler, { name, protect }, position) {
    this.position = position;
    this.recordings = recordings;
    this.ruler = ruler;
    this.name = name;
    CLIP_EDGES.forEach((edge) => this.#listenTo(edge));
    this.form.addEventListener('submit', (event) => {
      event.preventDefault();
      this.#submit((interval) => this.#download(interval));
    });
    const note = element('input', '', { name: 'note', maxlength: '100', placeholder: 'Why it is protected', autocomplete: 'off' });
    // Enter would submit the form, which downloads.
    note.addEventListener('keydown', (event) => {
      if (event.key !== 'Enter') return;
      event.preventDefault();
      this.form.querySelector('button')?.click();
    });
    if (protect) this.#button.before(element('label', '', {}, element('span', '', {}, 'Note'), note));
    for (const [label, isProtected] of protect ? /** @type {const} */ ([['Protect', true], ['Unprotect', false]]) : []) {
      const button = element('button', 'tl-secondary', { type: 'button' }, label);
      button.onclick = () => protect && this.form.reportValidity() && this.#submit((interval) => protect(interval, isProtected, note.value.trim()));
      this.#button.before(button);
    }
  }

  /** @param {string} label */
  static #handle(label) {
    return element('div', 'tl-handle', { role: 'slider', tabindex: '0', 'aria-label': label });
  }

  /** @param {'start' | 'end'} edge */
  #listenTo(edge) {
    const [handle, field, { ruler }] = [this.#handles[edge], this.#fields[edge], this];
    let grip = 0;
    handle.addEventListener('pointerdown', ({ pointerId, clientX }) => {
      handle.setPointerCapture(pointerId);
      const { left, right } = handle.getBoundingClientRect();
      grip = clientX - (edge === 'start' ? right : left);
    });
    handle.addEventListener('pointermove', ({ pointerId, clientX }) => {
      if (handle.hasPointerCapture(pointerId)) this.#move(edge, ruler.dateAt(clientX - grip));
    });
    handle.addEventListener('keydown', (event) => {
      const step = keyStep(event, SECOND, ruler.scale);
      if (!step) return;
      event.preventDefault();
      this.#move(edge, Math.min(this.interval[edge] + step, ruler.scale.now()));
      ruler.scale.reveal(this.interval[edge]);
      ruler.on.moved();
    });
    // A date passes through odd values while it is typed, so the other field is left alone.
    field.addEventListener('input', () => {
      if (field.value) this.interval[edge] = parseLocalDate(field.value, this.position(), edge === 'end' ? this.interval.start : undefined);
      this.#status.textContent = '';
      this.draw();
    });
  }

  /** Opens the editor with an interval around a date. */
  open(/** @type {number} */ date) {
    const { scale } = this.ruler;
    const length = Math.min(scale.length / 5, HOUR);
    const end = Math.floor(Math.min(date + length / 2, scale.now()) / SECOND) * SECOND;
    this.form.hidden = this.overlay.hidden = false;
    this.#set({ start: end - Math.round(length / SECOND) * SECOND, end });
  }

  close() {
    this.form.hidden = this.overlay.hidden = true;
  }

  /** @type {(edge: 'start' | 'end', date: number) => void} */
  #move(edge, date) {
    const [{ start, end }, whole] = [this.interval, Math.round(date / SECOND) * SECOND];
    this.#set(edge === 'start' ? { start: Math.min(whole, end - SECOND), end } : { start, end: Math.max(whole, start + SECOND) });
  }

  /** @param {Interval} interval */
  #set(interval) {
    this.interval = interval;
    for (const edge of CLIP_EDGES) this.#fields[edge].value = localDate(interval[edge]);
    this.#status.textContent = '';
    this.draw();
  }

  draw() {
    if (this.form.hidden) return;
    const [{ scale }, { start, end }] = [this.ruler, this.interval];
    const share = (/** @type {number} */ date) => Math.min(Math.max(scale.share(date), 0), 1);
    place(this.#shade, share(start), share(Math.max(start, end)));
    for (const edge of CLIP_EDGES) {
      const [handle, date] = [this.#handles[edge], this.interval[edge]];
      place(handle, share(date));
      if (handle.dataset.date !== String(date)) describeSlider(handle, scale, date);
      handle.dataset.date = String(date);
    }
    this.#fields.end.setCustomValidity(end > start ? '' : 'The end must be after the start.');
    const label = end > start ? `Download ${lengthText(end - start)}` : 'Download';
    write(this.#button, label);
  }

  /** @param {(interval: Interval) => Promise<string>} act returns the outcome in words */
  async #submit(act) {
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#status.textContent = 'Preparing…';
    try {
      this.#status.textContent = await act({ ...this.interval });
    } catch (error) {
      this.#status.textContent = RecordingsError.explain(error);
    }
    this.#isBusy = false;
  }

  /**
   * Downloads the file, and returns what the viewer should know about it.
   * @param {Interval} interval
   */
  async #download(interval) {
    const parameters = Recordings.parameters(interval);
    const link = await this.recordings.ask('link', parameters);
    const url = new URL(`get?${(await link.json()).query}&${new URLSearchParams(parameters)}&gaps=skip&audio=aac`, link.url);
    const headers = await ClipEditor.#chooseFormat(url);
    if (!headers) return 'Nothing is recorded in this interval.';
    const [start, end] = ['weft-start', 'weft-end'].map((name) => Date.parse(headers.get(name) || ''));
    const name = `${this.name}_${localDate(start)}.mp4`.replace(/[/:\\*?"<>|]/g, '-');
    this.#status.textContent = 'Downloading…';
    const outcome = await this.#file.save(url, name, Number(headers.get('content-length')));
    const missing = headers.get('weft-missing-nodes');
    const warning = missing ? ` Footage may be missing from it: no answer from node ${missing}.` : '';
    const rest = this.recordings.footage.find((one) => Math.min(one.end, interval.end) - Math.max(one.start, end) > 5 * SECOND);
    if (rest) {
      this.#set({ start: end + 1, end: interval.end });
      return `The file ends at ${DATE_FORMATS.second.format(end)}, where the tracks change. Download again for the rest.${warning}`;
    }
    const gaps = Number(headers.get('weft-gap-count'));
    const ends = /** @type {const} */ ([['first', start - interval.start], ['last', interval.end - end]]);
    const lacking = ends.filter(([, length]) => length >= SECOND).map(([which, length]) => `the ${which} ${lengthText(length)}`);
    const lack = lacking.length ? ` It lacks ${lacking.join(' and ')}, where there is no footage.` : '';
    return `${outcome}${lack}${gaps ? ` It skips ${gaps === 1 ? 'one gap' : `${gaps} gaps`}.` : ''}${warning}`;
  }

  /** Sets the first format that the server can deliver, and returns its headers. Plain MP4 is limited in length. */
  static async #chooseFormat(/** @type {URL} */ url) {
    for (const format of ['mp4', 'fmp4']) {
      url.searchParams.set('format', format);
      try {
        return (await Recordings.fetch(url, { method: 'HEAD', cache: 'no-store' })).headers;
      } catch (error) {
        const status = error instanceof RecordingsError ? error.status : 0;
        if (status === 404) return null;
        if (status !== 400) throw error;
      }
    }
    throw new RecordingsError('Recordings in MPEG-TS cannot be downloaded here.', 400);
  }
}
