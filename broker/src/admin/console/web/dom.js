// Builds elements, and updates the document in place. A string only ever becomes a text node or an
// attribute's value, so no name or record can become markup.

/** @typedef {Node | string | number | null | undefined | false | Child[]} Child */
/** @typedef {(event: any) => void} Handler */
/** @typedef {Record<string, string | number | boolean | null | undefined | Handler>} Attributes */

const SVG_TAGS = new Set(['svg', 'path', 'line', 'rect', 'text'])

/** @type {WeakMap<EventTarget, Record<string, Handler>>} */
const handlers = new WeakMap()

/** @param {Event} event */
function dispatch(event) {
  if (event.currentTarget) handlers.get(event.currentTarget)?.[event.type]?.(event)
}

/** @param {Element} element @param {Record<string, Handler>} byType */
function listen(element, byType) {
  handlers.set(element, byType)
  for (const type of Object.keys(byType)) element.addEventListener(type, dispatch)
}

/** @param {Child} child @returns {Node[]} */
function nodes(child) {
  if (Array.isArray(child)) return child.flatMap(nodes)
  if (child === null || child === undefined || child === false) return []
  return [child instanceof Node ? child : document.createTextNode(String(child))]
}

/**
 * Creates an element. A function under `onclick` and the like is a listener.
 * @param {string} selector A tag with its classes, such as `span.badge`.
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function h(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split('.')
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag)
  /** @type {Record<string, Handler>} */
  const byType = {}
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') byType[name.slice('on'.length)] = value
    else if (value === true) element.setAttribute(name, '')
    else if (value !== false && value != null) element.setAttribute(name, String(value))
  }
  if (classes.length > 0) element.classList.add(...classes)
  listen(element, byType)
  element.append(...nodes(children))
  return element
}

/**
 * Makes the children of `parent` equal to `content`. A node with the same tag, class and `data-key`
 * is kept, and with it the focus, the selection and the scroll position.
 * @param {Element} parent
 * @param {Child} content
 */
export function patch(parent, content) {
  /** @type {Map<string, Node[]>} */
  const unused = new Map()
  for (const node of [...parent.childNodes].reverse()) {
    const alike = unused.get(identity(node))
    if (alike) alike.push(node)
    else unused.set(identity(node), [node])
  }
  const wanted = nodes(content).map((fresh) => {
    const kept = unused.get(identity(fresh))?.pop()
    if (kept) update(kept, fresh)
    return kept ?? fresh
  })
  for (const node of [...unused.values()].flat()) parent.removeChild(node)
  let next = parent.firstChild
  for (const node of wanted) {
    // Moving a node would take the focus from it, so the nodes before it move instead.
    if (node.parentNode === parent && node.contains(document.activeElement)) next = node.nextSibling
    else if (node === next) next = next.nextSibling
    else parent.insertBefore(node, next)
  }
}

/** @param {Node} node */
function identity(node) {
  if (!(node instanceof Element)) return node.nodeName
  return `${node.nodeName} ${node.getAttribute('class')} ${node.getAttribute('data-key')}`
}

/** @param {Node} kept @param {Node} fresh */
function update(kept, fresh) {
  if (!(kept instanceof Element && fresh instanceof Element)) {
    if (kept.nodeValue !== fresh.nodeValue) kept.nodeValue = fresh.nodeValue
    return
  }
  // A field keeps the text that the user typed until the page gives it another value.
  const value = fresh.getAttribute('value')
  const hasNewValue = value !== kept.getAttribute('value')
  for (const name of kept.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) kept.removeAttribute(name)
  }
  for (const { name, value } of fresh.attributes) {
    if (kept.getAttribute(name) !== value) kept.setAttribute(name, value)
  }
  listen(kept, handlers.get(fresh) ?? {})
  patch(kept, [...fresh.childNodes])
  if (hasNewValue && kept instanceof HTMLInputElement && kept.value !== value) {
    kept.value = value ?? ''
  }
}

/** Asks for the page to be rendered again, after a change of its state. */
export function redraw() {
  dispatchEvent(new Event('redraw'))
}
