// @ts-check
// Runs the page /{path}/ of the MoQ port.

import { PlayerPage } from '../page/screen.js';

new PlayerPage('moq');
