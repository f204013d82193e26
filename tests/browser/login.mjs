// Logs in on pages, first with a wrong secret, and prints a line for each that then plays or publishes.
//
//     node login.mjs '[{"url": …, "user": …, "secret": …}]' FOLDER_FOR_SCREENSHOTS

import { mkdirSync } from 'node:fs';
import { openPage } from './chromium.mjs';

const [cases, folder] = process.argv.slice(2);
mkdirSync(folder, { recursive: true });
const page = await openPage({ width: 420, height: 720 }, `${folder}/login.png`);
const until = (condition, ...values) => page.waitForFunction(condition, { polling: 100, timeout: 40000 }, ...values);
const asks = (words) => until((words) => !document.forms.login.hidden && document.body.innerText.includes(words), words);
const goesOn = () => until(() => document.body.classList.contains('live') || document.body.dataset.cause === '');

async function submit(user, secret) {
  await page.$eval('#user', (field, user) => { field.value = user; }, user);
  await page.$eval('#pass', (field, secret) => { field.value = secret; }, secret);
  await page.click('#login button');
}

try {
  for (const [index, { url, user, secret }] of JSON.parse(cases).entries()) {
    await page.goto(url);
    if (user === 'publish') await page.locator('#publish').click();
    await asks('Log in with a username');
    await submit(user, 'wrong');
    await asks('not accepted');
    if (index === 1 || index === 2) await page.screenshot({ path: `${folder}/login-${user}.png` });
    await submit(user, secret);
    await goesOn();
    if (index === 0) {
      // The tab remembers what was typed, and an address with credentials needs no form.
      await page.reload().then(goesOn);
      await page.goto(`${url.replace('//', `//${user}:${secret}@`)}?other`).then(goesOn);
    }
    console.log(`logged in at ${url}`);
  }
} catch (error) {
  console.error(page.url(), error, await page.evaluate(() => document.body.innerText));
} finally {
  process.kill(process.pid, 'SIGTERM');
}
