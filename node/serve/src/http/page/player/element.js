// @ts-check
// `<weft-player>`: plays a path in any page. docs/player.md lists its attributes, properties and events.
//
//     <script src="http://HOST:8888/weft-player.js"></script>
//     <weft-player src="http://HOST:8888/cam" controls></weft-player>

const DEFAULT_TRANSPORTS = 'webrtc websocket hls mjpeg';

/** A player up to this many device pixels wide takes the small rendition. */
const SMALL_PLAYER_PIXELS = 720;

/** Milliseconds for which a player may be hidden or change its size before that takes effect. */
const SETTLE_DELAY = 500;

const PLAYER_STYLE = `
:host { position: relative; display: block; aspect-ratio: 16 / 9; overflow: hidden; background: #000; color: #fff; container-type: inline-size; }
:host([hidden]), [hidden] { display: none !important; }
video, canvas { position: absolute; inset: 0; width: 100%; height: 100%; object-fit: contain; }
.status { position: absolute; inset: 0; display: grid; place-content: center; gap: 4px; padding: 12px; background: #0b0d14b0; text-align: center;
  font: clamp(11px, 4.5cqi, 15px)/1.35 system-ui, sans-serif; overflow-wrap: anywhere; pointer-events: none; }
.status span { color: #c5cadb; font-size: .9em; }
.notice { position: absolute; top: 8px; left: 8px; max-width: 85%; padding: 4px 10px; border-radius: 8px; background: #14161ad0; font: 12.5px/1.35 system-ui, sans-serif; }
.notice:empty { display: none; }
@container (width < 260px) { .status span { display: none; } }`;

/** @typedef {{ video: HTMLVideoElement, still: HTMLCanvasElement } & Record<'status' | 'words' | 'more' | 'notice', HTMLElement>} PlayerParts */

class WeftPlayer extends HTMLElement {
  static observedAttributes = ['src', 'controls', 'transports', 'small-rendition', 'no-audio'];

  /** `stopped`, `connecting`, `playing`, `waiting`, or `refused` until the credentials change. */
  state = 'stopped';
  /** The transport that plays. */
  transport = '';
  /** Why nothing plays. */
  message = '';

  /** @type {PlayerParts | null} */
  #parts = null;
  #authorization = '';
  /** The request that is being played, as text. */
  #current = '';
  #playback = new AbortController();
  /** Ends when the playback has released the video. */
  #running = Promise.resolve();
  #connection = new AbortController();
  #isVisible = false;
  #isPaused = false;
  #hasPlayed = false;
  #timer = 0;
  /** @type {CameraButtons | null} */
  #buttons = null;

  /** The `<video>` inside, once the player is in a page. */
  get video() { return this.#parts?.video ?? null; }

  /** The value of the `Authorization` header, which keeps credentials out of URLs. */
  get authorization() { return this.#authorization; }

  set authorization(value) {
    this.#authorization = value || '';
    this.#schedule(0);
  }

  connectedCallback() {
    this.#parts ??= this.#createParts();
    this.#connection = new AbortController();
    const { signal } = this.#connection;
    const settle = () => this.#schedule(this.#current ? SETTLE_DELAY : 0);
    const intersection = new IntersectionObserver((entries) => {
      this.#isVisible = entries[entries.length - 1].isIntersecting;
      settle();
    });
    for (const observer of [intersection, new ResizeObserver(settle)]) {
      observer.observe(this);
      signal.addEventListener('abort', () => observer.disconnect());
    }
    for (const event of ['visibilitychange', 'fullscreenchange']) document.addEventListener(event, settle, { signal });
  }

  disconnectedCallback() {
    this.#connection.abort();
    // An element that is only moved is connected again by then.
    this.#schedule(0);
  }

  attributeChangedCallback() {
    this.#schedule(0);
  }

  /** @returns {PlayerParts} */
  #createParts() {
    /** @type {<T extends keyof HTMLElementTagNameMap>(tag: T, className?: string) => HTMLElementTagNameMap[T]} */
    const create = (tag, className = '') => Object.assign(document.createElement(tag), { className });
    const parts = {
      still: create('canvas'), video: create('video'), status: create('div', 'status'), words: create('strong'), more: create('span'), notice: create('div', 'notice'),
    };
    const { still, video, status, words, more, notice } = parts;
    Object.assign(video, { muted: true, playsInline: true, part: 'video' });
    Object.assign(status, { role: 'status', hidden: true }).append(words, more);
    // The event also fires when the source is replaced.
    video.addEventListener('pause', () => { this.#isPaused = video.readyState > 0 && !video.ended && !video.error; });
    video.addEventListener('play', () => { this.#isPaused = false; });
    // Unlike a `<style>`, this needs no permission from the page's Content-Security-Policy.
    const style = new CSSStyleSheet();
    style.replaceSync(PLAYER_STYLE + CAMERA_STYLE);
    const root = this.attachShadow({ mode: 'open' });
    root.adoptedStyleSheets = [style];
    root.append(still, video, status, notice);
    return parts;
  }

  #schedule(/** @type {number} */ delay) {
    if (!this.#parts) return;
    clearTimeout(this.#timer);
    this.#timer = window.setTimeout(() => this.#update(), delay);
  }

  /** Starts, restarts or stops playback. */
  #update() {
    if (!this.#parts) return;
    const { video, notice, still } = this.#parts;
    video.controls = this.hasAttribute('controls');
    const request = this.#isWatched(video) ? this.#request() : null;
    const next = request ? JSON.stringify(request) : '';
    if (next === this.#current) return;
    this.#current = next;
    this.#playback.abort();
    this.#playback = new AbortController();
    const { signal } = this.#playback;
    this.#running = this.#running.then(async () => {
      if (signal.aborted) return;
      notice.textContent = '';
      if (!request) return this.#show('stopped', '', null);
      // The last frame of another path would be misleading.
      if (still.dataset.source !== request.source.href) [still.dataset.source, still.width, this.#hasPlayed] = [request.source.href, 0, false];
      this.#isPaused = false;
      this.#show('connecting', '', this.#hasPlayed ? null : Trouble.of('connecting'));
      this.#buttons = new CameraButtons(request, video, signal);
      await new TransportFallback(this.#display(video, still, notice), request, signal).run();
    });
  }

  /** A hidden player stops, unless it is heard or shown elsewhere. */
  #isWatched(/** @type {HTMLVideoElement} */ video) {
    const isCovered = document.fullscreenElement !== null && this.getRootNode() === document && !document.fullscreenElement.contains(this);
    const isHeard = !video.muted && !video.paused;
    return this.isConnected && ((this.#isVisible && !document.hidden && !isCovered) || isHeard || document.pictureInPictureElement === this);
  }

  /** @returns {PlayerRequest | null} */
  #request() {
    const src = this.getAttribute('src');
    if (!src) return null;
    const source = new URL(src, document.baseURI);
    // `fetch` refuses a URL with credentials.
    const { Authorization = this.#authorization } = loginHeaders({ user: decodeURIComponent(source.username), pass: decodeURIComponent(source.password) });
    Object.assign(source, { username: '', password: '', hash: '' });
    source.pathname = source.pathname.replace(/\/(whep|index\.m3u8|stream\.\w+)$/, '');
    const isSmall = this.clientWidth * Math.min(window.devicePixelRatio, 2) <= SMALL_PLAYER_PIXELS && !source.searchParams.has('rendition');
    return {
      source,
      headers: { Accept: '*/*; login=form', ...(Authorization && { Authorization }) },
      transports: (this.getAttribute('transports') || DEFAULT_TRANSPORTS).toLowerCase().split(/[\s,]+/).filter(Boolean),
      rendition: (isSmall && this.getAttribute('small-rendition')) || '',
      wantsAudio: !this.hasAttribute('no-audio'),
    };
  }

  /** @type {(video: HTMLVideoElement, still: HTMLCanvasElement, notice: HTMLElement) => PlayerDisplay} */
  #display(video, still, notice) {
    return {
      video,
      tell: (trouble, transport) => {
        this.#hasPlayed ||= !trouble;
        if (!trouble && still.width) still.width = 0;
        if (!trouble) this.#showButtons();
        const shown = trouble?.kind === 'nobody' && this.#hasPlayed ? Trouble.of('away') : trouble;
        this.#show(!trouble ? 'playing' : trouble.needsLogin ? 'refused' : 'waiting', transport, shown);
      },
      notice: (codecs) => write(notice, codecs.length ? `This browser cannot play ${missing(codecs)}.` : ''),
      keepFrame() {
        if (video.readyState < 2 || !video.videoWidth) return;
        Object.assign(still, { width: video.videoWidth, height: video.videoHeight }).getContext('2d')?.drawImage(video, 0, 0);
      },
      isPaused: () => this.#isPaused,
      play: () => video.play().catch(({ name }) => {
        if (name !== 'NotAllowedError') return;
        // Browsers allow muted playback, except to save power. The viewer must then start it.
        this.#isPaused = video.muted;
        video.controls ||= video.muted;
        video.muted = true;
      }),
    };
  }

  #showButtons() {
    const buttons = this.#buttons;
    if (!buttons || buttons.signal.aborted) return;
    if (!this.hasAttribute('controls')) return buttons.root.remove();
    if (!buttons.root.parentNode) this.shadowRoot?.append(buttons.root);
    buttons.load();
  }

  /** @type {(state: string, transport: string, trouble: Trouble | null) => void} */
  #show(state, transport, trouble) {
    if (!this.#parts) return;
    const codecs = trouble?.codecs.map(codecName) ?? [];
    const more = codecs.length ? `This browser cannot play ${missing(codecs)}. The server can convert it if \`transcode\` is set.` : trouble?.more ?? '';
    const words = trouble?.kind === 'refused' ? 'This stream needs a login' : trouble?.words ?? '';
    const message = [words, more].filter(Boolean).join('. ');
    if (state === this.state && transport === this.transport && message === this.message) return;
    Object.assign(this, { state, transport, message });
    this.#parts.status.hidden = !trouble;
    write(this.#parts.words, words);
    write(this.#parts.more, more);
    this.dispatchEvent(new Event('statechange'));
  }
}

if (!customElements.get('weft-player')) {
  window.WeftPlayer = WeftPlayer;
  customElements.define('weft-player', WeftPlayer);
}
