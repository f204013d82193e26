// The step of a tutorial that needs a browser. With a login, it opens the console's first camera.
//
//     node tutorial.mjs FOLDER NAME URL [USER PASSWORD]

import { openConsole } from './steps.mjs';

const [folder, name, url, user, password] = process.argv.slice(2);
const { page, sees, fill, press, plays } = await openConsole(folder, name);

await page.setViewport(user ? { width: 1000, height: 800 } : { width: 656, height: 450 });
await page.goto(url);
if (user) {
  await fill({ user, secret: password });
  await page.keyboard.press('Enter');
  await press('a[href^="#path?"]');
  await sees('[role=slider]');
}
await plays(1, user ? '' : 'webrtc');
await page.screenshot({ path: `${folder}/${name}.png` });
process.kill(process.pid, 'SIGTERM');
