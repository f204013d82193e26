// Rewinds the shows on `cam` and `yard`, whose video has the time of its capture.
//
//     node rewind.mjs others|element HLS_PORT_URL API_URL FOLDER_FOR_SCREENSHOTS

import assert from 'node:assert/strict';
import { defineClockIn } from './clock.mjs';
import { serveOwnSite } from './own-site.mjs';
import { openConsole } from './steps.mjs';

const [group, hls, api, folder] = process.argv.slice(2);
const { page, until, shot, shots, run } = await openConsole(folder, 'rewind');
const open = await serveOwnSite(page);

await page.evaluateOnNewDocument(defineClockIn);
await page.evaluateOnNewDocument(() => {
  window.players = () => [...document.querySelectorAll('weft-player')];
  /** The date in a video's picture, or NaN while it has none. */
  window.picture = (video = window.players()[0]?.video ?? document.querySelector('video')) =>
    video?.readyState >= 2 && !video.seeking ? window.clockIn(video, 0, video.videoWidth) : NaN;
});

const picture = async () => (await until(() => window.picture())).jsonValue();
const control = (selector) => page.waitForSelector(`weft-player >>> .rewind ${selector}`);
const press = async (selector, key = 'Enter') => (await control(selector)).press(key);
const showStart = async () =>
  (await (await fetch(`${hls}/cam/~rewind/window?user=reader&pass=secret`)).json()).show.start;

/** Waits for a picture within an interval. */
const shows = (from, to) => until((from, to) => window.picture() >= from && window.picture() <= to, from, to);

const isLive = (transport) =>
  until((transport) => {
    const [player] = window.players();
    const isPlaying = player?.transport === transport && player.state === 'playing' && player.currentDate === null;
    return isPlaying && Date.now() - window.picture() < 4000;
  }, transport);

/** Runs in the page. */
async function openOtherPlayer(name, url) {
  const { shaka, Hls } = window;
  const video = Object.assign(document.createElement('video'), { muted: true, autoplay: true });
  document.body.append(video);
  window.failures = [];
  if (name === 'shaka') {
    const player = new shaka.Player();
    player.addEventListener('error', ({ detail }) => window.failures.push(detail.code));
    await player.attach(video);
    await player.load(url);
    window.playingDate = () => player.getPlayheadTimeAsDate();
  } else {
    const player = new Hls();
    player.on(Hls.Events.ERROR, (_, { type, details }) => {
      // A seek aborts the request for a segment.
      if (type === 'networkError' && details !== 'aborted') window.failures.push(details);
    });
    player.loadSource(url);
    player.attachMedia(video);
    window.playingDate = () => player.playingDate;
  }
}

async function rewindOtherPlayer(name) {
  await open('<script src="/hls.js"></script><script src="/shaka.js"></script>');
  await page.evaluate(openOtherPlayer, name, `${hls}/cam/index.m3u8?rewind=1&user=reader&pass=secret`);
  await until(() => window.picture() > 0 && document.querySelector('video').played.length);
  const live = await picture();
  await page.$eval('video', (video) => {
    video.currentTime -= 8;
  });
  await shows(live - 9000, live - 5000);
  // This crosses a file, while chunks leave the playlist.
  await shows(live + 8000, Number.MAX_VALUE);
  const { error, failures } = await page.evaluate(() => ({
    error: window.playingDate() - window.picture(),
    failures: window.failures,
  }));
  assert(Math.abs(error) < 1000, `the date is off by ${error} ms`);
  assert.deepEqual(failures, []);
}

function openElements(attributes, login = 'reader') {
  const tags = attributes.map((own) => `<weft-player authorization="Bearer ${login}:secret" ${own}></weft-player>`);
  return open(`<meta name="viewport" content="width=device-width"><script src="${hls}/weft-player.js"></script>
    <div style="display: flex; max-width: 900px">${tags.join('')}</div>`);
}

async function pauseAndResume(transport) {
  await openElements([`src="${hls}/cam" transports="${transport}" controls`]);
  await isLive(transport);
  await press('[title=Pause]');
  const paused = await picture();
  await until(() => window.players()[0].transport === 'recording' && window.players()[0].state === 'paused');
  const replayed = await picture();
  console.log(`${transport}: the replay differs from the paused frame by ${replayed - paused} ms`);
  assert(Math.abs(replayed - paused) < 1500);
  await press('[title=Play]');
  await shows(paused + 1500, paused + 4000);
  assert(Date.now() - (await picture()) > 4500, 'it stays behind');
  await press('.live');
  await isLive(transport);
}

async function seekWithControls() {
  const start = await showStart();
  await press('input', 'Home');
  await shows(start - 1000, start + 3000);
  await press('input', 'ArrowRight');
  await shows(start + 9000, start + 14000);
  await shots('behind');
  await press('input', 'End');
  await isLive('hls');
  await shot('live');
}

async function seekByScript() {
  await openElements([`src="${hls}/cam"`]);
  await until(() => window.players()[0].earliestDate !== null);
  const start = await showStart();
  assert.equal(await page.$eval('weft-player', (player) => player.earliestDate), start);
  await page.$eval('weft-player', (player, date) => player.seek(new Date(date)), start + 8000);
  await shows(start + 7000, start + 10000);
  await page.$eval('weft-player', (player) => player.seek(0));
  await shows(start - 1000, start + 3000);
  await page.$eval('weft-player', (player) => player.goLive());
  await isLive('webrtc');
}

/** The second camera loads 2 s late. */
async function playInStep(login) {
  const from = (await showStart()) + 10000;
  const slow = (request) => setTimeout(() => request.continue(), /yard\/.*\/get/.test(request.url()) ? 2000 : 0);
  await page.setRequestInterception(true);
  page.on('request', slow);
  const attributes = ['cam', 'yard'].map((path) => `src="${hls}/${path}" from="${new Date(from).toISOString()}"`);
  await openElements(attributes, login);
  await shows(from + 2000, from + 6000);
  const [cam, yard] = await page.evaluate(() => window.players().map(({ video }) => window.picture(video)));
  const dates = await page.evaluate(() => window.players().map((player) => player.currentDate));
  console.log(
    `${login}: the pictures differ by ${cam - yard} ms, and the dates by ${Math.round(dates[0] - dates[1])} ms`,
  );
  assert(Math.abs(cam - yard) <= 500 && Math.abs(dates[0] - dates[1]) <= 200);
  await page.$eval('weft-player', (player, date) => player.seek(date), from + 20000);
  await until(
    (date) => window.players().every(({ video }) => Math.abs(window.picture(video) - date) < 2000),
    from + 21000,
  );
  await page.goto('about:blank');
  page.off('request', slow);
  await page.setRequestInterception(false);
}

async function refuseOtherDates() {
  await openElements([`src="${hls}/cam" from="yesterday"`, `src="${hls}/other" from="2020-01-01T00:00:00Z"`]);
  await until(() => window.players().every(({ message }) => /is no date|cannot be played/.test(message)));
}

async function rewindOnThePage() {
  await page.goto(`${hls}/cam/?user=reader&pass=secret`);
  await isLive('hls');
  await press('input', 'ArrowLeft');
  await until(() => window.players()[0].transport === 'recording' && Date.now() - window.picture() > 9000);
  await shots('page');
}

async function loseTheWindow() {
  const body = JSON.stringify({ readerRewind: '0s' });
  const headers = { 'Content-Type': 'application/json' };
  assert.equal((await fetch(`${api}/v3/config/paths/patch/cam`, { method: 'PATCH', headers, body })).status, 200);
  await isLive('hls');
  await until(() => window.players()[0].earliestDate === null && window.players()[0].video.controls);
}

const GROUPS = {
  others: { 'hls.js': () => rewindOtherPlayer('hls.js'), Shaka: () => rewindOtherPlayer('shaka') },
  element: {
    WebRTC: () => pauseAndResume('webrtc'),
    WebSocket: () => pauseAndResume('websocket'),
    HLS: () => pauseAndResume('hls'),
    'the slider': seekWithControls,
    'the script interface': seekByScript,
    'in step within the window': () => playInStep('reader'),
    'in step through playback': () => playInStep('viewer'),
    'dates that cannot be played': refuseOtherDates,
    'the HLS page': rewindOnThePage,
    'without the key, it goes live': loseTheWindow,
  },
};

await run(GROUPS[group]);
