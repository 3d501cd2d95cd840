// Describes elements, and updates the document to match a description. Elements that stay are reused, so focus,
// selection and scrolling survive. Strings only ever become text nodes or attributes, never markup.

import { redraw } from "./redraw.js";

/** @typedef {Markup | string | undefined | false | Content[]} Content */
/**
 * Attributes, handlers such as `onclick`, and CSS variables such as `--level`. False and undefined leave one out.
 * `key` identifies an element among its siblings, and `mounted` is called once it is in the document.
 * @typedef {{ key?: string, mounted?: (element: HTMLElement) => void } & Record<string, unknown>} Properties
 */
/** @typedef {{ node: Text | HTMLElement | SVGElement, content: Markup | string }} Drawn */

const SVG = "http://www.w3.org/2000/svg";

/** @type {WeakMap<Element, Map<string, Drawn>>} */
const drawnChildren = new WeakMap();

export class Markup {
  /**
   * @param {string} selector
   * @param {Properties} properties
   * @param {Content[]} children
   */
  constructor(selector, properties, children) {
    const [tag = "div", ...classes] = selector.split(".");
    this.tag = tag;
    this.properties = classes.length > 0 ? { ...properties, class: classes.join(" ") } : properties;
    this.children = children;
  }
}

/**
 * Describes an element: `h("a.button", { href }, "Open")`. The properties may be left out.
 * @param {string} selector A tag with its classes.
 * @param {Properties | Content} [first]
 * @param {Content[]} rest
 */
export function h(selector, first, ...rest) {
  const isContent = typeof first !== "object" || first instanceof Markup || Array.isArray(first);
  return isContent ? new Markup(selector, {}, [first, ...rest]) : new Markup(selector, first, rest);
}

/**
 * Makes `content` the children of `parent`.
 * @param {Element} parent
 * @param {Content} content
 */
export function render(parent, content) {
  const wanted = identify(content, "", new Map());
  const drawn = drawnChildren.get(parent) ?? /** @type {Map<string, Drawn>} */ (new Map());
  drawnChildren.set(parent, drawn);
  for (const [id, { node }] of drawn) {
    if (wanted.has(id)) continue;
    node.remove();
    drawn.delete(id);
  }
  let position = parent.firstChild;
  for (const [id, child] of wanted) {
    const before = drawn.get(id);
    const node = before?.node ?? create(child, parent);
    if (node === position) position = node.nextSibling;
    else parent.insertBefore(node, position);
    drawn.set(id, { node, content: child });
    if (node instanceof Text) {
      if (typeof child === "string" && child !== before?.content) node.data = child;
    } else if (child instanceof Markup && child !== before?.content) {
      update(node, before?.content instanceof Markup ? before.content.properties : {}, child.properties);
      render(node, child.children);
      if (!before && node instanceof HTMLElement) child.properties.mounted?.(node);
    }
  }
}

/**
 * Flattens content, and names each part by its key or else by its place.
 * @param {Content} content
 * @param {string} place
 * @param {Map<string, Markup | string>} parts
 */
function identify(content, place, parts) {
  if (Array.isArray(content)) content.forEach((part, index) => identify(part, `${place}.${index}`, parts));
  else if (content instanceof Markup) {
    const { key } = content.properties;
    parts.set(`${content.tag}${key === undefined ? place : `=${key}`}`, content);
  } else if (content) parts.set(place, content);
  return parts;
}

/**
 * @param {Markup | string} content
 * @param {Element} parent
 */
function create(content, parent) {
  if (typeof content === "string") return new Text();
  const isSvg = content.tag === "svg" || parent instanceof SVGElement;
  return isSvg ? document.createElementNS(SVG, content.tag) : document.createElement(content.tag);
}

/**
 * @param {HTMLElement | SVGElement} element
 * @param {Properties} before
 * @param {Properties} after
 */
function update(element, before, after) {
  for (const name of Object.keys({ ...before, ...after })) {
    const value = after[name];
    if (name === "key" || name === "mounted") continue;
    if (name === "value" || name === "checked") {
      // Typing changes these, so the element is compared and not the last description.
      if (Reflect.get(element, name) !== value) Reflect.set(element, name, value ?? "");
    } else if (value === before[name]) continue;
    else if (name.startsWith("on")) Reflect.set(element, name, typeof value === "function" ? handler(value) : null);
    else if (name.startsWith("--")) element.style.setProperty(name, String(value));
    else if (typeof value === "string" || typeof value === "number") element.setAttribute(name, String(value));
    else element.toggleAttribute(name, value === true);
  }
}

/** @param {CallableFunction} handle */
function handler(handle) {
  return (/** @type {Event} */ event) => {
    Reflect.apply(handle, undefined, [event]);
    redraw();
  };
}
