// Checks the page of the tutorial on detections: each box arrives with the frame that has the square in that place.
//
//     node detections.mjs FOLDER URL

import { openConsole } from './steps.mjs';

const [folder, url] = process.argv.slice(2);
const { page, until, shot } = await openConsole(folder, 'draw-detections');

await page.goto(url);
await page.evaluate(() => {
  const player = document.querySelector('weft-player');
  const context = new OffscreenCanvas(640, 360).getContext('2d');
  window.matches = 0;
  player.addEventListener('data', ({ detail: { data } }) => {
    const [{ x, y, width, height }] = data;
    context.drawImage(player.video, 0, 0, 640, 360);
    // The square moves by at least 10 pixels from frame to frame, so one of these corners misses it in any other.
    const isWhite = (left, top) => context.getImageData(left, top, 1, 1).data[0] > 200;
    const isMatch = [x * 640 + 3, (x + width) * 640 - 3].every((left) =>
      [y * 360 + 3, (y + height) * 360 - 3].every((top) => isWhite(left, top)),
    );
    window.matches = isMatch ? window.matches + 1 : 0;
  });
});
await until(() => window.matches >= 20);
await shot('page');
process.kill(process.pid, 'SIGTERM');
