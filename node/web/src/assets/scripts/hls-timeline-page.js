// @ts-check
// Runs the page /{path}/ of the HLS port, with the timeline docked below the player.

import { loginHeaders } from '../common/requests.js';
import { login } from '../page/login.js';
import { beside, flag, pageName, part } from '../page/page.js';
import { PlayerPage } from '../page/screen.js';
import { Timeline } from '../timeline/timeline.js';

const { player } = new PlayerPage('hls');

// An embedding page has sized its iframe for the video alone.
if (flag('timeline', flag('controls', true) && window.top === window)) {
  const timeline = new Timeline({ player, name: pageName(), url: (route) => beside(`~playback/${route}`), headers: () => loginHeaders(login.credentials) });
  document.body.append(timeline.root);
  new ResizeObserver(() => document.body.style.setProperty('--dock', `${timeline.root.offsetHeight}px`)).observe(timeline.root);
  // The form's own handler stores the credentials first.
  part('login', 'form').addEventListener('submit', () => setTimeout(() => timeline.retry()));
}
