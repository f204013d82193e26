// Adds all channels of a recorder in one step.
//
//     node recorder.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS ADDRESS

import { openConsole } from './steps.mjs';

const [url, folder, address] = process.argv.slice(2);
const { page, sees, lacks, press, fill, finishCamera, shots, run } = await openConsole(folder, 'recorder');

await run({
  async add() {
    await page.goto(`${url}#wall`);
    await press('button', 'Add camera');
    await fill({ address, user: 'admin', password: 'p@ss&w0rd\n' });
    await sees('dialog p', 'It has 8 channels');
    await shots('channels');
    await finishCamera('Shop');
    await lacks('dialog');
  },
});
