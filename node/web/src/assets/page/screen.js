// @ts-check
// The page that plays a path. Around `<weft-player>`, it adds the login, a view for audio, and room for longer messages.
// Query parameters: those of controls.js, nodes (comma-separated), rendition, language, captions, user, pass, token.

/** @import { WeftPlayer } from '../player/element.js' */
/** @import { PageKind } from './ways.js' */
import { codecName, isVideoName, missing } from '../common/codecs.js';
import { write } from '../common/dom.js';
import { loginHeaders } from '../common/requests.js';
import { definePlayer } from '../player/element.js';
import { Controls } from './controls.js';
import { login } from './login.js';
import { beside, flag, pageName, part } from './page.js';
import { Poster } from './poster.js';
import { alternatives } from './ways.js';

/** Each page starts with its own protocol, and falls back to the others that its port serves. */
const PAGE_TRANSPORTS = { webrtc: 'webrtc websocket mjpeg', hls: 'hls websocket webrtc mjpeg', moq: 'moq websocket webrtc mjpeg' };

/** How long a notice stays over the video, in milliseconds. */
const NOTICE_DURATION = 10000;

const DISABLED = { words: 'This stream is disabled', more: 'Playback will start automatically when it is enabled.' };

function showName(/** @type {string} */ name) {
  document.title = name || 'Live';
  write(part('name', 'h1'), name);
  if ('mediaSession' in navigator) navigator.mediaSession.metadata = new MediaMetadata({ title: name });
}

export class PlayerPage {
  /** @type {'none' | 'picture' | 'sound'} */
  #view = 'none';
  /** @type {string[]} */
  #leftOut = [];
  /** The player's code when the path was last described. */
  #described = '';
  #isDisabled = false;

  /** @param {PageKind} own this page's protocol */
  constructor(own) {
    definePlayer();
    this.own = own;
    this.player = /** @type {WeftPlayer} */ (/** @type {unknown} */ (document.querySelector('weft-player')));
    this.controls = new Controls(this.player);
    this.poster = new Poster(this.player.video, () => this.#draw());
    this.parts = {
      say: part('say', 'p'), more: part('more', 'p'), radio: part('radio', 'div'),
      missing: part('missing', 'aside'), note: part('note', 'p'), ways: part('ways', 'p'), why: part('why', 'button'),
    };
    showName(pageName());
    part('close', 'button').addEventListener('click', () => this.#explain(false));
    this.parts.why.addEventListener('click', () => this.#explain(true));
    const { player } = this;
    for (const event of ['play', 'pause', 'volumechange']) player.video.addEventListener(event, () => this.#draw());
    player.addEventListener('draw', () => this.#draw());
    player.addEventListener('statechange', () => player.state === 'refused' && login.ask().then(() => this.#connect()));
    player.addEventListener('statechange', () => this.#loadDescription());
    player.setAttribute('src', beside('').href);
    player.setAttribute('transports', PAGE_TRANSPORTS[own]);
    player.toggleAttribute('closed-captions', flag('captions', false));
    if (own === 'webrtc') player.setAttribute('nodes', new URLSearchParams(location.search).get('nodes') ?? '');
    Object.defineProperty(window, own === 'webrtc' ? 'reader' : 'player', { get: () => player.facts.session });
    this.#connect();
  }

  #connect() {
    this.player.authorization = loginHeaders(login.credentials).Authorization;
    this.player.reload();
    this.poster.load();
  }

  /** Only a viewer who has been admitted learns the title, and whether a path that is not found is disabled. */
  async #loadDescription() {
    const { code } = this.player;
    if (!['playing', 'notLive', 'notFound'].includes(code) || code === this.#described) return;
    this.#described = code;
    const about = await fetch(beside('.camera/about'), { headers: loginHeaders(login.credentials) }).then((response) => response.json()).catch(() => ({}));
    showName(about.title || pageName());
    this.#isDisabled = about.disabled === true;
    this.#draw();
  }

  /**
   * Shows a notice about codecs in the stream that this browser cannot play.
   * @param {string[]} codecs
   */
  async leaveOut(codecs) {
    const names = [...new Set(codecs.map(codecName))];
    if (names.join() === this.#leftOut.join()) return;
    this.#leftOut = names;
    write(this.parts.why, names.some(isVideoName) ? 'No video' : 'No audio');
    write(this.parts.note, names.length ? `This browser cannot play ${missing(names)} here.` : '');
    this.#explain(names.length > 0);
    // Hide the notice after a while, unless there is nothing else to show.
    setTimeout(() => { if (names === this.#leftOut && !this.parts.missing.contains(document.activeElement)) this.#explain(this.#view === 'none'); }, NOTICE_DURATION);
    const ways = names.length ? await alternatives(this.own, names) : [];
    if (names !== this.#leftOut) return;
    const links = ways.map(({ title, url }) => (url ? Object.assign(document.createElement('a'), { href: url, textContent: title, target: '_top' }) : title));
    this.parts.ways.replaceChildren(...links.flatMap((link, at) => [at ? ' or ' : 'You can play it ', link]), ...(links.length ? ['.'] : []));
  }

  /**
   * Shows either the notice about unplayable tracks or the button that opens it.
   * @param {boolean} isOpen
   */
  #explain(isOpen) {
    const isMissing = this.#leftOut.length > 0;
    this.parts.missing.hidden = !(isOpen && isMissing);
    this.parts.why.hidden = isOpen || !isMissing || !this.player.video.controls;
  }

  #draw() {
    const { say, more, radio } = this.parts;
    const { trouble, video, facts } = this.player;
    const { isHeard } = this.controls;
    if (facts.hasVideo !== undefined) this.#view = facts.hasVideo ? 'picture' : 'sound';
    this.leaveOut(trouble?.codecs.length ? trouble.codecs : facts.leftOut ?? []);
    this.controls.refresh();
    const isRadio = this.#view === 'sound';
    const { dataset, classList } = document.body;
    dataset.view = this.#view === 'none' && video.poster ? 'picture' : this.#view;
    dataset.cause = trouble ? trouble.kind : '';
    classList.toggle('replaying', 'recording' in this.player.dataset);
    classList.toggle('moves', trouble ? !trouble.final && !trouble.isLasting : isRadio && isHeard);
    const told = this.#isDisabled && trouble?.kind === 'unknown' ? DISABLED : trouble;
    write(say, told ? told.words : '');
    write(more, told ? told.more : isRadio && (isHeard ? 'Live' : 'Press play to listen.') || '');
    radio.hidden = !(isRadio && video.controls);
    // The audio-only view has its own play button.
    classList.toggle('radio', !radio.hidden);
    this.#report();
  }

  /** Reports the playback state to the embedding console. `#console=` gives its origin, which must be on this host. */
  #report() {
    const origin = new URLSearchParams(location.hash.slice(1)).get('console');
    if (!origin || origin.replace(/^https?:\/\/|:\d+$/g, '') !== location.hostname) return;
    const cause = this.#leftOut.some(isVideoName) ? 'unplayable' : document.body.dataset.cause;
    window.parent.postMessage({ cause }, origin);
  }
}
