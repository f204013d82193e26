// Opens a page in headless Chromium and prints its player's state four times per second as JSON lines.
//
//     node watch.mjs URL [SCREENSHOT]        until it is killed or its standard input ends; SIGUSR1 takes a screenshot

import { readFileSync } from 'node:fs';
import { openPage } from './chromium.mjs';

const [url, screenshot] = process.argv.slice(2);
const page = await openPage({ width: 640, height: 480 }, screenshot);
await page.goto(url, { waitUntil: 'domcontentloaded' });
await page.evaluate(readFileSync(new URL('freezes.js', import.meta.url), 'utf8'));

for (;;) {
  const state = await page.evaluate(() => {
    const video = document.querySelector('weft-player').video;
    const quality = video.getVideoPlaybackQuality();
    const { transport, facts: { date, session } } = document.querySelector('weft-player');
    window.freezes ||= window.watchFreezes?.(video);
    // Another transport must not pass a test of HLS.
    const isHls = ['hls', ''].includes(transport);
    return {
      say: document.getElementById('say').textContent,
      note: document.getElementById('note').textContent,
      frames: isHls ? quality.totalVideoFrames : 0,
      transport,
      dropped: quality.droppedVideoFrames,
      sound: video.webkitAudioDecodedByteCount,
      time: video.currentTime,
      width: isHls ? video.videoWidth : 0,
      rate: video.playbackRate,
      paused: video.paused,
      freezes: window.freezes?.(),
      latency: date?.(video.currentTime) ? (Date.now() - date(video.currentTime)) / 1000 : null,
      parts: session?.tracks?.reduce((sum, track) => sum + track.parts, 0) ?? 0,
    };
  });
  console.log(JSON.stringify(state));
  await new Promise((done) => setTimeout(done, 250));
}
