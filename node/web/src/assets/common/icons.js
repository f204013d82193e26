// @ts-check
// The icons on the buttons of the timeline and the player.

/** Outlines in a box of 24 by 24. */
const ICONS = {
  play: 'M8 5l11 7-11 7z',
  pause: 'M8.5 5v14M15.5 5v14',
  earlier: 'M15 6l-6 6 6 6',
  later: 'M9 6l6 6-6 6',
  previous: 'M6 6v12M18 6l-8 6 8 6z',
  next: 'M18 6v12M6 6l8 6-8 6z',
  shorter: 'M12 6v12M6 12h12',
  longer: 'M6 12h12',
  clip: 'M12 4v11M7 11l5 5 5-5M5 20h14',
  heard: 'M4 10v4h3l5 4V6l-5 4zM16 9a4 4 0 010 6M18.5 6a8 8 0 010 12',
  muted: 'M4 10v4h3l5 4V6l-5 4zM16 9.5l5 5M21 9.5l-5 5',
  screen: 'M4 9V4h5M15 4h5v5M20 15v5h-5M9 20H4v-5',
};

/** @type {(button: HTMLElement, icon: keyof typeof ICONS, label: string) => void} */
export function setIcon(button, icon, label) {
  if (button.title === label) return;
  const [svg, path] = ['svg', 'path'].map((tag) => document.createElementNS('http://www.w3.org/2000/svg', tag));
  svg.setAttribute('viewBox', '0 0 24 24');
  path.setAttribute('d', ICONS[icon]);
  svg.append(path);
  button.replaceChildren(svg);
  button.title = label;
  button.setAttribute('aria-label', label);
}
