// @ts-check
// The player UI: the video, an audio-only view, or a status message. During an error, the message is shown over the dimmed
// last frame.

/** How long a notice stays over the video, in milliseconds. */
const NOTICE_DURATION = 10000;

class PlayerScreen {
  /** @type {'none' | 'picture' | 'sound'} */
  #view = 'none';
  /** @type {Trouble | null} */
  #trouble = Trouble.of('connecting');
  /** Media is arriving, so the message goes once there is a frame to show. */
  #isWell = false;
  #hasPlayed = false;
  /** @type {string[]} */
  #leftOut = [];

  /** @param {PageKind} own this page's protocol */
  constructor(own) {
    this.own = own;
    this.video = part('video', 'video');
    this.last = part('last', 'canvas');
    this.controls = new Controls(this.video, () => this.#draw());
    this.poster = new Poster(this.video, () => this.#draw());
    this.parts = {
      say: part('say', 'p'), more: part('more', 'p'), radio: part('radio', 'div'),
      missing: part('missing', 'aside'), note: part('note', 'p'), ways: part('ways', 'p'), why: part('why', 'button'),
    };
    const name = pageName();
    document.title = name || 'Live';
    write(part('name', 'h1'), name);
    if ('mediaSession' in navigator) navigator.mediaSession.metadata = new MediaMetadata({ title: name });
    part('close', 'button').addEventListener('click', () => this.#explain(false));
    this.parts.why.addEventListener('click', () => this.#explain(true));
    // A video track that joins a playing audio track brings no second `loadeddata`.
    for (const event of ['loadeddata', 'canplay', 'timeupdate']) this.video.addEventListener(event, () => this.#clear());
    this.controls.refresh();
    this.poster.load();
  }

  /**
   * Sets which kinds of tracks are playable.
   * @param {{ picture: boolean, sound: boolean }} offers
   */
  has(offers) {
    this.controls.offers = offers;
    this.#view = offers.picture ? 'picture' : 'sound';
    if (offers.picture) this.poster.load();
    this.controls.refresh();
  }

  /**
   * Shows an error or status message.
   * @param {Trouble} trouble
   */
  tell(trouble) {
    // Keep the earlier, more specific message when the connection then ends.
    if (!trouble.words || (trouble.kind === 'ended' && this.#trouble)) return;
    this.#isWell = false;
    if (trouble.codecs.length) this.leaveOut(trouble.codecs);
    this.keepFrame();
    this.#trouble = trouble.kind === 'nobody' && this.#hasPlayed ? Trouble.of('away') : trouble;
    this.#draw();
  }

  /** Clears the message once playback is running. */
  well() {
    this.#isWell = true;
    this.#clear();
  }

  #clear() {
    const awaitsFrame = this.#view === 'picture' && this.video.readyState < 2;
    if (!this.#isWell || !this.#trouble || awaitsFrame) return;
    this.#trouble = null;
    this.#hasPlayed = true;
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
    this.parts.why.hidden = isOpen || !isMissing || !this.video.controls;
  }

  /**
   * Copies the current frame to the canvas behind the video. Call it before changing the video's source. During an error, the
   * canvas already holds the last good frame.
   */
  keepFrame() {
    const { video, last } = this;
    if (this.#trouble || video.readyState < 2 || !video.videoWidth) return;
    Object.assign(last, { width: video.videoWidth, height: video.videoHeight });
    const context = last.getContext('2d');
    if (context) context.drawImage(video, 0, 0);
    document.body.classList.add('kept');
  }

  #draw() {
    const { say, more, radio } = this.parts;
    const [trouble, { video, isHeard }] = [this.#trouble, this.controls];
    const isRadio = this.#view === 'sound';
    const { dataset, classList } = document.body;
    dataset.view = this.#view === 'none' && video.poster ? 'picture' : this.#view;
    dataset.cause = trouble ? trouble.kind : '';
    classList.toggle('moves', trouble ? !trouble.final && !LASTING.has(trouble.kind) : isRadio && isHeard);
    write(say, trouble ? trouble.words : '');
    write(more, trouble ? trouble.more : isRadio && (isHeard ? 'Live' : 'Press play to listen.') || '');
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
