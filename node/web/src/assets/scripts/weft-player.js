// @ts-check
// /weft-player.js defines `<weft-player>` for any site.

import { definePlayer } from '../player/element.js';

definePlayer();
