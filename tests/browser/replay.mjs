// Turns playback on in the console, plays and exports G.711 footage of `cam`, and starts to record the M-JPEG of `old`.
//
//     node replay.mjs CONSOLE_URL START FOLDER_FOR_DOWNLOADS FOLDER_FOR_SCREENSHOTS

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { openConsole } from './steps.mjs';

const [consoleUrl, start, downloads, folder] = process.argv.slice(2);
const { page, until, sees, lacks, go, shots, press, run } = await openConsole(folder, 'replay');

await run({
  async 'turn playback on'() {
    await page.goto(`${consoleUrl}#path?path=cam`);
    await sees('button', 'Turn playback on');
    await shots('offer');
    await press('button', 'Turn playback on');
    await press('dialog .primary', 'Turn on');
    await lacks('dialog');
    await sees('.tl-band i');
  },
  async 'replay has audio without holes'() {
    await go(`path?path=cam&at=${new Date(Number(start) * 1000).toISOString()}`);
    await until(() => {
      const { buffered, webkitAudioDecodedByteCount } = document.querySelector('weft-player[data-recording]')?.video ?? {};
      return webkitAudioDecodedByteCount > 0 && buffered.length === 1 && buffered.end(0) - buffered.start(0) > 10;
    });
  },
  async 'an export shows its progress, and can be cancelled'() {
    await (await page.createCDPSession()).send('Browser.setDownloadBehavior', { behavior: 'allow', downloadPath: downloads });
    await press('.tl-pause');
    await press('.tl-save');
    await page.emulateNetworkConditions({ download: 20000, upload: -1, latency: 0 });
    await press('.tl-clip .tl-primary');
    await until(() => document.querySelector('.tl-progress progress').value > 0.02);
    await shots('progress');
    await press('.tl-cancel');
    await sees('.tl-clip .tl-status', 'cancelled');
    assert.deepEqual(readdirSync(downloads), []);
    await page.emulateNetworkConditions(null);
  },
  async 'export a clip'() {
    await press('.tl-clip .tl-primary');
    await sees('.tl-clip .tl-status', 'is downloaded');
    while (!readdirSync(downloads).some((file) => file.endsWith('.mp4'))) await new Promise((done) => { setTimeout(done, 100); });
  },
  async 'recording M-JPEG has a warning'() {
    await go('path?path=old');
    await sees('h1', 'old');
    await press('button', 'Settings');
    await press('[value=always]', '', 'Space');
    await press('[value=deleteOldest]', '', 'Space');
    await page.keyboard.press('Enter');
    await sees('dialog [data-state=warning]', 'cannot play recordings of M-JPEG');
  },
});
