// The fields of the actions' forms. Each keeps its own state, in its element.

/** @import { Attributes, Child } from '../dom.js' */
import { h } from '../dom.js'

/** A browser must not correct, complete or upload a name or a record. */
const VERBATIM = { spellcheck: 'false', autocapitalize: 'off', autocorrect: 'off' }

let hints = 0

/** @param {Attributes} attributes */
export function input(attributes = {}) {
  return /** @type {HTMLInputElement} */ (h('input', { type: 'text', ...VERBATIM, ...attributes }))
}

/** @param {number} min @param {Attributes} attributes */
export function numberInput(min, attributes = {}) {
  return input({ type: 'number', min, max: 2 ** 31 - 1, ...attributes })
}

/** Null if the field is empty. @param {HTMLInputElement} field */
export function numberOf(field) {
  return field.value === '' ? null : field.valueAsNumber
}

/** @param {Attributes} attributes */
export function textarea(attributes) {
  return /** @type {HTMLTextAreaElement} */ (h('textarea', { ...VERBATIM, ...attributes }))
}

/** @param {Record<string, string>} labels By value. The first is selected. @param {Attributes} attributes */
export function select(labels, attributes = {}) {
  const options = Object.entries(labels).map(([value, label]) => h('option', { value }, label))
  return /** @type {HTMLSelectElement} */ (h('select', attributes, options))
}

/** @param {Child} label @param {Element} control @param {Child} [hint] */
export function field(label, control, hint) {
  const id = `action-field-${++hints}`
  control.id = id
  if (hint) control.setAttribute('aria-describedby', `${id}-hint`)
  return h('div.form-field', {}, h('label', { for: id }, label), control, hint && h('p.hint', { id: `${id}-hint` }, hint))
}

/** @param {Child[]} fields */
export function row(...fields) {
  return h('div.form-row', {}, fields)
}

/** Shows or hides a part of a form. A hidden control is disabled, so that it is not validated. @param {Element} part @param {boolean} isShown */
export function setShown(part, isShown) {
  part.toggleAttribute('hidden', !isShown)
  for (const control of [part, ...part.querySelectorAll('*')].filter((it) => it.matches('input, textarea'))) {
    control.toggleAttribute('disabled', !isShown)
  }
}

/**
 * Rows that the user adds and removes.
 * @template T
 * @param {string} title
 * @param {string} noun
 * @param {() => { controls: Element[], read: () => T }} createRow
 * @param {() => void} [onRemove]
 */
export function rowList(title, noun, createRow, onRemove) {
  /** @type {Map<Element, () => T>} */
  const readers = new Map()
  const addButton = h('button.small', { type: 'button', onclick: () => add().querySelector('input')?.focus() }, `Add a ${noun}`)
  const add = () => {
    const { controls, read } = createRow()
    const remove = () => {
      readers.delete(line)
      line.remove()
      addButton.focus()
      onRemove?.()
    }
    const line = h('div.list-row', {}, controls, h('button', { 'type': 'button', 'aria-label': `Remove this ${noun}`, 'onclick': remove }, '×'))
    readers.set(line, read)
    addButton.before(line)
    return line
  }
  const element = h('fieldset', {}, h('legend', {}, title), addButton)
  return { element, add, read: () => [...readers.values()].map((read) => read()) }
}

/** A field in which the user repeats a name. @param {string} noun @param {string} name */
export function confirmation(noun, name) {
  // A group's id may have line breaks, which a field cannot hold.
  const matches = () => control.value === name.replace(/[\r\n]/g, '')
  const validate = () => control.setCustomValidity(matches() ? '' : `Type the name of the ${noun} exactly.`)
  const control = input({ oninput: validate })
  validate()
  return {
    element: field(`Type the ${noun}'s name to confirm`, control, h('code', {}, name)),
    read: () => matches() ? name : null,
  }
}

/** A group of checkboxes, whose choices can be replaced. @param {string} title */
export function checkboxes(title) {
  const list = h('div.checkboxes')
  const read = () => [...list.querySelectorAll('input')].filter((box) => box.checked).map((box) => box.value)
  /** A choice that is offered again stays checked. @param {string[]} choices */
  const offer = (choices) => {
    const checked = read()
    list.replaceChildren(...choices.map((value) => h('label', {}, input({ type: 'checkbox', value, checked: checked.includes(value) }), value)))
  }
  return { element: h('fieldset', {}, h('legend', {}, title), list), offer, read }
}
