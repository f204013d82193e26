// Looks at 20 s of H.265 footage of `cam` from 2026-01-01T00:00:00Z, which this browser cannot play.
//
//     node pictures.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS

import { openConsole } from './steps.mjs';

const [url, folder] = process.argv.slice(2);
const { page, until, sees, press, shots, run } = await openConsole(folder, 'pictures');

await run({
  async 'its hour has a picture'() {
    await page.goto(`${url}#recordings?camera=cam`);
    await until(() => document.querySelector('.moments img')?.naturalWidth > 0);
    await press('.moments a');
  },
  async 'the timeline offers pictures and the download'() {
    await until(() => document.querySelector('.tl-pictures img')?.naturalWidth > 0);
    await shots('unplayable');
    await press('.tl-pictures button', 'Download');
    await sees('.tl-clip');
  },
});
