// @ts-check
// The page for `players.mjs`. It creates the players with their default settings, as their guides show, and monitors them.
//
// Errors that a player reports to the application are recorded but not handled, so players must recover on their own.
'use strict';

(() => {
  const { libraries, watchFreezes } = /** @type {any} */ (window);

  /**
   * A running player.
   * @typedef {object} Open
   * @property {HTMLVideoElement} video The video element.
   * @property {any} library The global object of the player's library.
   * @property {string} failed An error that the application would have to handle.
   * @property {Record<string, number>} noted Counts of the errors that the player handles itself.
   * @property {() => number | null} dated The current frame's program date-time in Unix milliseconds, if the player exposes it.
   * @property {() => number[]} freezes The pauses of the video so far, in milliseconds.
   * @property {number} waits The number of `waiting` events so far.
   * @property {() => unknown} close Destroys the player.
   */

  /** @type {Record<string, (open: Open, url: string) => void>} */
  const PLAYERS = {
    'hls-js': (open, url) => openHls(open, url, true),
    'hls-js-whole': (open, url) => openHls(open, url, false),
    shaka: openShaka,
    // These two have the settings of docs/watch/renditions.md. A headless browser also drops frames, for which Shaka Player would
    // avoid a variant.
    'hls-js-quick': (open, url) => openHls(open, url, false, { abrEwmaFastLive: 0.3, abrEwmaSlowLive: 0.6 }),
    'shaka-quick': (open, url) => openShaka(open, url, {
      abr: { droppedFrames: false, switchInterval: 2, advanced: { fastHalfLife: 0.3, slowHalfLife: 0.6 } },
    }),
    'video-js': openVideojs,
    'flv-js': (open, url) => openTransmuxer(open, { type: 'flv', url }),
    'mpegts-js-flv': (open, url) => openTransmuxer(open, { type: 'flv', url }),
    'mpegts-js': (open, url) => openTransmuxer(open, { type: 'mpegts', url }),
    'mp4-over-websocket': openWebSocket,
    'video-element': (open, url) => Object.assign(open.video, { crossOrigin: 'anonymous', src: url }),
  };

  /** @param {Open} open @param {string} what */
  function note(open, what) {
    open.noted[what] = (open.noted[what] || 0) + 1;
  }

  /** @param {Open} open @param {string} url @param {boolean} lowLatencyMode */
  function openHls(open, url, lowLatencyMode, settings = {}) {
    const Hls = open.library;
    const hls = new Hls({ lowLatencyMode, ...settings });
    hls.on(Hls.Events.ERROR, (/** @type {string} */ _, /** @type {any} */ data) => {
      const what = `${data.details} ${data.response ? data.response.code : ''}`.trim();
      if (data.fatal) open.failed ||= what;
      else note(open, what);
    });
    open.dated = () => hls.playingDate && hls.playingDate.getTime();
    open.close = () => hls.destroy();
    hls.loadSource(url);
    hls.attachMedia(open.video);
  }

  /** @param {Open} open @param {string} url */
  function openShaka(open, url, settings = {}) {
    const shaka = open.library;
    const player = new shaka.Player();
    player.configure(settings);
    const error = async (/** @type {any} */ error) => {
      // After all listeners have run, the player lowers the severity of errors that it recovers from.
      await null;
      const { severity, code, data } = error;
      if (severity === shaka.util.Error.Severity.CRITICAL) open.failed ||= `${code} ${JSON.stringify(data)}`.slice(0, 300);
      else note(open, String(code ?? error.stack));
    };
    player.addEventListener('error', (/** @type {any} */ event) => error(event.detail));
    open.dated = () => {
      const date = player.getPlayheadTimeAsDate();
      return date && date.getTime();
    };
    open.close = () => player.destroy();
    player.attach(open.video).then(() => player.load(url)).catch(error);
  }

  /** @param {Open} open @param {string} url */
  function openVideojs(open, url) {
    const player = open.library(open.video, { autoplay: 'muted', controls: false, width: 160, height: 90 });
    player.on('error', () => {
      const error = player.error();
      if (error) open.failed ||= `${error.code} ${error.message}`;
    });
    open.close = () => player.dispose();
    player.src({ src: url, type: 'application/x-mpegURL' });
  }

  /** flv.js and mpegts.js have the same interface. @param {Open} open @param {object} source */
  function openTransmuxer(open, source) {
    const { library } = open;
    const player = library.createPlayer({ ...source, isLive: true }, { enableStashBuffer: false });
    player.on(library.Events.ERROR, (/** @type {string[]} */ ...details) => (open.failed ||= details.join(' ')));
    open.close = () => player.destroy();
    player.attachMediaElement(open.video);
    player.load();
  }

  /** @param {Open} open @param {string} url */
  async function openWebSocket(open, url) {
    const { video } = open;
    const source = new MediaSource();
    video.src = URL.createObjectURL(source);
    await new Promise((done) => source.addEventListener('sourceopen', done));
    const socket = Object.assign(new WebSocket(url), { binaryType: 'arraybuffer' });
    /** @type {SourceBuffer} */
    let buffer;
    let appended = Promise.resolve();
    socket.onmessage = ({ data }) => {
      if (typeof data === 'string') buffer ??= source.addSourceBuffer(JSON.parse(data).value);
      else {
        appended = appended.then(() => new Promise((done) => {
          buffer.onupdateend = () => done();
          buffer.appendBuffer(data);
          if (video.buffered.length && !video.currentTime) video.currentTime = video.buffered.start(0);
        }));
      }
    };
    socket.onclose = () => (open.failed ||= 'closed');
    open.close = () => socket.close();
  }

  // The top rows of each frame encode its capture time: a white cell, a black cell, then one cell per bit, least significant
  // first. The bits are a Gray-coded count of STEP milliseconds.
  const CELLS = 13;
  const STEP = 50;
  const canvas = Object.assign(document.createElement('canvas'), { width: 320, height: 24 });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d', { willReadFrequently: true }));

  /** Returns the age of the displayed frame in seconds. @param {HTMLVideoElement} video */
  function behind(video) {
    if (video.readyState < 2) return null;
    context.drawImage(video, 0, 0, video.videoWidth, video.videoHeight * 24 / 180, 0, 0, canvas.width, canvas.height);
    const { data } = context.getImageData(0, 12, canvas.width, 1);
    const cells = Array.from({ length: CELLS }, (_, cell) => data[(cell * 24 + 12) * 4 + 1]);
    if (cells[0] < 170 || cells[1] > 85) return null;
    let [steps, bit] = [0, 0];
    for (let at = CELLS - 1; at > 1; at -= 1) {
      bit ^= Number(cells[at] > 127);
      steps = steps * 2 + bit;
    }
    const round = 2 ** (CELLS - 2);
    return (((Math.floor(Date.now() / STEP) - steps) % round + round) % round) * STEP / 1000;
  }

  /** Returns the text of the captions so far. @param {HTMLVideoElement} video */
  function captions(video) {
    const tracks = [...video.textTracks].filter((track) => track.kind === 'captions');
    // A disabled track hides its cues.
    for (const track of tracks) if (track.mode === 'disabled') track.mode = 'hidden';
    return tracks.flatMap((track) => [...(track.cues ?? [])]).map((cue) => /** @type {VTTCue} */ (cue).text).join(' ');
  }

  /** @type {Record<string, Open>} */
  let all = {};
  let opened = 0;

  // Milliseconds between the starts of two players. They share one thread, which real viewers do not.
  const APART = 400;

  // Seconds for which the page was starved of CPU since the players were opened, measured by how late a timer fires. Most
  // players never recover that time.
  const TICK = 50;
  let held = 0;
  let ticked = performance.now();
  setInterval(() => {
    const now = performance.now();
    held += Math.max(0, now - ticked - 2 * TICK) / 1000;
    ticked = now;
  }, TICK);

  Object.assign(window, {
    /** Creates the players, replacing any existing ones. @param {{ name: string, url: string }[]} wanted */
    openPlayers(wanted) {
      for (const open of Object.values(all)) open.close();
      document.body.replaceChildren();
      all = Object.fromEntries(wanted.map(({ name, url }, index) => {
        const video = document.createElement('video');
        Object.assign(video, { muted: true, autoplay: true, playsInline: true, width: 160, height: 90 });
        document.body.append(video);
        /** @type {Open} */
        const open = {
          video, library: libraries[name], failed: '', noted: {}, dated: () => null, freezes: watchFreezes(video), waits: 0,
          close: () => {},
        };
        video.addEventListener('waiting', () => (open.waits += 1));
        const timer = setTimeout(PLAYERS[name.split('@')[0]], index * APART, open, url);
        open.close = () => clearTimeout(timer);
        return [name, open];
      }));
      opened += 1;
      held = 0;
    },

    /** Returns the state of all players. */
    playersState() {
      const players = Object.entries(all).map(([name, { video, failed, noted, dated, freezes, waits }]) => {
        const at = dated();
        return [name, {
          failed,
          noted,
          frames: video.getVideoPlaybackQuality().totalVideoFrames,
          time: video.currentTime,
          rate: video.playbackRate,
          paused: video.paused,
          ready: video.readyState,
          width: video.videoWidth,
          freezes: freezes(),
          waits,
          captions: captions(video),
          behind: behind(video),
          dated: at ? (Date.now() - at) / 1000 : null,
        }];
      });
      const failed = Object.entries(all).filter(([, open]) => open.failed).map(([name, open]) => `${name}: ${open.failed}`);
      return { say: failed.join('; '), opened, held, players: Object.fromEntries(players) };
    },
  });
})();
