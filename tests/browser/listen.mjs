// Measures the test signal in a page's video element: a steady tone, and a click with a flash every second.

/** Runs in the page. Defines `window.heard()`, which returns the number of clicks and the medians of recent measurements. */
export function listen() {
  const video = document.querySelector('weft-player').video;
  const audio = new AudioContext();
  const analyser = new AnalyserNode(audio, { fftSize: 8192 });
  const samples = new Float32Array(analyser.fftSize);
  const [pitches, levels, clicks] = [[], [], []];
  const median = (values) => [...values].sort((a, b) => a - b)[values.length >> 1] ?? null;

  let source = null;
  const connect = () => {
    const stream = video.srcObject;
    if (stream instanceof MediaStream) source = stream.getAudioTracks().length ? audio.createMediaStreamSource(stream) : null;
    else source = audio.createMediaElementSource(video);
    source?.connect(analyser).connect(audio.destination);
  };

  setInterval(() => {
    if (!source && video.currentTime > 0) connect();
    analyser.getFloatTimeDomainData(samples);
    if (samples.some((sample) => Math.abs(sample) > 0.3)) {
      if (Date.now() - (clicks.at(-1) ?? 0) > 500) clicks.push(Date.now());
      return;
    }
    // Rising edges, with hysteresis against noise.
    const edges = [];
    let isLow = false;
    samples.forEach((sample, index) => {
      if (isLow && sample > 0.02) edges.push(index);
      if (Math.abs(sample) > 0.02) isLow = sample < 0;
    });
    if (edges.length < 2) return;
    pitches.push(((edges.length - 1) * audio.sampleRate) / (edges.at(-1) - edges[0]));
    levels.push(Math.sqrt((2 * samples.reduce((sum, sample) => sum + sample * sample, 0)) / samples.length));
  }, 50);

  window.heard = () => ({ pitch: median(pitches.slice(-40)), level: median(levels.slice(-40)), clicks: clicks.length });
}

/** Runs in the page. Collects in `window.flashes` the dates at which flashes appear. */
export function watchFlashes() {
  const video = document.querySelector('weft-player').video;
  const context = Object.assign(document.createElement('canvas'), { width: 1, height: 1 }).getContext('2d', { willReadFrequently: true });
  window.flashes = [];
  const look = (_, frame) => {
    video.requestVideoFrameCallback(look);
    context.drawImage(video, 0, 0, 1, 1);
    const at = Date.now() + frame.expectedDisplayTime - performance.now();
    if (context.getImageData(0, 0, 1, 1).data[1] > 128 && at - (window.flashes.at(-1) ?? 0) > 500) window.flashes.push(at);
  };
  video.requestVideoFrameCallback(look);
}

/** The number of clicks, and how many milliseconds each of the last ten came after its flash. */
export function pairUp(clicks, flashes) {
  const offsets = flashes.flatMap((flash) => clicks.map((click) => Math.round(click - flash)).filter((offset) => Math.abs(offset) < 500));
  return { clicks: clicks.length, offsets: offsets.slice(-10) };
}

/** Runs in the page. Defines a function that returns the stream with a player's audio. Over MoQ, that is not the video's. */
export function defineAudioOf() {
  const taps = new WeakMap();
  window.audioOf = ({ facts, video }) => {
    const sound = facts.session?.sound;
    if (sound && !taps.has(sound)) taps.set(sound, sound.connect(sound.context.createMediaStreamDestination()).stream);
    return sound ? taps.get(sound) : video.srcObject;
  };
}
