// The dialog of an action. It is outside of the page and its fields are built once, so that a
// refresh of the page changes nothing that the user has entered.

/** @import { Child } from '../dom.js' */
/** @import { ActionReport } from '../responses' */
import { ApiError, bodyOf } from '../api.js'
import { h, patch } from '../dom.js'
import { count, sentence } from '../format.js'
import { name, notice } from '../widgets.js'

/**
 * One form of a dialog, or without `submit` its result.
 * @typedef {object} Step
 * @property {Child} content
 * @property {{ label: string, isDestructive?: boolean, run: () => Promise<Step> }} [submit]
 * @property {string} [back] The label of a button that returns to the first step.
 */

/** The node ends a request after 10 s, so only a lost connection takes longer. */
const TIMEOUT_MS = 12_000

/** These may need a login where the pages need none. The request waits while the browser asks for it. */
const SECURITY_ACTIONS = ['set-user', 'delete-user', 'create-acls', 'delete-acls', 'alter-quotas']
const LOGIN_TIMEOUT_MS = 120_000

/** The node's limit. It closes the connection of a larger request, which would hide the reason. */
const BODY_BYTES_MAX = 4 << 20

const FAILURES_SHOWN_MAX = 100

/**
 * Sends an action, once.
 * @param {string} action
 * @param {object} fields
 * @returns {Promise<any>} Fails with an ApiError.
 */
export async function post(action, fields) {
  const body = new Blob([JSON.stringify(fields)])
  if (body.size > BODY_BYTES_MAX) throw new ApiError('the input is larger than 4 MiB; use the ottla command for it', 413)
  // The node refuses an id that it knows, because a browser may repeat a request by itself.
  const id = crypto.getRandomValues(new Uint32Array(4)).join('-')
  const headers = { 'Content-Type': 'application/json', 'X-Ottla-Action': '1', 'X-Ottla-Request-Id': id }
  let response, text
  try {
    response = await fetch(`api/actions/${action}`, {
      method: 'POST',
      headers,
      body,
      signal: AbortSignal.timeout(SECURITY_ACTIONS.includes(action) ? LOGIN_TIMEOUT_MS : TIMEOUT_MS),
      // Under the page's policy of no-referrer, a browser may send the origin as null.
      referrerPolicy: 'same-origin',
    })
    text = await response.text()
  } catch {
    throw new ApiError('this node does not respond; the outcome is unknown, so check it before you try again', 0)
  }
  return bodyOf(response, text)
}

/** @param {Child} title @param {Step} first */
export function openDialog(title, first) {
  const form = h('form', { autocomplete: 'off', onsubmit })
  const status = h('div.status')
  const buttons = h('div.dialog-buttons')
  const dialog = /** @type {HTMLDialogElement} */ (
    h('dialog.action-dialog', { 'aria-labelledby': 'action-title', oncancel, onclose, onclick },
      h('h2', { id: 'action-title' }, title), form))
  let step = first
  let isPending = false

  /** @param {Step} next */
  function show(next) {
    step = next
    const content = h('div.stack', { tabindex: -1 }, step.content)
    form.replaceChildren(content, status, buttons)
    render(null)
    const field = content.querySelector('[data-focus]') ?? content.querySelector('input, select') ?? content
    if (field instanceof HTMLElement) field.focus()
  }

  /** @param {string | null} error */
  function render(error) {
    const { submit, back } = step
    const disabled = isPending && 'true'
    /** @param {string} label @param {() => void} act */
    const button = (label, act) =>
      h('button', { 'type': 'button', 'data-key': label, 'aria-disabled': disabled, 'onclick': () => isPending || act() }, label)
    patch(status, error !== null && notice('critical', sentence(error)))
    patch(buttons, [
      back && button(back, () => show(first)),
      button(submit ? 'Cancel' : 'Close', () => dialog.close()),
      submit && h(submit.isDestructive ? 'button.primary.critical' : 'button.primary',
        { 'type': 'submit', 'aria-disabled': disabled }, submit.label),
    ])
  }

  /** @param {Event} event */
  async function onsubmit(event) {
    event.preventDefault()
    if (isPending || !step.submit) return
    isPending = true
    render(null)
    const result = await step.submit.run().catch((error) => error)
    isPending = false
    if (!dialog.open) dialog.showModal()
    if (result instanceof Error) {
      render(result.message)
      buttons.scrollIntoView({ block: 'nearest' })
    } else {
      show(result)
    }
    // A failed action may have changed something too.
    dispatchEvent(new Event('changed'))
  }

  /** @param {Event} event */
  function oncancel(event) {
    if (isPending) event.preventDefault()
  }

  /** A browser lets the user insist on closing. The dialog then opens again for the result. */
  function onclose() {
    if (isPending || dialog.open) return
    removeEventListener('popstate', close)
    dialog.remove()
  }

  /** @param {MouseEvent} event */
  function onclick({ target }) {
    if (target instanceof Element && target.closest('a')) close()
  }

  function close() {
    dialog.close()
  }

  // After a fast response, the second click of a double click would land on the next step.
  buttons.addEventListener('click', (event) => {
    if (/** @type {MouseEvent} */ (event).detail < 2) return
    event.preventDefault()
    event.stopPropagation()
  }, { capture: true })
  addEventListener('popstate', close)
  document.body.append(dialog)
  dialog.showModal()
  show(first)
}

/**
 * Leaves the page of something that was deleted. A navigation would close the dialog, and keep that
 * page in the history.
 * @param {string} link
 */
export function replacePage(link) {
  history.replaceState(null, '', link)
  dispatchEvent(new Event('hashchange'))
}

/** @param {Child[]} text @returns {Step} */
export function done(...text) {
  return { content: notice('good', text) }
}

/**
 * The result of an action with several parts.
 * @param {string} verb
 * @param {ActionReport} report
 * @param {string} noun The name of a part.
 * @returns {Step}
 */
export function reported(verb, { changed, failures }, noun = 'partition') {
  const summary = `${verb} ${count(changed, noun)}.`
  if (failures.length === 0) return done(summary)
  const lines = failures.slice(0, FAILURES_SHOWN_MAX).map((failure) => h('li', {}, name(failure.name), ': ', failure.error))
  const rest = failures.length - lines.length
  return {
    content: notice('critical', [
      h('strong', {}, `${summary} ${count(failures.length, noun)} reported an error.`),
      h('ul', {}, lines, rest > 0 && h('li', {}, `and ${count(rest, `more ${noun}`)}`)),
    ]),
  }
}
