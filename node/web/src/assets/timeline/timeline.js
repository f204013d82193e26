// @ts-check
// The timeline of a path's recordings, for the HLS page and the console. A page shows `root` below its player,
// which also plays the recordings. It stays hidden until there are some that the viewer may play.

/** @import { WeftPlayer } from '../player/element.js' */
/** @import { Interval } from './recordings.js' */
import { element, write } from '../common/dom.js';
import { setIcon } from '../common/icons.js';
import { MINUTE, SECOND, lengthText, localDate, parseLocalDate } from '../common/time.js';
import { ClipEditor, dateField } from './clip.js';
import { FootagePictures } from './pictures.js';
import { FramePreview } from './preview.js';
import { Recordings, RecordingsError } from './recordings.js';
import { LIVE_WITHIN, REPLAY_RATES, Replay } from './replay.js';
import { Ruler, describeSlider, keyStep } from './ruler.js';
import { DATE_FORMATS, TimeScale } from './scale.js';

/**
 * @typedef {object} TimelineHost
 * @property {WeftPlayer} player
 * @property {string} name the camera, for file names
 * @property {(route: string) => URL} url the URL of a playback route, which names the path
 * @property {() => Record<string, string>} headers the viewer's credentials
 * @property {() => void} [changed] called when the timeline appears, or a replay starts or ends
 * @property {(interval: Interval, isProtected: boolean, note: string) => Promise<string>} [protect] returns the outcome in words
 */

/** How often to ask for new footage, and for all footage in the view, which may have been deleted. */
const [REFRESH_NEWEST, REFRESH_VIEW] = [10 * SECOND, 2 * MINUTE];

export class Timeline {
  root = element('section', 'tl', { hidden: '', 'aria-label': 'Recordings' });
  #time = element('time');
  #day = element('small');
  #zoom = element('span', 'tl-zoom');
  #note = element('p', 'tl-status', { role: 'status' });
  #date = dateField();
  #jump = element('form', 'tl-form tl-jump', { hidden: '' },
    element('label', '', {}, element('span', '', {}, 'Go to'), this.#date), element('button', 'tl-primary', {}, 'Go'));
  #rate = element('select', 'tl-rate', { 'aria-label': 'Speed' }, ...REPLAY_RATES.map((rate) => new Option(`${rate}×`, String(rate))));
  #buttons = {
    previous: this.#button('tl-previous', () => this.#seekEvent(-1)),
    next: this.#button('tl-next', () => this.#seekEvent(1)),
    pause: this.#button('tl-pause', () => this.togglePause()),
    date: this.#button('tl-date', () => this.#toggle(this.#jump)),
    sound: this.#button('tl-sound', () => this.toggleSound()),
    earlier: this.#button('tl-earlier', () => this.#pan(-1)),
    later: this.#button('tl-later', () => this.#pan(1)),
    longer: this.#button('tl-longer', () => this.#step(1)),
    shorter: this.#button('tl-shorter', () => this.#step(-1)),
    clip: this.#button('tl-save', () => this.#toggle(this.clip.form)),
    live: this.#button('tl-live', () => this.goLive()),
  };
  /** The times of the next requests, by `performance.now()`. */
  #due = { newest: 0, view: Infinity };
  #isLoading = false;
  #failure = '';
  #searches = 0;
  /** The position at the last draw, and the last date to which a drag has sought. */
  #last = { position: 0, dragged: 0 };
  #timer = setInterval(() => this.#tick(), 100);

  /** @param {TimelineHost} host */
  constructor(host) {
    this.host = host;
    this.recordings = new Recordings(host.url, host.headers);
    this.replay = new Replay(this.recordings, host.player);
    this.scale = new TimeScale(() => this.recordings.now());
    this.preview = new FramePreview(this.recordings);
    this.ruler = new Ruler(this.scale, {
      seek: (date) => this.seek(date), moved: () => this.#moved(), pointed: (date) => this.preview.show(date, this.scale.length),
    });
    this.clip = new ClipEditor(this.recordings, this.ruler, host, () => this.position);
    this.pictures = new FootagePictures(this.recordings, () => this.#toggle(this.clip.form));
    this.#assemble();
    this.ruler.slider.addEventListener('keydown', (event) => this.#press(event));
    this.replay.video.addEventListener('seeking', () => this.#draw());
    this.#rate.addEventListener('change', () => this.replay.setRate(Number(this.#rate.value)));
    this.#jump.addEventListener('submit', (event) => {
      event.preventDefault();
      this.seek(parseLocalDate(this.#date.value, this.position));
      this.#toggle(this.#jump);
      this.ruler.slider.focus();
    });
    for (const [form, button] of /** @type {const} */ ([[this.#jump, this.#buttons.date], [this.clip.form, this.#buttons.clip]])) {
      form.addEventListener('keydown', ({ key }) => {
        if (key !== 'Escape') return;
        this.#toggle(form);
        button.focus();
      });
    }
    this.#tick();
  }

  /** @type {(classes: string, onclick: () => void) => HTMLButtonElement} */
  #button(classes, onclick) {
    return Object.assign(element('button', classes, { type: 'button' }), { onclick });
  }

  #assemble() {
    const { pause, date, sound, earlier, later, longer, shorter, clip, live, previous, next } = this.#buttons;
    setIcon(previous, 'previous', 'Previous event');
    setIcon(next, 'next', 'Next event');
    setIcon(earlier, 'earlier', 'Show earlier times');
    setIcon(later, 'later', 'Show later times');
    setIcon(longer, 'longer', 'Zoom out');
    setIcon(shorter, 'shorter', 'Zoom in');
    setIcon(clip, 'clip', this.host.protect ? 'Download or protect a clip' : 'Download a clip');
    date.title = 'Go to a date';
    date.append(this.#time, this.#day);
    this.ruler.root.append(this.clip.overlay);
    this.ruler.tip.prepend(this.preview.canvas);
    const view = element('div', 'tl-view', {}, previous, next, earlier, longer, this.#zoom, shorter, later, clip);
    this.root.append(element('div', 'tl-bar', {}, this.ruler.root, pause, sound, this.#rate, date, view, live), this.#jump, this.clip.form, this.#note, this.pictures.root);
  }

  /** The date of the frame on the screen. */
  get position() {
    if (this.replay.isActive) return this.replay.date;
    const { transport, facts, video } = this.host.player;
    return (transport && facts.date?.(video.currentTime)) || this.scale.now();
  }

  /** Plays from a date, or from the next footage after it. */
  seek(/** @type {number} */ date) {
    // A link may open before the node has told its time, and the browser's clock may be behind.
    if (this.recordings.knowsTime && date > this.scale.now() - LIVE_WITHIN) return this.goLive();
    const wasLive = !this.replay.isActive;
    this.replay.seek(Math.max(date, 0));
    this.scale.reveal(date);
    if (wasLive) this.host.changed?.();
    return this.#moved(true);
  }

  goLive() {
    const wasLive = !this.replay.isActive;
    this.replay.stop();
    this.scale.end = Infinity;
    if (!wasLive) this.host.changed?.();
    this.#moved(true);
  }

  togglePause() {
    const { player } = this.host;
    if (player.paused) player.play();
    else player.pause();
    if (!player.paused && player.trouble) player.reload();
    this.#draw();
  }

  toggleSound() {
    this.replay.video.muted = !this.replay.video.muted;
    this.#draw();
  }

  /** Looks for recordings again, because the viewer's credentials have changed. */
  retry() {
    this.#due.newest = 0;
  }

  close() {
    clearInterval(this.#timer);
    this.pictures.show(null);
    this.replay.stop();
  }

  /** Opens or closes one of the two forms. */
  #toggle(/** @type {HTMLFormElement} */ form) {
    const opens = form.hidden;
    this.#jump.hidden = !(opens && form === this.#jump);
    if (opens && form === this.clip.form) this.clip.open(this.#visiblePosition());
    else this.clip.close();
    this.#date.value = localDate(this.position);
    if (!this.#jump.hidden) this.#date.focus();
    this.#draw();
  }

  #visiblePosition() {
    const { position, scale } = this;
    return position >= scale.start && position <= scale.end ? position : scale.date(0.5);
  }

  /** The event before or after the position. Going back skips one that has only just begun. */
  #event(/** @type {number} */ direction) {
    const { position, recordings: { events } } = this;
    return direction < 0 ? events.findLast(({ start }) => start < position - 3 * SECOND) : events.find(({ start }) => start > position + SECOND);
  }

  #seekEvent(/** @type {number} */ direction) {
    const event = this.#event(direction);
    if (event) this.seek(event.start);
  }

  #pan(/** @type {number} */ direction) {
    this.scale.end += (direction * this.scale.length) / 2;
    this.#moved();
  }

  #step(/** @type {number} */ direction) {
    const { scale } = this;
    const staysLive = scale.followsNow && !this.replay.isActive;
    scale.zoom(scale.level(direction) || scale.length, this.#visiblePosition());
    if (staysLive) scale.end = Infinity;
    this.#moved();
  }

  /** @param {KeyboardEvent} event */
  #press(event) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const { scale, recordings: { footage } } = this;
    const [step, { key }] = [keyStep(event, 10 * SECOND, scale), event];
    if (step) {
      // A seek into a gap moves forward, so going back has to cross the gap.
      const date = this.position + step;
      const before = step < 0 && footage.findLast(({ start }) => start <= date);
      this.seek(before && before.end < date ? Math.max(before.start, before.end + step) : date);
    } else if (key === 'Home') this.seek(scale.start);
    else if (key === 'End') this.goLive();
    else if (key === 'p' || key === 'n') this.#seekEvent(key === 'p' ? -1 : 1);
    else if (key === '+' || key === '=') this.#step(-1);
    else if (key === '-') this.#step(1);
    else return;
    event.preventDefault();
  }

  /** Redraws after the viewer's input, and loads the view once that pauses. */
  #moved(hasSought = false) {
    if (this.ruler.dragged === null) this.#due.view = performance.now() + 150;
    this.#draw(hasSought);
  }

  #tick() {
    if (document.hidden) return;
    if (!this.#isLoading && Math.min(this.#due.newest, this.#due.view) <= performance.now()) this.#refresh();
    if (this.root.hidden) return;
    const { ruler: { dragged }, replay, scale, position } = this;
    if (dragged !== null && dragged !== this.#last.dragged && !replay.isSeeking && dragged < scale.now() - LIVE_WITHIN) {
      this.#last.dragged = dragged;
      this.seek(dragged);
    }
    // The view follows a replay that leaves it, but not one that the viewer has panned away from.
    if (replay.isActive && position > scale.end && this.#last.position <= scale.end) {
      scale.reveal(position);
      this.#moved();
    }
    this.#draw();
  }

  async #refresh() {
    const { recordings, scale } = this;
    const isWhole = this.#due.view <= performance.now();
    const view = { start: scale.start, end: scale.end + SECOND };
    // Events and gaps only annotate the footage, so a failure to load them must not hide it.
    const load = (/** @type {Interval} */ interval) => Promise.all([recordings.load(interval), recordings.loadEvents(interval).catch(() => {})]);
    this.#isLoading = true;
    this.#due = { newest: performance.now() + REFRESH_NEWEST, view: isWhole ? performance.now() + REFRESH_VIEW : this.#due.view };
    try {
      if (this.root.hidden) await this.#discover();
      else if (isWhole) await Promise.all([load(view), recordings.loadGaps(view).catch(() => {})]);
      else if (scale.followsNow) await load({ start: scale.now() - MINUTE, end: scale.now() + MINUTE });
      this.#failure = '';
    } catch (error) {
      this.#failure = RecordingsError.explain(error);
      if (isWhole) this.#due.view = this.#due.newest;
      const isRefused = error instanceof RecordingsError && error.isFinal;
      if (isRefused && this.#due.newest > 0) this.#due = { newest: Infinity, view: Infinity };
    }
    this.#isLoading = false;
  }

  /** Shows the timeline if there are recordings. Most paths never have any, so it asks ever less often. */
  async #discover() {
    const { recordings, scale } = this;
    this.#searches += 1;
    this.#due.newest = performance.now() + Math.min(this.#searches ** 2, 30) * REFRESH_NEWEST;
    const newest = await recordings.newest();
    if (!newest) return;
    if (newest.end < scale.date(0.2)) scale.end = newest.end + scale.length / 5;
    this.root.hidden = false;
    this.host.player.dataset.timeline = '';
    this.#due.newest = performance.now() + REFRESH_NEWEST;
    this.host.changed?.();
    this.#moved(true);
  }

  /** Explains the last gap in the view, also to those who cannot point at it. */
  #latestGap() {
    const { recordings, scale } = this;
    const gap = recordings.gaps.findLast(({ start, end }) => end > scale.start && start < scale.end);
    return gap && `No footage for ${lengthText(gap.end - gap.start)} from ${DATE_FORMATS.full.format(gap.start)}: ${gap.reason}.`;
  }

  #draw(hasSought = false) {
    const { replay, ruler, scale, recordings, host: { player } } = this;
    const { pause, sound, date, clip, later, longer, shorter, live, previous, next } = this.#buttons;
    const position = ruler.dragged ?? this.position;
    this.#last.position = position;
    this.root.classList.toggle('tl-past', replay.isActive || ruler.dragged !== null);
    this.root.classList.toggle('tl-seeking', replay.isSeeking);
    ruler.draw(recordings, position);
    this.clip.draw();
    if (ruler.dragged === null) this.pictures.show(replay.isActive && replay.lacksDecoder ? position : null);
    // A screen reader announces every change of the focused slider.
    if (hasSought || document.activeElement !== ruler.slider) describeSlider(ruler.slider, scale, position, replay.isActive ? '' : 'Live');
    this.#time.dateTime = new Date(position).toISOString();
    const absent = recordings.missingNodes && `Footage may be missing: no answer from node ${recordings.missingNodes}.`;
    for (const [target, text] of /** @type {const} */ ([
      [this.#time, DATE_FORMATS.second.format(position)], [this.#day, DATE_FORMATS.zonedDay.format(position)],
      [this.#zoom, lengthText(scale.length)], [this.#note, this.#failure || absent || this.#latestGap() || (replay.isActive && player.facts.hasVideo === false ? 'Audio only.' : '')],
      [live, replay.isActive ? 'Go live' : 'Live'],
    ])) write(target, text);
    setIcon(pause, player.paused ? 'play' : 'pause', player.paused ? 'Play' : 'Pause');
    setIcon(sound, replay.video.muted ? 'muted' : 'heard', replay.video.muted ? 'Unmute' : 'Mute');
    pause.hidden = sound.hidden = this.#rate.hidden = !replay.isActive;
    if (!replay.isActive) this.#rate.value = '1';
    previous.hidden = next.hidden = !recordings.events.length;
    previous.setAttribute('aria-disabled', String(!this.#event(-1)));
    next.setAttribute('aria-disabled', String(!this.#event(1)));
    // Not `disabled`, which would drop the keyboard focus of the button that was just pressed.
    later.setAttribute('aria-disabled', String(scale.followsNow));
    longer.setAttribute('aria-disabled', String(!scale.level(1)));
    shorter.setAttribute('aria-disabled', String(!scale.level(-1)));
    date.setAttribute('aria-expanded', String(!this.#jump.hidden));
    clip.setAttribute('aria-expanded', String(!this.clip.form.hidden));
  }
}
