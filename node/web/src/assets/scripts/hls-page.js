// @ts-check
// Runs the page /{path}/ of the HLS port.

import { PlayerPage } from '../page/screen.js';

new PlayerPage('hls');
