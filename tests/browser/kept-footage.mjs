// Checks what the console says about retentions, protected clips and the footage of earlier cameras.
//
//     node kept-footage.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS START CAMERA_URL
//
// START is five days ago, in milliseconds of Unix time. From then on, `own`, `short`, `clips`, `moved` and `removed` have
// 20 s of footage in one segment. `clips` has the same 60 days earlier.

import assert from 'node:assert/strict';
import { openAsOwner } from './owner-console.mjs';

const [url, folder, , camera] = process.argv.slice(2);
const start = Number(process.argv[4]);
const owner = await openAsOwner(url, folder, 'kept');
const { page, until, sees, lacks, go, shots, press, fill, confirm, plays, run } = owner;
const { api, visit, closeDialog, openCamera, text } = owner;
const DAY = 86400000;
const iso = (date) => new Date(date).toISOString();
const protect = (path, from, note) =>
  api(`POST /v3/recordings/protect/${path}?start=${iso(start + from)}&end=${iso(start + from + 2000)}&note=${note}`);

/** Opens the editor of a clip on a camera's page. The browser's time zone is UTC. */
async function chooseClip(path, ...interval) {
  await openCamera(path);
  await press('.tl-save');
  const dates = interval.map((date) => iso(date).slice(0, 19));
  await page.$$eval(
    '.tl-clip [type=datetime-local]',
    (fields, dates) => {
      for (const [at, field] of fields.entries()) {
        field.value = dates[at];
        field.dispatchEvent(new Event('input'));
      }
    },
    dates,
  );
}

await page.emulateTimezone('UTC');
await page.reload();
await (await page.createCDPSession()).send('Browser.setDownloadBehavior', { behavior: 'deny' });

await run({
  async 'the defaults show what a new camera gets'() {
    await go('recordings');
    await press('button', 'Defaults');
    await sees('[value=always]:checked');
    assert.equal(await page.$eval('[name=keep]', (keep) => keep.value), '14');
    await closeDialog();
  },
  async 'staff learn how much the disk holds'() {
    await api('POST /v3/config/paths/add/busy', { source: camera, record: true, recordDeleteAfter: '36500d' });
    const staff = await visit('#recordings', 'guard');
    const allowance = () =>
      /minute|hour|day|year/.test(document.querySelector('[data-key=busy] [data-title="Disk allows"]')?.textContent);
    await staff.waitForFunction(allowance, { polling: 50, timeout: 60000 });
    await staff.goto(`${url}#path?path=busy`);
    await staff.says('The disk has room for');
    await staff.close();
  },
  async 'a replay finds footage months later'() {
    await go(`path?path=clips&at=${iso(start - 59 * DAY)}`);
    await plays(1, 'recording');
    await until((start) => Date.parse(document.querySelector('.tl time').dateTime) >= start - 1000, start);
    assert.doesNotMatch(await text('.tl'), /[AP]M/);
  },
  async 'a download says what it lacks'() {
    await go('wall');
    await chooseClip('clips', start - 30000, start + 10000);
    await press('.tl-clip .tl-primary');
    await sees('.tl-clip .tl-status', 'It lacks the first 30');
  },
  async 'a protection covers what is yet to be recorded'() {
    await go('wall');
    await chooseClip('clips', Date.now() - 10000, Date.now() + 3 * 3600000);
    await fill({ note: 'Tonight\n' });
    await sees('.tl-clip .tl-status', 'all that is recorded until');
    await sees('td a', 'Tonight');
  },
  async 'releasing one clip keeps another of its segment'() {
    await protect('clips', 1000, 'Burglary');
    await protect('clips', 10000, 'Complaint');
    await go('recordings');
    const row = await sees('[data-key="Protected footage"] tr', 'Complaint');
    await (await row.$('button')).press('Enter');
    await sees('dialog p', '“Complaint” of clips');
    await press('dialog .primary', 'Unprotect');
    await until(
      () =>
        /Burglary/.test(document.querySelector('main').textContent) &&
        !/Complaint/.test(document.querySelector('main').textContent),
    );
  },
  async 'a renamed camera has its pictures'() {
    await api('POST /v3/config/paths/rename/moved', { name: 'arrived' });
    await go('recordings?camera=arrived');
    await sees('.moments a');
  },
  async 'a removed camera is found by its title, and by the note of a clip'() {
    await api('PATCH /v3/config/paths/patch/removed', { title: '仓库' });
    await protect('removed', 0, 'Flood');
    await api('DELETE /v3/config/paths/delete/removed');
    await go('recordings?search=flood');
    await sees('[data-key=removed]', '仓库');
    await sees('[data-key=removed]', 'expire');
  },
  async 'a shorter retention deletes soon'() {
    await openCamera('short');
    await press('button', 'Settings');
    await fill({ keep: '1\n' });
    await sees('.review [data-state=error]', 'Footage of “short” is older than the retention allows');
    await confirm('Save');
    await go('recordings');
    // The node waits for a minute, so that a mistake can be undone.
    const isEmpty = () => document.querySelector('[data-key=short] [data-title="On disks"]')?.textContent === '–';
    await page.waitForFunction(isEmpty, { polling: 200, timeout: 150000 });
  },
  async 'a default that includes all cameras says that their footage is held'() {
    await go('recordings');
    await press('button', 'Defaults');
    await press('[name=include]', '', 'Space');
    await fill({ keep: '2\n' });
    await sees('.review .alert', 'is not deleted');
    assert.doesNotMatch(await text('.review p'), /will be deleted|record[A-Z]|weft /);
    await shots('held');
    await confirm('Save');
    await sees('[data-key=own] button', 'Delete');
    await sees('main .alert', 'is held');
    assert.doesNotMatch(await text('main'), /record[A-Z]|weft /);
    await shots('held-list');
    await press('[data-key=own] button');
    await press('dialog .primary', 'Delete');
    await lacks('[data-key=own] button');
  },
});
