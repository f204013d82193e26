// @ts-check
// What the player shows over its picture: the reason why nothing plays, the picture's age, and a few buttons.

/** @import { Trouble } from '../common/trouble.js' */
/** @import { Display } from './display.js' */
import { codecName, missing } from '../common/codecs.js';
import { element, toggleFullScreen, write } from '../common/dom.js';
import { lengthText } from '../common/time.js';
import { LanguageMenu } from './language-menu.js';
import { STALE_MIN } from './progress.js';

export const PLAYER_STYLE = `
:host { position: relative; display: block; box-sizing: border-box; width: 100%; aspect-ratio: 16 / 9; overflow: hidden; background: #000; color: #fff; }
/* A parent that shrinks to its content gets as wide as it can. */
:host::before { content: ""; display: grid; grid-template-columns: minmax(0, 100vw); }
.frame { position: absolute; inset: 0; container-type: inline-size; }
:host([hidden]), [hidden], canvas[width="0"] { display: none !important; }
video, canvas { position: absolute; inset: 0; width: 100%; height: 100%; object-fit: contain; }
canvas { pointer-events: none; }
.status { position: absolute; inset: 0; display: grid; place-content: center; gap: 4px; padding: 12px; background: #0b0d14b0; text-align: center;
  font: clamp(11px, 4.5cqi, 15px)/1.35 system-ui, sans-serif; overflow-wrap: anywhere; pointer-events: none; }
.status span { color: #c5cadb; font-size: .9em; }
/* The browser's own bar covers only the live buffer, and would look like a second timeline. */
:host([data-timeline]) video::-webkit-media-controls-timeline { visibility: hidden; }
:host([data-timeline]) video::-webkit-media-controls-current-time-display { display: none; }
.corner { position: absolute; top: 6px; left: 6px; max-width: 90%; display: flex; flex-wrap: wrap; align-items: start; gap: 4px; }
.corner.far { inset: auto 6px 6px auto; }
.corner > * { padding: 3px 9px; border: 0; border-radius: 8px; background: #14161ad0; color: inherit; font: clamp(11px, 4.5cqi, 13px)/1.35 system-ui, sans-serif; }
.corner :is(button, select) { min-height: 44px; padding-inline: 14px; cursor: pointer; }
.corner .age { background: #f3b552; color: #14161a; font-weight: 600; }
.corner > :empty, :host(:not([controls])) .corner select { display: none; }
@media (hover: hover) { :host(:not(:hover)) .corner select:not(:focus-visible) { opacity: 0; } }
@container (width < 260px) { .status span { display: none; } }`;

export class Overlay {
  #words = element('strong', '', { part: 'message' });
  #more = element('span', '', { part: 'message' });
  #status = element('div', 'status', { role: 'status', part: 'status', hidden: '' }, this.#words, this.#more);
  #age = element('div', 'age', { part: 'age' });
  #notice = element('div', '', { part: 'notice' });
  #play = element('button', '', { part: 'play', hidden: '' }, 'Play');
  #fullScreen = element('button', 'full-screen', { hidden: '' });
  #menu = element('select');

  /**
   * @param {HTMLElement} player
   * @param {Display} display
   */
  constructor(player, display) {
    this.display = display;
    this.languageMenu = new LanguageMenu((language) => player.setAttribute('language', language));
    const corner = element('div', 'corner', {}, this.#age, this.#play, this.#menu, this.languageMenu.root, this.#notice);
    this.parts = [this.#status, corner, element('div', 'corner far', {}, this.#fullScreen)];
    this.#play.onclick = (event) => {
      // The player may be inside a link.
      event.preventDefault();
      display.setPaused(false);
    };
    this.#fullScreen.onclick = () => toggleFullScreen(player, display.video);
  }

  /**
   * Returns the message.
   * @type {(trouble: Trouble | null, isRecording: boolean) => string}
   */
  draw(trouble, isRecording) {
    const { state, movedAt, video, still, facts: { leftOut = [], menu } } = this.display;
    const codecs = trouble?.codecs.map(codecName) ?? [];
    const words = trouble?.kind === 'refused' ? 'This stream needs a login' : trouble?.words ?? '';
    const more = codecs.length ? `This browser cannot play ${missing(codecs)}. The server can convert it if \`transcode\` is set.` : trouble?.more ?? '';
    this.#status.hidden = !trouble;
    write(this.#words, words);
    write(this.#more, more);
    write(this.#notice, leftOut.length && !trouble ? `This browser cannot play ${missing(leftOut)}.` : '');

    const age = Date.now() - (movedAt ?? Date.now());
    const isOld = !isRecording && state !== 'playing' && age >= STALE_MIN && (still.width > 0 || video.videoWidth > 0);
    write(this.#age, isOld ? `Picture from ${lengthText(age)} ago` : '');
    this.#play.hidden = state !== 'paused' || video.controls;
    this.#fullScreen.hidden = !isRecording;
    write(this.#fullScreen, document.fullscreenElement ? 'Exit full screen' : 'Full screen');
    if (menu && menu !== this.#menu) {
      this.#menu.replaceWith(menu);
      this.#menu = menu;
    }
    this.#menu.hidden = !menu || menu.length <= 2;
    return [words, more].filter(Boolean).join('. ');
  }
}
