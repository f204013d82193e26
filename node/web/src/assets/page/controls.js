// @ts-check
// Player controls: play, pause, volume and keyboard shortcuts. Query parameters (true or false): controls, muted, autoplay,
// playsinline, disablepictureinpicture.

/** @import { WeftPlayer } from '../player/element.js' */
import { StoredText } from '../common/dom.js';
import { flag, part } from './page.js';

/** The last volume that the viewer chose; 0 means muted. */
const savedVolume = new StoredText('localStorage', 'weft-volume');

export class Controls {
  /** @param {WeftPlayer} player */
  constructor(player) {
    const { video } = player;
    this.player = player;
    this.video = video;
    this.start = part('start', 'button');
    this.sound = part('sound', 'button');
    this.listen = part('listen', 'button');
    this.volume = part('volume', 'input');
    if (!flag('autoplay', true)) player.pause();
    player.toggleAttribute('controls', flag('controls', true));
    video.ariaLabel = 'Live stream';
    video.playsInline = flag('playsinline', true);
    video.disablePictureInPicture = flag('disablepictureinpicture', false);
    const wanted = Math.min(Number(savedVolume.text) || 0, 1);
    if (wanted) video.volume = wanted;
    video.muted = flag('muted', !wanted);
    this.#listenTo();
  }

  #listenTo() {
    const { video } = this;
    this.start.addEventListener('click', () => this.player.play());
    this.sound.addEventListener('click', () => this.hear());
    this.listen.addEventListener('click', () => this.toggle());
    this.volume.addEventListener('input', () => {
      video.volume = Number(this.volume.value);
      video.muted = video.volume === 0;
      this.#remember();
    });
    video.addEventListener('volumechange', () => {
      // Only remember changes that the viewer made with the native controls, not those from scripts.
      if (navigator.userActivation && navigator.userActivation.isActive) this.#remember();
    });
    document.addEventListener('keydown', (event) => this.#press(event));
  }

  /** Whether playback is running and unmuted. */
  get isHeard() { return !this.video.paused && !this.video.muted; }

  /** Toggles playback. For an audio-only stream, playing also unmutes. */
  toggle() {
    const isRadio = this.player.facts.hasVideo === false;
    if (isRadio ? this.isHeard : !this.player.paused) this.player.pause();
    else if (isRadio) this.hear();
    else this.player.play();
  }

  /** Unmutes the audio. */
  hear() {
    const { video } = this;
    video.muted = false;
    if (!video.volume) video.volume = 1;
    this.#remember();
    if (video.paused) this.player.play();
    // The button is about to be hidden, so move the keyboard focus to the player.
    if (document.activeElement === this.sound) video.focus();
  }

  #remember() {
    savedVolume.text = String(this.video.muted ? 0 : this.video.volume);
  }

  /** @param {KeyboardEvent} event */
  #press(event) {
    const [target] = event.composedPath();
    const own = target instanceof Element && target.closest('button, input, select, a, video[controls]');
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
    const { video, facts, paused } = this.player;
    // Once the video has played, the browser's controls have a button.
    this.start.hidden = !paused || (video.controls && video.played.length > 0);
    this.sound.hidden = !(video.controls && video.muted && facts.hasAudio && facts.hasVideo && this.start.hidden);
    this.listen.classList.toggle('on', this.isHeard);
    this.listen.setAttribute('aria-label', this.isHeard ? 'Pause' : 'Play');
    this.volume.value = String(video.muted ? 0 : video.volume);
  }
}
