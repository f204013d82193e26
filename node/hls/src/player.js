// @ts-check
// The page that plays its path as HLS. It restarts playback after any error and shows a status message.

const stage = new PlayerScreen('hls');
const { video, controls } = stage;
const patience = new Backoff();

/** The session token. It is stored so that a restart or page reload continues the same session. */
const session = new StoredText('sessionStorage', `weft-session ${location.pathname}`);

/** Stops the live stream while the timeline plays a recording. */
class Suspension {
  isActive = false;
  /** Ends the current attempt to play. */
  interrupt = () => {};
  /** Resolves when playback may continue. */
  over = Promise.resolve();
  #resume = () => {};

  begin() {
    this.isActive = true;
    this.over = new Promise((done) => { this.#resume = done; });
    this.interrupt();
    controls.pause();
  }

  end() {
    this.isActive = false;
    controls.active = true;
    controls.start.hidden = true;
    if (!document.body.dataset.cause) stage.tell(Trouble.of('connecting'));
    this.#resume();
  }
}

const suspension = new Suspension();

/** @type {PlaybackHost} */
const pageHost = {
  video,
  stage,
  session,
  multivariant: () => beside('index.m3u8'),
  headers: () => loginHeaders(login.credentials),
  progressed: () => patience.reset(),
  resume() {
    if (controls.active && controls.start.hidden) controls.play();
  },
  created(player) {
    window.player = player;
  },
};

/** @param {(host: PlaybackHost, signal: AbortSignal) => Promise<void>} play */
async function keepPlaying(play) {
  for (;;) {
    await suspension.over;
    const attempt = new AbortController();
    suspension.interrupt = () => attempt.abort();
    try {
      await play(pageHost, attempt.signal);
    } catch (error) {
      if (attempt.signal.aborted) continue;
      const trouble = error instanceof Trouble ? error : Trouble.of('other');
      if (!(error instanceof Trouble)) console.error(error);
      stage.tell(trouble);
      if (trouble.needsLogin) await login.ask();
      else if (trouble.final) return;
      else await patience.pause(trouble);
    }
  }
}

window.addEventListener('pagehide', () => endSession(pageHost));

const playPage = playbackMethod(video);
if (playPage) keepPlaying(playPage);
else stage.tell(Trouble.of('incapable', { final: true }));
