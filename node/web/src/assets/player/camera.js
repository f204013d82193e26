// @ts-check
// The buttons of `<weft-player controls>` that move a camera and talk through it. They appear only with the permission.

/** @import { PlayerRequest } from './live.js' */
import { fileBelow } from '../common/requests.js';
import { Trouble } from '../common/trouble.js';
import { sendTalk } from '../webrtc/talk.js';

/** The node stops a move that is not repeated, so a held button repeats it after this many milliseconds. */
const MOVE_INTERVAL = 500;
const MOVE_SPEED = 0.5;

/** Milliseconds for which an error stays. */
const CAMERA_ERROR_DURATION = 6000;

/** The label, symbol, grid area and speeds of each button. @type {[string, string, string, Record<string, number>][]} */
const MOVE_BUTTONS = [
  ['Tilt up', '↑', 'up', { tilt: 1 }], ['Pan left', '←', 'left', { pan: -1 }], ['Pan right', '→', 'right', { pan: 1 }],
  ['Tilt down', '↓', 'down', { tilt: -1 }], ['Zoom out', '−', 'out', { zoom: -1 }], ['Zoom in', '+', 'in', { zoom: 1 }],
];

export const CAMERA_STYLE = `
.camera { position: absolute; top: 8px; right: 8px; max-width: calc(100% - 16px); display: grid; justify-items: end; gap: 4px; font: 14px/1.3 system-ui, sans-serif; }
.camera .bar { display: flex; gap: 4px; }
.camera :is(button, select) { min-width: 44px; height: 44px; padding: 0 12px; border: 1px solid #fff4; border-radius: 10px; background: #14161ad0; color: inherit; font: inherit;
  cursor: pointer; touch-action: none; user-select: none; -webkit-user-select: none; -webkit-touch-callout: none; }
.camera select { max-width: 130px; }
.camera :focus-visible { outline: 2px solid #fff; outline-offset: 1px; }
.camera :is([aria-pressed=true], [aria-expanded=true]) { background: #3b55d9; }
.camera .live { background: #c62828; }
.camera .pad { display: grid; grid-template: "out up in" "left down right"; gap: 4px; }
.camera .pad button { padding: 0; font-size: 20px; }
.camera p { margin: 0; max-width: 320px; padding: 6px 10px; border-radius: 8px; background: #14161ae8; overflow-wrap: anywhere; }
.camera p:empty { display: none; }`;

export class CameraButtons {
  root = Object.assign(document.createElement('div'), { className: 'camera' });
  #error = Object.assign(document.createElement('p'), { role: 'alert' });
  #errorTimer = 0;
  #isAsked = false;
  /** Requests go one at a time, so that a stop never overtakes its move. @type {Promise<unknown>} */
  #queue = Promise.resolve();

  /**
   * @param {Pick<PlayerRequest, 'source' | 'headers'>} request
   * @param {HTMLVideoElement} video
   * @param {AbortSignal} signal releases all buttons, and removes them
   */
  constructor({ source, headers }, video, signal) {
    this.source = source;
    this.headers = headers;
    this.video = video;
    this.signal = signal;
    signal.addEventListener('abort', () => this.root.remove());
  }

  /** Asks what the viewer may do, unless that is known. */
  async load() {
    if (this.#isAsked) return;
    this.#isAsked = true;
    try {
      const { ptz, presets, talk } = await (await this.#request('GET', 'controls')).json();
      const pad = Object.assign(document.createElement('div'), { className: 'pad', hidden: true });
      const bar = Object.assign(document.createElement('div'), { className: 'bar' });
      if (ptz) bar.append(...(presets.length ? [this.#presetMenu(presets)] : []), this.#padToggle(pad));
      if (talk) bar.append(this.#holdButton('Hold to talk', (signal, button) => this.#talk(signal, button)));
      this.root.replaceChildren(bar, pad, this.#error);
    } catch {
      setTimeout(() => { this.#isAsked = false; }, CAMERA_ERROR_DURATION);
    }
  }

  #padToggle(/** @type {HTMLElement} */ pad) {
    for (const [ariaLabel, symbol, gridArea, speeds] of MOVE_BUTTONS) {
      const button = Object.assign(this.#holdButton(symbol, (signal) => this.#move(speeds, signal)), { ariaLabel });
      Object.assign(button.style, { gridArea });
      pad.append(button);
    }
    const toggle = Object.assign(document.createElement('button'), { textContent: 'PTZ', title: 'Pan, tilt and zoom', ariaExpanded: 'false' });
    toggle.addEventListener('click', () => {
      pad.hidden = !pad.hidden;
      toggle.ariaExpanded = String(!pad.hidden);
    });
    return toggle;
  }

  #presetMenu(/** @type {{ token: string, name: string }[]} */ presets) {
    const menu = Object.assign(document.createElement('select'), { ariaLabel: 'Go to a preset' });
    menu.append(new Option('Preset', ''), ...presets.map(({ token, name }) => new Option(name, token)));
    menu.addEventListener('change', () => menu.value && this.#send('goto', { preset: menu.value }).catch((error) => this.#tell(error)));
    this.root.addEventListener('moved', () => { menu.value = ''; });
    return menu;
  }

  /**
   * A button that acts while a pointer, Space or Enter holds it down.
   * @param {string} textContent
   * @param {(released: AbortSignal, button: HTMLButtonElement) => Promise<unknown>} act
   */
  #holdButton(textContent, act) {
    const button = Object.assign(document.createElement('button'), { textContent, ariaPressed: 'false' });
    /** @type {AbortController | null} */
    let hold = null;
    const release = () => {
      hold?.abort();
      [hold, button.ariaPressed] = [null, 'false'];
    };
    const press = () => {
      if (hold) return;
      const own = new AbortController();
      [hold, button.ariaPressed] = [own, 'true'];
      this.#tell(null);
      act(own.signal, button).catch((error) => {
        this.#tell(error);
        if (hold === own) release();
      });
    };
    button.addEventListener('pointerdown', (event) => {
      if (event.button !== 0) return;
      button.setPointerCapture(event.pointerId);
      press();
    });
    button.addEventListener('keydown', (event) => [' ', 'Enter'].includes(event.key) && !event.repeat && press());
    button.addEventListener('contextmenu', (event) => event.preventDefault());
    for (const event of ['pointerup', 'pointercancel', 'keyup', 'blur']) button.addEventListener(event, release);
    window.addEventListener('blur', release, { signal: this.signal });
    this.signal.addEventListener('abort', release);
    return button;
  }

  /** @type {(directions: Record<string, number>, released: AbortSignal) => Promise<void>} */
  async #move(directions, released) {
    const speeds = Object.fromEntries(Object.entries(directions).map(([axis, sign]) => [axis, String(sign * MOVE_SPEED)]));
    const end = new Promise((done) => { released.addEventListener('abort', done); });
    this.root.dispatchEvent(new Event('moved'));
    while (!released.aborted) {
      const next = new Promise((done) => { setTimeout(done, MOVE_INTERVAL); });
      await this.#send('move', speeds);
      await Promise.race([next, end]);
    }
    await this.#send('stop', {});
  }

  /** @type {(signal: AbortSignal, button: HTMLButtonElement) => Promise<void>} */
  async #talk(signal, button) {
    if (!navigator.mediaDevices) throw new Error('The microphone needs a page with HTTPS');
    const [microphone] = (await navigator.mediaDevices.getUserMedia({ audio: true })).getAudioTracks();
    const [label, { minWidth }] = [button.textContent, button.style];
    try {
      if (signal.aborted) return;
      button.style.minWidth = `${button.offsetWidth}px`;
      button.textContent = 'Wait…';
      // Whoever talks wants to hear the answer.
      this.video.muted = false;
      const started = () => Object.assign(button, { textContent: 'Talk now', className: 'live' });
      await sendTalk({ signal, url: (file) => fileBelow(this.source, file), headers: this.headers, microphone, started });
    } finally {
      microphone.stop();
      Object.assign(button, { textContent: label, className: '' }).style.minWidth = minWidth;
    }
  }

  /** @type {(verb: string, parameters: Record<string, string>) => Promise<unknown>} */
  #send(verb, parameters) {
    const sent = this.#queue.then(() => this.#request('PUT', verb, parameters));
    this.#queue = sent.catch(() => {});
    return sent;
  }

  /** @type {(method: string, verb: string, parameters?: Record<string, string>) => Promise<Response>} */
  async #request(method, verb, parameters = {}) {
    const url = fileBelow(this.source, `.camera/${verb}`);
    for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
    const response = await fetch(url, { method, headers: this.headers, signal: AbortSignal.timeout(15000) }).catch(() => { throw Trouble.unanswered(url); });
    if (!response.ok) throw new Error(await response.text());
    return response;
  }

  #tell(/** @type {Error | null} */ error) {
    const text = error instanceof Trouble ? error.serverMessage || error.words : error?.message.trim() ?? '';
    this.#error.textContent = text.replace(/^./, (first) => first.toUpperCase());
    clearTimeout(this.#errorTimer);
    this.#errorTimer = window.setTimeout(() => this.#error.replaceChildren(), CAMERA_ERROR_DURATION);
  }
}
