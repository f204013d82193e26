// @ts-check
// /reader.js defines `WeftReader`. With the `data-page` attribute, it also runs the page /{path}/ of the WebRTC port.

import { IS_PAGE } from '../common/requests.js';
import { PlayerPage } from '../page/screen.js';

if (IS_PAGE) new PlayerPage('webrtc');
