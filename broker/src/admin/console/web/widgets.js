// The small parts that several pages share.

/** @import { Child } from './dom.js' */
/** @import { ApiError, Resource } from './api.js' */
/** @import { PartitionSet, Response } from './responses' */
import { h } from './dom.js'
import { NONE, clockTime, count, sentence } from './format.js'
import { href, hrefWith, replaceParams, route } from './route.js'

/** @typedef {'good' | 'warning' | 'critical' | 'info' | 'neutral'} Tone */

/**
 * One view. `load` is called when it opens, when its parameters change, and for each refresh.
 * @typedef {object} Page
 * @property {string} title
 * @property {() => void} load
 * @property {() => Child} view
 * @property {() => void} [tick] Called every second, in place of the periodic `load`.
 * @property {() => void} [reload] Called after an action, in place of `load`.
 * @property {() => void} [close] Called when another view replaces it.
 */

/** How long typing must pause before a filter applies. */
const FILTER_DELAY_MS = 150

/** A state, as a word with a colour. @param {Tone} tone @param {string} text @param {string | null} [title] */
export function badge(tone, text, title) {
  return h(`span.badge.${tone}`, { title }, text)
}

/** @param {Tone} tone @param {Child} content */
export function notice(tone, content) {
  return h(`div.notice.${tone}`, { role: tone === 'critical' ? 'alert' : 'status' }, content)
}

/** @param {string} title @param {Child} [hint] */
export function empty(title, hint) {
  return h('div.empty', {}, h('strong', {}, title), hint && h('p', {}, hint))
}

/** A list without rows. The style sheet shows the first hint only if ACLs may hide some. @param {string} noun @param {Child} hint */
export function emptyList(noun, hint) {
  return empty(`No ${noun} to show`, [h('span.with-acls', {}, `You see only the ${noun} that you may describe. `), hint])
}

/** @param {Child} content */
export function muted(content = NONE) {
  return h('span.muted', {}, content)
}

/** A name that a client chose, which may be empty or very long. @param {string} text @param {string} [link] */
export function name(text, link) {
  return h(link ? 'a.name' : 'span.name', { href: link, title: text }, text || muted('(empty)'))
}

/** @param {string} topic */
export function topicLink(topic) {
  return name(topic, href('topic', { name: topic }))
}

/** @param {PartitionSet | null} set @param {boolean} showsIndexes */
export function partitionSet(set, showsIndexes) {
  if (!set?.count) return muted()
  const topics = set.topics.map(([topic, indexes]) =>
    h('span', {}, topicLink(topic), showsIndexes && [' ', muted(indexes)]),
  )
  const rest = set.topics_left_out > 0 && muted(`and ${count(set.topics_left_out, 'more topic')}`)
  return h('span.partition-set', {}, topics, rest)
}

/**
 * @param {string} title
 * @param {[string, string] | null} parent The label and link of the list that the page belongs to.
 * @param {Child} [aside]
 */
export function heading(title, parent = null, aside) {
  return h('div.heading', {},
    parent && h('a.parent', { href: parent[1] }, parent[0]),
    h('h1', { title }, title || muted('(empty)')),
    aside,
  )
}

/** @param {string} title @param {Child} aside @param {Child[]} content */
export function section(title, aside, ...content) {
  const header = h('div.section-title', {}, h('h2', {}, title), muted(aside))
  return h('section', { 'data-key': title }, header, content)
}

/** A row of figures, each with its label and an optional note. @param {[string, Child, Child?][]} items */
export function figures(items) {
  return h('dl.figures', {}, items.map(([label, value, note]) =>
    h('div', {}, h('dt', {}, label), h('dd', {}, value), h('dd.note', {}, note)),
  ))
}

/** @param {[label: string, link: string, isCurrent: boolean][]} items */
export function tabs(items) {
  return h('nav.tabs', { 'aria-label': 'Views' }, items.map(([label, link, isCurrent]) =>
    h('a', { href: link, 'aria-current': isCurrent && 'page' }, label),
  ))
}

/**
 * Links that set one parameter. The first choice is the default.
 * @param {string} param
 * @param {string} label
 * @param {Record<string, string>} labels By value.
 */
export function choices(param, label, labels) {
  const current = route().params[param] ?? Object.keys(labels)[0]
  return h('div.choices', { role: 'group', 'aria-label': label },
    Object.entries(labels).map(([value, text], index) => {
      const link = hrefWith({ [param]: index === 0 ? null : value, page: null })
      return h('a', { href: link, 'aria-current': value === current && 'true' }, text)
    }),
  )
}

let filterTimer = 0

/** A field that filters the page's table while the user types. @param {string} label */
export function filterField(label) {
  /** @param {{ target: HTMLInputElement }} event */
  const oninput = ({ target }) => {
    const typedAt = location.hash
    clearTimeout(filterTimer)
    filterTimer = setTimeout(() => {
      if (location.hash === typedAt) replaceParams({ q: target.value || null, page: null })
    }, FILTER_DELAY_MS)
  }
  const value = route().params.q ?? ''
  return h('input', { type: 'search', placeholder: label, 'aria-label': label, value, oninput })
}

/** @param {Child[]} controls */
export function toolbar(...controls) {
  return h('div.toolbar', {}, controls)
}

/**
 * Renders a resource's data, or the state in which it has none.
 * @template {Response} T
 * @param {Resource<T>} resource
 * @param {(data: T) => Child} view
 * @returns {Child}
 */
export function loaded({ data, error, loadedAt, isChanging }, view) {
  if (!data) return placeholder(error)
  const age = `This is the state at ${clockTime(loadedAt)}.`
  return [
    // The whole page has one notice for a node that does not respond.
    error && error.status !== 0 && notice('critical', `${sentence(error.message)} ${age}`),
    isChanging && h('div.progress', { role: 'progressbar', 'aria-label': 'Loading' }),
    warnings(data.warnings),
    view(data),
  ]
}

/** @param {string[]} texts */
export function warnings(texts) {
  const lines = texts.map((text) => h('p', {}, sentence(text)))
  return texts.length > 0 && notice('warning', [h('strong', {}, 'Some data is missing'), lines])
}

/** Stands in for data that is loading, or that failed to load. @param {ApiError | null} error */
export function placeholder(error) {
  if (!error) return h('div.card.loading', { role: 'status' }, 'Loading…')
  const title = { 400: 'Invalid request', 403: 'Not allowed', 404: 'Not found' }[error.status]
  return h('div.card', { role: 'alert' }, empty(title ?? 'Unavailable', sentence(error.message)))
}
