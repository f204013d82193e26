// @ts-check
// The page of `players.mjs`: makes players as their own guides show it, with their defaults, and looks at what they do.
//
// An error that a player gives to the application is written down and not handled: nothing here helps a player on.
'use strict';

(() => {
  const { Hls, shaka, videojs } = /** @type {any} */ (window);

  /**
   * A player at work.
   * @typedef {object} Open
   * @property {HTMLVideoElement} video Where it plays.
   * @property {string} failed An error that the application would have to handle.
   * @property {Record<string, number>} noted Errors that the player handles itself, and how often it had each.
   * @property {() => number | null} dated When the picture was taken by the playlist, milliseconds since 1970, if the player tells.
   * @property {() => unknown} close Ends it.
   */

  /** @type {Record<string, (open: Open, url: string) => void>} */
  const PLAYERS = {
    'hls-js': (open, url) => openHls(open, url, true),
    'hls-js-whole': (open, url) => openHls(open, url, false),
    shaka: openShaka,
    'video-js': openVideojs,
  };

  /** @param {Open} open @param {string} what */
  function note(open, what) {
    open.noted[what] = (open.noted[what] || 0) + 1;
  }

  /** @param {Open} open @param {string} url @param {boolean} lowLatencyMode */
  function openHls(open, url, lowLatencyMode) {
    const hls = new Hls({ lowLatencyMode });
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
  function openShaka(open, url) {
    const player = new shaka.Player();
    const error = async (/** @type {any} */ error) => {
      // Once all have heard of it, the player lowers the severity of what it goes on after by itself.
      await null;
      const { severity, code, data } = error;
      if (severity === shaka.util.Error.Severity.CRITICAL) open.failed ||= `${code} ${JSON.stringify(data)}`.slice(0, 300);
      else note(open, String(code));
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
    const player = videojs(open.video, { autoplay: 'muted', controls: false, width: 160, height: 90 });
    player.on('error', () => {
      const error = player.error();
      if (error) open.failed ||= `${error.code} ${error.message}`;
    });
    open.close = () => player.dispose();
    player.src({ src: url, type: 'application/x-mpegURL' });
  }

  // A picture tells in its first rows when it was taken: a white cell, a black one, then cells of one bit each, the lowest first, in
  // Gray code, which count steps of so many milliseconds.
  const CELLS = 13;
  const STEP = 50;
  const canvas = Object.assign(document.createElement('canvas'), { width: 320, height: 24 });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d', { willReadFrequently: true }));

  /** Seconds since the picture was taken that a video shows. @param {HTMLVideoElement} video */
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

  /** @type {Record<string, Open>} */
  let all = {};
  let opened = 0;

  // Milliseconds between the starts of two players. They share one thread, which real viewers do not.
  const APART = 400;

  // Seconds that the machine kept the page waiting since the players were opened, by how late a clock of its own ticks. Most players
  // never catch up what they lose so.
  const TICK = 50;
  let held = 0;
  let ticked = performance.now();
  setInterval(() => {
    const now = performance.now();
    held += Math.max(0, now - ticked - 2 * TICK) / 1000;
    ticked = now;
  }, TICK);

  Object.assign(window, {
    /** Makes the players, in the place of those that are there. @param {{ name: string, url: string }[]} wanted */
    openPlayers(wanted) {
      for (const open of Object.values(all)) open.close();
      document.body.replaceChildren();
      all = Object.fromEntries(wanted.map(({ name, url }, index) => {
        const video = document.createElement('video');
        Object.assign(video, { muted: true, autoplay: true, playsInline: true, width: 160, height: 90 });
        document.body.append(video);
        /** @type {Open} */
        const open = { video, failed: '', noted: {}, dated: () => null, close: () => {} };
        const timer = setTimeout(PLAYERS[name], index * APART, open, url);
        open.close = () => clearTimeout(timer);
        return [name, open];
      }));
      opened += 1;
      held = 0;
    },

    /** What the players do. */
    playersState() {
      const players = Object.entries(all).map(([name, { video, failed, noted, dated }]) => {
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
          behind: behind(video),
          dated: at ? (Date.now() - at) / 1000 : null,
        }];
      });
      const failed = Object.entries(all).filter(([, open]) => open.failed).map(([name, open]) => `${name}: ${open.failed}`);
      return { say: failed.join('; '), opened, held, players: Object.fromEntries(players) };
    },
  });
})();
