// @ts-check
// Presents decoded frames at their times. Times are in milliseconds.

/** @import { PlayoutClock } from './clock.js' */

/** The most decoded frames that wait. Beyond that, the oldest is shown early. */
const FRAMES_MAX = 90;

/** Audio is played without a gap while it is at most this far from its time. */
const AUDIO_TOLERANCE = 40;

/** How far ahead of the audio context a frame must be scheduled. */
const AUDIO_LEAD = 10;

/** Makes the video track of a `MediaStream`. */
export class VideoOutput {
  /** The time of the frame that was last shown. @type {number | null} */
  time = null;
  /** In order of time. @type {VideoFrame[]} */
  #frames = [];
  #timer = 0;
  /** Only Chromium takes frames without a copy, and keeps their times. */
  #generator = window.MediaStreamTrackGenerator && new window.MediaStreamTrackGenerator({ kind: 'video' });
  #writer = this.#generator?.writable.getWriter();
  #canvas = document.createElement('canvas');
  #context = this.#generator ? null : this.#canvas.getContext('2d');
  track = this.#generator ?? this.#canvas.captureStream().getVideoTracks()[0];

  /**
   * @param {PlayoutClock} clock
   * @param {AbortSignal} signal
   */
  constructor(clock, signal) {
    this.clock = clock;
    signal.addEventListener('abort', () => {
      clearTimeout(this.#timer);
      for (const frame of this.#frames.splice(0)) frame.close();
      this.track.stop();
    });
  }

  get keepsTimes() {
    return Boolean(this.#generator);
  }

  push(/** @type {VideoFrame} */ frame) {
    const time = frame.timestamp / 1000;
    const isLive = this.clock.observe('video', time, performance.now());
    // A track that has restarted repeats its group.
    if (!isLive || time <= (this.time ?? -Infinity)) return frame.close();
    this.#frames.push(frame);
    this.#showDue();
  }

  #showDue() {
    clearTimeout(this.#timer);
    const frames = this.#frames;
    const wait = () => this.clock.wait(frames[0].timestamp / 1000, performance.now());
    let newest;
    while (frames.length > FRAMES_MAX || (frames.length && wait() < 1)) {
      newest?.close();
      newest = frames.shift();
    }
    if (newest) this.#show(newest);
    if (frames.length) this.#timer = window.setTimeout(() => this.#showDue(), wait());
  }

  #show(/** @type {VideoFrame} */ frame) {
    this.time = frame.timestamp / 1000;
    if (this.#writer) {
      // The writer closes the frame.
      this.#writer.write(frame).catch(() => frame.close());
      return;
    }
    const { displayWidth: width, displayHeight: height } = frame;
    if (this.#canvas.width !== width || this.#canvas.height !== height) Object.assign(this.#canvas, { width, height });
    this.#context?.drawImage(frame, 0, 0);
    frame.close();
  }
}

/**
 * Plays at the video's volume, but past the video, whose own buffer would add a varying 80 ms. The video gets a silent track,
 * without which it would offer no volume.
 */
export class AudioOutput {
  /** The context's time at which the scheduled audio ends. */
  #end = -Infinity;
  #context;

  /**
   * @param {PlayoutClock} clock
   * @param {AbortSignal} signal
   * @param {HTMLVideoElement} video
   * @param {number} sampleRate that of the frames, because resampling each by itself would click
   */
  constructor(clock, signal, video, sampleRate) {
    this.clock = clock;
    this.video = video;
    this.#context = new AudioContext({ sampleRate, latencyHint: 'interactive' });
    this.track = this.#context.createMediaStreamDestination().stream.getAudioTracks()[0];
    this.volume = new GainNode(this.#context);
    this.volume.connect(this.#context.destination);
    const followVideo = () => {
      this.volume.gain.value = video.muted || video.paused ? 0 : video.volume;
      // A browser starts the context only once the viewer has allowed sound.
      if (!video.muted) this.#context.resume();
    };
    followVideo();
    for (const event of ['volumechange', 'play', 'pause']) video.addEventListener(event, followVideo, { signal });
    signal.addEventListener('abort', () => this.#context.close());
  }

  push(/** @type {AudioData} */ frame) {
    // Muted audio does not hold the video back.
    if (!this.video.muted || !this.video.videoWidth) this.#schedule(frame);
    frame.close();
  }

  #schedule(/** @type {AudioData} */ frame) {
    const context = this.#context;
    const { sampleRate, numberOfChannels, numberOfFrames } = frame;
    // Audio must be early by the time that it takes to reach the speakers.
    const time = frame.timestamp / 1000 - (context.baseLatency + (context.outputLatency ?? 0)) * 1000;
    const now = performance.now();
    if (!this.clock.observe('audio', time - AUDIO_LEAD, now) || context.state !== 'running') return;
    const contextNow = context.currentTime * 1000;
    const wanted = contextNow + this.clock.wait(time, now);
    // Audio that has fallen behind catches up by leaving frames out.
    if (wanted < Math.max(contextNow, this.#end - AUDIO_TOLERANCE)) return;
    const continues = this.#end >= contextNow && wanted < this.#end + AUDIO_TOLERANCE;
    const start = continues ? this.#end : Math.round((wanted * sampleRate) / 1000) * (1000 / sampleRate);
    const buffer = new AudioBuffer({ sampleRate, numberOfChannels, length: numberOfFrames });
    for (let planeIndex = 0; planeIndex < numberOfChannels; planeIndex += 1) {
      frame.copyTo(buffer.getChannelData(planeIndex), { planeIndex, format: 'f32-planar' });
    }
    const source = new AudioBufferSourceNode(context, { buffer });
    source.connect(this.volume);
    source.start(start / 1000);
    this.#end = start + buffer.duration * 1000;
  }
}
