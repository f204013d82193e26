// Checks that players which wait on a filler get the languages of the first show, over each transport.
//
//     node filler-languages.mjs HLS_PORT_URL FOLDER_FOR_SCREENSHOTS COMMAND…
//
// The command publishes the show to `stage`. It is 160 pixels wide, and has English and Spanish.

import { spawn } from 'node:child_process';
import { serveOwnSite } from './own-site.mjs';
import { openConsole } from './steps.mjs';

const [hls, folder, program, ...words] = process.argv.slice(2);
const { page, until, plays, run } = await openConsole(folder, 'filler-languages');
const open = await serveOwnSite(page);

const TRANSPORTS = ['webrtc', 'websocket', 'moq', 'hls'];

/** Waits until all players have a menu, and show video of this width. */
async function offerLanguages(width) {
  const states = () =>
    [...document.querySelectorAll('weft-player')].map((one) => `${one.state} ${one.video.videoWidth} ${one.languages}`);
  await page.evaluate(`window.states = ${states}`);
  await until((wanted) => window.states().every((state) => state === wanted), `playing ${width} en,es`).catch(
    async (error) => Promise.reject(new Error(`${await page.evaluate(states)}`, { cause: error })),
  );
}

/** Whether the player that wants Spanish has loaded the second audio playlist. */
function loadsSpanish() {
  return performance.getEntriesByType('resource').some(({ name }) => name.includes('/shared2_'));
}

let show;
await run({
  async 'the filler'() {
    const players = TRANSPORTS.map((name) => `<weft-player src="${hls}/stage" transports="${name}"></weft-player>`);
    const spanish = `<weft-player src="${hls}/stage" transports="hls" language="es"></weft-player>`;
    // A player that is out of view does not play.
    const style = '<style>weft-player { display: inline-block; width: 200px }</style>';
    await open(`${style}<script src="${hls}/weft-player.js"></script>${players.join('')}${spanish}`);
    await page.evaluate(() => performance.setResourceTimingBufferSize(100000));
    await plays(TRANSPORTS.length + 1);
  },
  async 'the show'() {
    show = spawn(program, words, { stdio: 'inherit' });
    await offerLanguages(160);
    await until(loadsSpanish);
  },
  async 'the filler again'() {
    show.kill('SIGINT');
    await offerLanguages(640);
  },
});
