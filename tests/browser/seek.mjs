// @ts-check
// Opens a URL in a plain video element, seeks to a time, plays on, and prints the element's state four times per second as
// JSON lines.
//
//     node seek.mjs URL SECONDS SCREENSHOT    until it is killed

import { ends, openPage } from './chromium.mjs';

const [url = '', seconds = '', screenshot = ''] = process.argv.slice(2);

const page = await openPage({ width: 340, height: 260 }, screenshot);
// Any page of the server will do, and the file is then of the same origin.
await page.goto(new URL('/~health', url).href);
await page.evaluate((source, time) => {
  const video = Object.assign(document.createElement('video'), { muted: true, controls: true, src: source });
  video.addEventListener('loadedmetadata', () => (video.currentTime = time), { once: true });
  video.addEventListener('seeked', () => {
    video.dataset.landed = String(video.currentTime);
    video.play();
  }, { once: true });
  document.body.replaceChildren(video);
}, url, Number(seconds));

while (!ends) {
  const state = await page.$eval('video', (video) => ({
    say: video.error ? video.error.message : '',
    landed: video.dataset.landed ? Number(video.dataset.landed) : null,
    seekable: video.seekable.length ? video.seekable.end(0) : 0,
    ended: video.ended,
    width: video.videoWidth,
  })).catch((error) => {
    if (!ends) throw error;
  });
  if (state) console.log(JSON.stringify(state));
  await new Promise((done) => setTimeout(done, 250));
}
