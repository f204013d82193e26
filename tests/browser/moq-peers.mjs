// Runs the MoQ clients of other projects, and prints their state four times per second as JSON lines.
//
//     node moq-peers.mjs read|publish MOQ_PORT_ADDRESS PATH SCREENSHOT    until it is killed
//
// `read` plays with @moq/watch and Shaka Player. `publish` sends the browser's camera and microphone with @moq/publish.

import { build } from 'esbuild';
import { ends, openPage } from './chromium.mjs';
import { serveOwnSite } from './own-site.mjs';

const [role, address, path, screenshot] = process.argv.slice(2);
const page = await openPage({ width: 700, height: 300 }, screenshot);
const open = await serveOwnSite(page);

/** The packages import each other by name, which a browser cannot resolve. */
async function addPackage(name) {
  const stdin = { contents: `import '${name}';`, resolveDir: import.meta.dirname };
  const { outputFiles } = await build({ stdin, bundle: true, format: 'esm', write: false, logLevel: 'error' });
  await page.addScriptTag({ type: 'module', content: outputFiles[0].text });
}

/** Runs in the page. */
async function startReaders(address, path) {
  const video = document.querySelector('video');
  const watch = document.querySelector('moq-watch');
  const player = new window.shaka.Player();
  let say = '';
  const fail = ({ code, data }) => {
    say ||= `Shaka Player: ${code} ${JSON.stringify(data)}`;
  };
  player.addEventListener('error', ({ detail }) => fail(detail));
  player.configure({
    manifest: { msf: { fingerprintUri: `http://${address}/certificate.sha256`, namespaces: path.split('/') } },
  });
  await player.attach(video);
  player.load(`https://${address}/`, null, 'application/msf').catch(fail);
  window.state = () => ({
    say,
    shaka: {
      frames: video.getVideoPlaybackQuality().totalVideoFrames,
      audio: video.webkitAudioDecodedByteCount,
      time: video.currentTime,
      width: video.videoWidth,
    },
    watch: {
      frames: watch.video?.out.stats.peek()?.frameCount,
      // The position of the audio that has been played.
      audio: watch.audio?.out.timestamp.peek(),
      time: watch.video?.out.timestamp.peek() / 1000,
      width: watch.video?.out.frame.peek()?.displayWidth,
    },
  });
}

// An `http` URL makes these elements fetch the certificate's fingerprint.
const target = `url="http://${address}/${path}" name=""`;
if (role === 'read') {
  await open(`<script src="/shaka-experimental.js"></script><video autoplay width="320"></video>
    <moq-watch ${target} visible="always"><canvas></canvas></moq-watch>`);
  await addPackage('@moq/watch/element');
  await page.evaluate(startReaders, address, path);
} else {
  await open(`<moq-publish ${target} source="camera"><video muted autoplay></video></moq-publish>`);
  await addPackage('@moq/publish/element');
  await page.evaluate(() => {
    window.state = () => ({ say: '', status: document.querySelector('moq-publish').connection?.status.peek() });
  });
}

while (!ends) {
  const state = await page.evaluate(() => window.state()).catch((error) => (ends ? null : Promise.reject(error)));
  if (state) console.log(JSON.stringify(state));
  await new Promise((done) => setTimeout(done, 250));
}
