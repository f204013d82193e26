// @ts-check
// Player controls: play, pause, volume and keyboard shortcuts. Query parameters (true or false): controls, muted, autoplay,
// playsinline, disablepictureinpicture.

/** The last volume that the viewer chose; 0 means muted. */
const savedVolume = new StoredText('localStorage', 'weft-volume');

class Controls {
  /**
   * @param {HTMLVideoElement} video
   * @param {() => void} changed called when the state of the controls changes
   */
  constructor(video, changed) {
    this.video = video;
    this.changed = changed;
    this.start = part('start', 'button');
    this.sound = part('sound', 'button');
    this.listen = part('listen', 'button');
    this.volume = part('volume', 'input');
    /** Whether the viewer wants playback. It survives errors and is only cleared by pausing. */
    this.active = flag('autoplay', true);
    /** Whether the stream has playable audio and video. */
    this.offers = { sound: false, picture: false };
    video.controls = flag('controls', true);
    video.playsInline = flag('playsinline', true);
    video.disablePictureInPicture = flag('disablepictureinpicture', false);
    const wanted = Math.min(Number(savedVolume.text) || 0, 1);
    if (wanted) video.volume = wanted;
    video.muted = flag('muted', !wanted);
    this.start.hidden = this.active;
    this.#listenTo();
  }

  #listenTo() {
    const { video } = this;
    this.start.addEventListener('click', () => this.play());
    this.sound.addEventListener('click', () => this.hear());
    this.listen.addEventListener('click', () => this.toggle());
    this.volume.addEventListener('input', () => {
      video.volume = Number(this.volume.value);
      video.muted = video.volume === 0;
      this.#remember();
    });
    video.addEventListener('play', () => {
      this.active = true;
      this.start.hidden = true;
      this.refresh();
    });
    video.addEventListener('pause', () => {
      // The event also fires when the stream ends or the source is replaced.
      if (!video.ended && !video.error && video.readyState > 0) this.active = false;
      this.refresh();
    });
    video.addEventListener('volumechange', () => {
      // Only remember changes that the viewer made with the native controls, not those from scripts.
      if (navigator.userActivation && navigator.userActivation.isActive) this.#remember();
      this.refresh();
    });
    document.addEventListener('keydown', (event) => this.#press(event));
  }

  /** Whether playback is running and unmuted. */
  get isHeard() { return !this.video.paused && !this.video.muted; }

  /** Starts playback, muted if the autoplay policy requires it. If that is blocked too, shows the play button. */
  async play() {
    this.active = true;
    try {
      await this.video.play();
    } catch (error) {
      if (!(error instanceof DOMException) || error.name !== 'NotAllowedError') return;
      if (this.video.muted) {
        this.start.hidden = false;
        this.refresh();
      } else {
        this.video.muted = true;
        await this.play();
      }
    }
  }

  pause() {
    this.active = false;
    this.video.pause();
  }

  /** Toggles playback. For an audio-only stream, playing also unmutes. */
  toggle() {
    const isRadio = this.offers.sound && !this.offers.picture;
    if (isRadio ? this.isHeard : !this.video.paused) this.pause();
    else if (isRadio) this.hear();
    else this.play();
  }

  /** Unmutes the audio. */
  hear() {
    const { video } = this;
    video.muted = false;
    if (!video.volume) video.volume = 1;
    this.#remember();
    if (video.paused) this.play();
    // The button is about to be hidden, so move the keyboard focus to the player.
    if (document.activeElement === this.sound) video.focus();
  }

  #remember() {
    savedVolume.text = String(this.video.muted ? 0 : this.video.volume);
  }

  /** @param {KeyboardEvent} event */
  #press(event) {
    const own = event.target instanceof Element && event.target.closest('button, input, a, video');
    if (event.ctrlKey || event.metaKey || event.altKey || own) return;
    if (event.key === ' ' || event.key === 'k') {
      this.toggle();
    } else if (event.key === 'm') {
      if (this.video.muted) this.hear();
      else this.video.muted = true;
    } else if (event.key === 'f') {
      if (document.fullscreenElement) document.exitFullscreen();
      else document.documentElement.requestFullscreen().catch(() => {});
    } else return;
    event.preventDefault();
  }

  /** Updates the buttons to match the player's state. */
  refresh() {
    const { video, offers } = this;
    this.sound.hidden = !(video.controls && video.muted && offers.sound && offers.picture && this.start.hidden);
    this.listen.classList.toggle('on', this.isHeard);
    this.listen.setAttribute('aria-label', this.isHeard ? 'Pause' : 'Play');
    this.volume.value = String(video.muted ? 0 : video.volume);
    this.changed();
  }
}
