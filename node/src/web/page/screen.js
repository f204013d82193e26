// @ts-check
// What people see of a player: the picture, or what a radio looks like, or in words why there is neither. While something is
// wrong the last picture stays, dimmed, and the words lie over it.

/** How long a note lies over a picture, in milliseconds. */
const NOTE = 10000;

class PlayerScreen {
  /** @type {'none' | 'picture' | 'sound'} */
  #view = 'none';
  /** @type {Trouble | null} */
  #trouble = Trouble.of('connecting');
  #hasPlayed = false;
  /** @type {string[]} */
  #leftOut = [];

  /** @param {PageKind} own which page it is */
  constructor(own) {
    this.own = own;
    this.video = part('video', 'video');
    this.last = part('last', 'canvas');
    this.controls = new Controls(this.video, () => this.#draw());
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
    this.controls.refresh();
  }

  /**
   * What the stream has that this browser plays.
   * @param {{ picture: boolean, sound: boolean }} offers
   */
  has(offers) {
    this.controls.offers = offers;
    this.#view = offers.picture ? 'picture' : 'sound';
    this.controls.refresh();
  }

  /**
   * Something is wrong.
   * @param {Trouble} trouble
   */
  tell(trouble) {
    // That a connection has ended says nothing new when something was wrong with it.
    if (!trouble.words || (trouble.kind === 'ended' && this.#trouble)) return;
    if (trouble.codecs.length) this.leaveOut(trouble.codecs);
    this.keepPicture();
    this.#trouble = trouble.kind === 'nobody' && this.#hasPlayed ? Trouble.of('away') : trouble;
    this.#draw();
  }

  /** All is well: it plays. */
  well() {
    if (!this.#trouble) return;
    if (this.#view === 'picture' && this.video.readyState < 2) {
      // Not before there is a new picture.
      this.video.addEventListener('loadeddata', () => this.well(), { once: true });
      return;
    }
    this.#trouble = null;
    this.#hasPlayed = true;
    this.#draw();
  }

  /**
   * What the stream has and this browser does not play.
   * @param {string[]} codecs
   */
  async leaveOut(codecs) {
    const names = [...new Set(codecs.map(codecName))];
    if (names.join() === this.#leftOut.join()) return;
    this.#leftOut = names;
    write(this.parts.why, names.some(isPictureName) ? 'No picture' : 'No sound');
    write(this.parts.note, names.length ? `This browser cannot play ${missing(names)} here.` : '');
    this.#explain(names.length > 0);
    // Over a picture it is in the way; where nothing else is to be seen it stays.
    setTimeout(() => { if (names === this.#leftOut && !this.parts.missing.contains(document.activeElement)) this.#explain(this.#view === 'none'); }, NOTE);
    const ways = names.length ? await waysElsewhere(this.own, names) : [];
    if (names !== this.#leftOut) return;
    const links = ways.map(({ title, url }) => (url ? Object.assign(document.createElement('a'), { href: url, textContent: title, target: '_top' }) : title));
    this.parts.ways.replaceChildren(...links.flatMap((link, at) => [at ? ' or ' : 'It plays ', link]), ...(links.length ? ['.'] : []));
  }

  /**
   * Shows what is missing and where it can be had, or the button for it.
   * @param {boolean} isOpen
   */
  #explain(isOpen) {
    const isMissing = this.#leftOut.length > 0;
    this.parts.missing.hidden = !(isOpen && isMissing);
    this.parts.why.hidden = isOpen || !isMissing || !this.video.controls;
  }

  /**
   * Paints what is shown now where it stays when the video lets go of it: to be called before the video gets something else. While
   * something is wrong the last good picture is there already.
   */
  keepPicture() {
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
    dataset.view = this.#view;
    dataset.cause = trouble ? trouble.kind : '';
    classList.toggle('moves', trouble ? !trouble.final && !LASTING.has(trouble.kind) : isRadio && isHeard);
    write(say, trouble ? trouble.words : '');
    write(more, trouble ? trouble.more : isRadio && (isHeard ? 'Live' : 'Press play to listen.') || '');
    radio.hidden = !(isRadio && video.controls);
    // It has a button to play of its own.
    classList.toggle('radio', !radio.hidden);
    this.#report();
  }

  /** Tells the console around this page whether it plays. `#console=` names its origin, which must be on this host. */
  #report() {
    const origin = new URLSearchParams(location.hash.slice(1)).get('console');
    if (!origin || origin.replace(/^https?:\/\/|:\d+$/g, '') !== location.hostname) return;
    const cause = this.#leftOut.some(isPictureName) ? 'unplayable' : document.body.dataset.cause;
    window.parent.postMessage({ cause }, origin);
  }
}
