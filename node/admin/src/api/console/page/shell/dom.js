// @ts-check
// Builds elements and updates the page in place. Strings only ever become text nodes or attribute values, never markup.

/** @import { Child } from '../types.js' */

const SVG_TAGS = new Set(['svg', 'g', 'path']);
const PROPERTIES = ['authorization', 'onclick', 'oninput', 'onchange', 'onsubmit', 'onclose', 'onpointermove', 'onpointerleave'];

/** The attributes that browsers translate. */
const LABELS = ['title', 'placeholder', 'aria-label'];

/**
 * The children and labels that an element was last given. A browser's translation changes them, and stays until they change.
 * @type {WeakMap<Node, { outline: string, elements: Element[] }>}
 */
const contents = new WeakMap();
/** @type {WeakMap<Node, (string | null)[]>} */
const labels = new WeakMap();

/**
 * Creates an element. `data-key` identifies it among its siblings; attributes that are `false` are omitted.
 * @param {string} selector a tag and its classes: `p.soft`
 * @param {Record<string, string | number | boolean | ((event: any) => unknown)>} attributes
 * @param {Child[]} children
 */
export function h(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = SVG_TAGS.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  element.classList.add(...classes);
  for (const [name, value] of Object.entries(attributes)) {
    if (PROPERTIES.includes(name)) Reflect.set(element, name, value);
    else if (value !== false) setAttribute(element, name, String(value));
  }
  const all = nodes(children);
  element.append(...all);
  contents.set(element, { outline: outlineOf(all), elements: all.filter(isElement) });
  labels.set(element, LABELS.map((name) => element.getAttribute(name)));
  return /** @type {HTMLElement} */ (element);
}

export const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** Requests a redraw after a change that did not come from a frame. */
export const redraw = () => window.dispatchEvent(new Event('redraw'));

/**
 * Updates an element's children in place. Unchanged nodes are kept, which preserves focus, selection and video playback.
 * @param {Element} parent
 * @param {Child} children
 */
export function patch(parent, children) {
  const all = nodes(children);
  const [before, outline] = [contents.get(parent), outlineOf(all)];
  if (before?.outline === outline && before.elements.every((element) => parent.contains(element))) {
    all.filter(isElement).forEach((fresh, at) => update(before.elements[at], fresh));
    return;
  }
  const old = identify([...parent.childNodes]);
  const wanted = identify(all);
  for (const [key, node] of old) if (!wanted.has(key)) parent.removeChild(node);
  let next = parent.firstChild;
  for (const [key, fresh] of wanted) {
    const kept = old.get(key);
    if (kept) update(kept, fresh);
    if (kept === next) next = kept.nextSibling;
    else parent.insertBefore(kept || fresh, next);
  }
  contents.set(parent, { outline, elements: [...parent.children] });
}

/**
 * A box with a heading.
 * @param {string} title
 * @param {Child} aside shown next to the heading
 * @param {Child[]} content
 */
export const panel = (title, aside, ...content) => h('section.panel', { 'data-key': title }, h('div.heading', {}, h('h2', {}, title), aside), content);

/** A coloured label for a state. */
export const badge = (/** @type {string} */ state) => h('span.badge', { 'data-state': state }, state);

/** @type {(state: string, ...content: Child[]) => HTMLElement} */
export const alert = (state, ...content) => h('p.alert', { 'data-state': state }, content);

export const empty = (/** @type {string} */ text) => h('p.empty', {}, text);

/** @type {(child: Child) => Node[]} */
function nodes(child) {
  if (Array.isArray(child)) return child.flatMap(nodes);
  return child ? [typeof child === 'string' ? new Text(child) : child] : [];
}

/** @type {(node: Node) => node is Element} */
const isElement = (node) => node instanceof Element;

const kindOf = (/** @type {Node} */ node) => (isElement(node) ? `${node.tagName} ${node.classList} ${node.getAttribute('data-key')}` : '');

const outlineOf = (/** @type {Node[]} */ siblings) => JSON.stringify(siblings.map((node) => kindOf(node) || [node.nodeValue]));

/** Keys siblings by tag, class and `data-key`. Duplicates are distinguished by their order. */
function identify(/** @type {Node[]} */ siblings) {
  const seen = new Map();
  return new Map(siblings.map((node) => {
    const kind = kindOf(node);
    seen.set(kind, (seen.get(kind) || 0) + 1);
    return [`${seen.get(kind)} ${kind}`, node];
  }));
}

/** @type {(node: Node, fresh: Node) => void} */
function update(node, fresh) {
  if (node.nodeValue !== fresh.nodeValue) node.nodeValue = fresh.nodeValue;
  if (!(node instanceof Element && fresh instanceof Element)) return;
  for (const name of node.getAttributeNames()) if (!fresh.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of fresh.attributes) {
    if ((labels.get(node)?.[LABELS.indexOf(name)] ?? node.getAttribute(name)) !== value) setAttribute(node, name, value);
  }
  labels.set(node, labels.get(fresh) ?? []);
  for (const name of PROPERTIES) if (Reflect.get(node, name) !== Reflect.get(fresh, name)) Reflect.set(node, name, Reflect.get(fresh, name));
  if (node instanceof HTMLInputElement && node !== document.activeElement) node.value = node.defaultValue;
  // The content of a slot has another owner.
  if (!node.hasAttribute('data-slot')) patch(node, [...fresh.childNodes]);
}

/** @type {(element: Element, name: string, value: string) => void} */
function setAttribute(element, name, value) {
  // The Content-Security-Policy forbids the attribute, but not the property.
  if (name === 'style') /** @type {HTMLElement} */ (element).style.cssText = value;
  else element.setAttribute(name, value);
}
