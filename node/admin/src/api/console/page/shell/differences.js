// @ts-check
// Shows how two configurations differ. The node has redacted the secrets.

/** @import { Difference } from '../types.js' */
import { empty, h } from './dom.js';
import { number } from './format.js';
import { PAGE_ROWS } from './lists.js';
import { describe } from '../people/users.js';

/**
 * A key's value as pairs of label and text. Each user gets a line.
 * @type {(key: string, value: unknown) => string[][]}
 */
export function settingLines(key, value) {
  if (key !== 'authInternalUsers' || !Array.isArray(value) || !value.length) return [[key, typeof value === 'string' && value ? value : JSON.stringify(value)]];
  return value.map(({ user, pass, ips, permissions }) => (
    [`user ${user}`, `may ${describe(permissions ?? []) || 'do nothing'}${ips?.length ? `, from ${ips}` : ''}${pass ? '' : ', without a password'}`]));
}

export function differences(/** @type {Difference[]} */ all) {
  if (!all.length) return empty('No differences.');
  const lines = all.slice(0, PAGE_ROWS).map(({ key, from, to }) => {
    const [before, after] = [from, to].map((value) => (value === null ? [] : settingLines(key, value).map((line) => line.join(': '))));
    const removed = before.filter((line) => !after.includes(line));
    const added = after.filter((line) => !before.includes(line));
    if (!removed.length && !added.length) return h('ins', {}, `${key}: ${String(before) === String(after) ? 'a password or another secret' : 'the order'} changes`);
    return [removed.map((line) => h('del', {}, `− ${line}`)), added.map((line) => h('ins', {}, `+ ${line}`))];
  });
  return h('div.diff', { tabindex: 0 }, lines, all.length > PAGE_ROWS && h('small.caption', {}, `and ${number(all.length - PAGE_ROWS)} more`));
}
