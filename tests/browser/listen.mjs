// Measures the test signal in a page's video element: a steady tone, and a click with a flash every second.

/** Runs in the page. Defines `window.heard()`, which returns the medians of recent measurements. */
export function listen() {
  const video = document.querySelector('video');
  const audio = new AudioContext();
  const analyser = new AnalyserNode(audio, { fftSize: 8192 });
  const samples = new Float32Array(analyser.fftSize);
  const [pitches, levels, clicks, flashes] = [[], [], [], []];
  const median = (values) => [...values].sort((a, b) => a - b)[values.length >> 1] ?? null;
  const note = (times, at) => at - (times.at(-1) ?? -Infinity) > 500 && times.push(at);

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
    const loud = samples.findIndex((sample) => Math.abs(sample) > 0.3);
    if (loud >= 0) {
      note(clicks, performance.now() - ((samples.length - loud) * 1000) / audio.sampleRate);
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

  const context = Object.assign(document.createElement('canvas'), { width: 1, height: 1 }).getContext('2d', { willReadFrequently: true });
  const look = (_, frame) => {
    video.requestVideoFrameCallback(look);
    context.drawImage(video, 0, 0, 1, 1);
    if (context.getImageData(0, 0, 1, 1).data[1] > 128) note(flashes, frame.expectedDisplayTime);
  };
  video.requestVideoFrameCallback(look);

  window.heard = () => {
    const offsets = flashes.slice(-10).flatMap((flash) => clicks.map((click) => click - flash).filter((offset) => Math.abs(offset) < 500));
    return { pitch: median(pitches.slice(-40)), level: median(levels.slice(-40)), clicks: clicks.length, offset: median(offsets) };
  };
}
