// Tables. The node filters, sorts and pages them, according to the URL's parameters.

/** @import { Child } from './dom.js' */
/** @import { Paged } from './responses' */
import { h } from './dom.js'
import { integer } from './format.js'
import { hrefWith, route } from './route.js'
import { empty } from './widgets.js'

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} label
 * @property {(row: Row) => Child} cell
 * @property {string} [sort] The value of `sort` that orders by this column.
 * @property {'number' | 'wide' | 'text'} [kind] A number is right-aligned; the others take the spare width.
 * @property {string} [hint]
 */

/**
 * @template Row
 * @typedef {object} Layout
 * @property {string} label
 * @property {Column<Row>[]} columns
 * @property {(row: Row) => string | number} key
 * @property {string} [defaultSort]
 * @property {(row: Row) => string} [rowClass]
 */

/** @template Row @param {Layout<Row>} layout @param {Row[]} rows */
export function table({ label, columns, key, defaultSort, rowClass }, rows) {
  const body = rows.map((row) =>
    h('tr', { 'data-key': key(row), class: rowClass?.(row) },
      columns.map(({ cell, kind }) => h('td', { class: kind }, cell(row))),
    ),
  )
  return h('div.scroller', {},
    h('table', { 'aria-label': label },
      h('thead', {}, h('tr', {}, columns.map((column) => header(column, defaultSort)))),
      h('tbody', {}, body),
    ),
  )
}

/** @template Row @param {Column<Row>} column @param {string | undefined} defaultSort */
function header({ label, sort, kind, hint }, defaultSort) {
  const attributes = { scope: 'col', class: kind, title: hint }
  if (!sort) return h('th', attributes, label)
  const { params } = route()
  const isSorted = sort === (params.sort ?? defaultSort)
  const isDescending = params.order === 'desc'
  // The largest numbers are the interesting ones, so they come first.
  const descendsNext = isSorted ? !isDescending : kind === 'number' && sort !== defaultSort
  const link = hrefWith({ sort, order: descendsNext ? 'desc' : null, page: null })
  const order = isSorted && (isDescending ? 'descending' : 'ascending')
  return h('th', { ...attributes, 'aria-sort': order }, h('a', { href: link }, label))
}

/**
 * One page of a table, with the controls to reach the others.
 * @template Row
 * @param {Layout<Row>} layout
 * @param {Paged<Row>} paged
 * @param {Child} whenEmpty Shown if there are no rows and no filter.
 */
export function pagedTable(layout, paged, whenEmpty) {
  if (paged.total > 0) return h('div.card', {}, table(layout, paged.rows), pager(paged))
  const { q, show } = route().params
  if (paged.warnings.length > 0) return h('div.card', {}, empty('Nothing found on the reachable brokers'))
  const reset = h('a', { href: hrefWith({ q: null, show: null, page: null }) }, 'Clear the filter')
  return h('div.card', {}, q || show ? empty('Nothing matches', reset) : whenEmpty)
}

/** @param {Paged<unknown>} paged */
function pager({ rows, total, page, limit }) {
  const pages = Math.ceil(total / limit)
  if (pages === 1) return null
  const first = (page - 1) * limit + 1
  /** A button at the end stays focusable. @param {string} label @param {number} target */
  const button = (label, target) => {
    const exists = target >= 1 && target <= pages
    /** @param {{ currentTarget: Element }} event */
    const onclick = ({ currentTarget }) => exists && turnTo(target, currentTarget)
    return h('button', { type: 'button', 'aria-disabled': !exists && 'true', onclick }, label)
  }
  /** @param {{ target: HTMLInputElement }} event */
  const onchange = ({ target }) => target.reportValidity() && turnTo(target.valueAsNumber, target)
  return h('nav.card-footer', { 'aria-label': 'Pages' },
    h('span.grow', {}, `${integer(first)}–${integer(first + rows.length - 1)} of ${integer(total)}`),
    h('label', {}, 'Page ',
      h('input.page', { type: 'number', min: 1, max: pages, required: true, value: page, onchange }),
      ` of ${integer(pages)}`,
    ),
    button('Previous', page - 1),
    button('Next', page + 1),
  )
}

/** Opens a page of a table at its first row. @param {number} page @param {Element} control */
function turnTo(page, control) {
  const card = control.closest('.card')
  if (card && card.getBoundingClientRect().top < 0) card.scrollIntoView()
  location.hash = hrefWith({ page })
}

/** The URL's parameters for the page's table. */
export function tableParams() {
  const { q, show, sort, order, page, limit } = route().params
  return { q, show, sort, order, page, limit }
}
