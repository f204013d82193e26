// @ts-check
// The controls of a player that can rewind. They replace the browser's, whose bar would cover only the buffered media.

/** @import { Rewinder } from './rewind.js' */
import { element, toggleFullScreen, write } from '../common/dom.js';
import { setIcon } from '../common/icons.js';
import { lengthText, SECOND } from '../common/time.js';

/** The bar fades this long after the last input, while the video plays. */
const SHOWN_FOR = 3 * SECOND;

const SEEK_KEYS = new Map([
  ['ArrowLeft', -10 * SECOND],
  ['ArrowRight', 10 * SECOND],
]);

export const REWIND_STYLE = `
.rewind { position: absolute; inset: auto 0 0; display: flex; align-items: center; padding: 12px 4px 0;
  background: linear-gradient(#0000, #000c 40%); font: 14px/1 system-ui, sans-serif; transition: opacity .3s; }
.rewind.idle:not(:has(:focus-visible)) { opacity: 0; pointer-events: none; }
.rewind button { flex: none; display: flex; align-items: center; justify-content: center; gap: 6px; min-width: 44px;
  height: 44px; padding: 0 8px; border: 0; background: none; color: inherit; font: inherit; cursor: pointer; }
.rewind svg { width: 24px; fill: none; stroke: currentcolor; stroke-width: 2; stroke-linecap: round;
  stroke-linejoin: round; }
.rewind input { flex: 1; min-width: 0; height: 44px; margin: 0 6px; accent-color: #fff; cursor: pointer; }
.rewind span { white-space: nowrap; font-variant-numeric: tabular-nums; }
.rewind .live::before { content: ""; width: 8px; height: 8px; border-radius: 50%; background: #e5484d; }
.rewind.behind .live::before { background: #a9b0ba; }
.rewind [aria-pressed=false] { opacity: .6; }
.rewind :focus-visible { outline: 2px solid #fff; outline-offset: -2px; }
.rewinding .corner.far, .has-bar [part=play] { display: none; }
@container (width < 480px) {
  .rewind { flex-wrap: wrap; }
  .rewind input { order: -1; flex: 100%; height: 28px; margin: 0 10px; }
  .rewind span { flex: 1; }
}`;

export class RewindBar {
  root = element('div', 'rewind', { part: 'controls', role: 'group', 'aria-label': 'Playback' });
  #pause = element('button');
  #sound = element('button');
  #captions = element('button', '', { 'aria-label': 'Captions' }, 'CC');
  #live = element('button', 'live');
  #fullScreen = element('button');
  /** Its value is the seconds from live, which are negative. */
  #slider = element('input', '', { type: 'range', max: '0', 'aria-label': 'Position' });
  #behind = element('span');
  #isDragged = false;
  #inputAt = performance.now();

  /** @param {Rewinder} rewinder */
  constructor(rewinder) {
    const { player, signal } = rewinder;
    const { video } = player;
    this.rewinder = rewinder;
    this.root.append(
      this.#pause,
      this.#sound,
      this.#slider,
      this.#behind,
      this.#live,
      this.#captions,
      this.#fullScreen,
    );
    signal.addEventListener('abort', () => this.root.remove());

    const togglePause = () => (player.paused ? player.play() : player.pause());
    this.#pause.onclick = togglePause;
    this.#sound.onclick = () => {
      video.muted = !video.muted;
    };
    this.#captions.onclick = () => this.#nextCaptions();
    this.#live.onclick = () => rewinder.goLive();
    this.#fullScreen.onclick = () => toggleFullScreen(player, video);
    this.#listenToSlider();

    const show = () => {
      this.#inputAt = performance.now();
      if (this.root.parentNode) this.draw();
    };
    for (const name of ['pointermove', 'click', 'keyup']) player.addEventListener(name, show, { signal });
    // A tap only brings the bar back.
    const click = (/** @type {PointerEvent} */ { pointerType }) => {
      if (this.root.parentNode && pointerType !== 'touch') togglePause();
    };
    video.addEventListener('click', click, { signal });
  }

  #listenToSlider() {
    const { rewinder } = this;
    this.#slider.oninput = () => {
      this.#isDragged = true;
      this.draw();
    };
    // No `change` follows a drag that ends where it began.
    this.#slider.onpointerup = () => setTimeout(() => (this.#isDragged = false));
    this.#slider.onchange = () => {
      const date = rewinder.footage.now() + this.#slider.valueAsNumber * SECOND;
      this.#isDragged = false;
      rewinder.seek(date);
    };
    this.#slider.onkeydown = (event) => {
      const step = SEEK_KEYS.get(event.key);
      if (!step) return;
      event.preventDefault();
      rewinder.seek((rewinder.date ?? rewinder.footage.now()) + step);
    };
  }

  /** Shows each track in turn, and then none. */
  #nextCaptions() {
    const tracks = [...this.rewinder.player.video.textTracks];
    const next = tracks.findIndex(({ mode }) => mode === 'showing') + 1;
    for (const [index, track] of tracks.entries()) track.mode = index === next ? 'showing' : 'hidden';
  }

  draw() {
    const { player, footage, date, earliest } = this.rewinder;
    const { video } = player;
    const now = footage.now();
    const isIdle = player.state === 'playing' && performance.now() - this.#inputAt > SHOWN_FOR && !this.#isDragged;
    this.root.classList.toggle('idle', isIdle);
    this.root.classList.toggle('behind', date !== null);

    setIcon(this.#pause, player.paused ? 'play' : 'pause', player.paused ? 'Play' : 'Pause');
    setIcon(this.#sound, video.muted ? 'muted' : 'heard', video.muted ? 'Unmute' : 'Mute');
    setIcon(this.#fullScreen, 'screen', document.fullscreenElement ? 'Exit full screen' : 'Full screen');
    write(this.#live, date === null ? 'Live' : 'Go live');
    this.#captions.hidden = !video.textTracks.length;
    this.#captions.ariaPressed = String([...video.textTracks].some(({ mode }) => mode === 'showing'));

    if (!this.#isDragged) {
      this.#slider.min = String(Math.floor(((earliest ?? date ?? now) - now) / SECOND));
      this.#slider.value = String(Math.round(((date ?? now) - now) / SECOND));
    }
    const behind = this.#isDragged ? -this.#slider.valueAsNumber * SECOND : now - (date ?? now);
    write(this.#behind, behind >= SECOND ? `−${lengthText(behind)}` : '');
    // A screen reader announces every change of the focused slider.
    const isQuiet = this.#slider.matches(':focus') && performance.now() - this.#inputAt > SECOND;
    if (!isQuiet) this.#slider.ariaValueText = behind >= SECOND ? `${lengthText(behind)} behind live` : 'Live';
  }
}
