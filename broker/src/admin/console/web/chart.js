// Line charts over time. All charts of a page share one cursor, which the pointer or the keys move.

import { h, redraw } from './dom.js'
import { NONE, clockTime } from './format.js'

/** @typedef {[label: string, values: (number | null)[]]} Series A null value is a gap. */

/**
 * The times of the values of a chart's series.
 * @typedef {object} Timeline
 * @property {number[]} timestamps At least one, in ascending order.
 * @property {number} intervalMs
 * @property {number} start The time at the left edge.
 * @property {boolean[]} [partial] Whether each value is only a lower bound.
 */

/** The plot's own coordinates, which are stretched to its box. */
const SIZE = 1000

/** The distances between the labels of the time axis. */
const TIME_STEPS_MS = [15_000, 30_000, 60_000, 120_000, 300_000, 900_000]
const TIME_LABELS_MAX = 5

/** The time under the cursor, or null for the newest values. @type {number | null} */
let cursor = null

/**
 * @param {object} options
 * @param {string} options.title
 * @param {string} [options.note]
 * @param {Series[]} options.series
 * @param {(value: number) => string} options.format
 * @param {boolean} [options.isCount] Whether all values are whole numbers.
 * @param {Timeline} timeline
 */
export function chart({ title, note, series, format, isCount }, timeline) {
  const { timestamps, start, partial } = timeline
  const last = timestamps.length - 1
  const span = timestamps[last] - start
  /** @param {number} time */
  const position = (time) => (time - start) / span
  const pointed = cursor !== null && cursor >= start && cursor <= timestamps[last] ? nearest(timestamps, cursor) : null
  const shown = pointed ?? last
  const highest = Math.max(...series.flatMap(([, values]) => values.map((it) => it ?? 0)))
  const top = axisTop(highest)

  const grid = [0, 0.5, 1].map((part) => {
    const y = percent(1 - part)
    const hasLabel = highest > 0 && (!isCount || Number.isInteger(top * part))
    const label = part === 0 ? '0' : hasLabel && format(top * part)
    return [h('line.grid', { x2: '100%', y1: y, y2: y }), h('text.y', { x: -8, y }, label)]
  })
  const times = timeLabels(start, timestamps[last]).map(([time, label]) =>
    h('text.x', { x: percent(position(time)), y: '100%', dy: 17 }, label))
  const paths = series.map(([, values], index) => {
    const points = values.map((it, at) => [position(timestamps[at]), 1 - (it ?? 0) / top].map((it) => Math.round(SIZE * it)))
    return Object.entries(outlines(values, points, timeline)).map(([kind, d]) => h(`path.${kind}.series-${index}`, { d }))
  })
  const x = percent(position(timestamps[shown]))
  const marks = series.map(([, values], index) => {
    const y = percent(1 - (values[shown] ?? 0) / top)
    return values[shown] !== null && h(`line.mark.series-${index}`, { x1: x, x2: x, y1: y, y2: y })
  })
  const readout = series.map(([label, values]) => {
    const value = values[shown]
    return [label, value === null ? NONE : `${partial?.[shown] ? '≥ ' : ''}${format(value)}`]
  })

  /** @param {PointerEvent & { currentTarget: Element }} event */
  const point = ({ currentTarget, clientX }) => {
    const box = currentTarget.getBoundingClientRect()
    moveCursor(start + span * Math.min(1, Math.max(0, (clientX - box.left) / box.width)))
  }
  /** @param {KeyboardEvent} event */
  const onkeydown = (event) => {
    if (event.key === 'Escape') return moveCursor(null)
    // Several keys may arrive before the next rendering.
    const from = cursor === null ? last : nearest(timestamps, cursor)
    const to = { ArrowLeft: from - 1, ArrowRight: from + 1, PageDown: from - 10, PageUp: from + 10, Home: 0, End: last }[event.key]
    if (to === undefined || event.altKey || event.metaKey) return
    event.preventDefault()
    moveCursor(Math.max(start, timestamps[Math.min(last, Math.max(0, to))]))
  }
  const slider = {
    'role': 'slider',
    'tabindex': 0,
    'aria-label': `${title}: at most ${format(highest)}`,
    'aria-valuemin': 0,
    'aria-valuemax': last,
    'aria-valuenow': shown,
    'aria-valuetext': `${clockTime(timestamps[shown])}: ${readout.map((it) => it.join(' ')).join(', ')}`,
    'onpointerdown': point,
    'onpointermove': point,
    // A finger leaves when it is lifted, which is when its values can be read.
    'onpointerleave': (/** @type {PointerEvent} */ event) => event.pointerType !== 'touch' && moveCursor(null),
    'onblur': () => moveCursor(null),
    onkeydown,
  }
  return h('figure.card.chart', { 'data-key': title },
    h('figcaption', {},
      h('h3', {}, title, ' ', h('span.muted', {}, pointed === null ? note : `at ${clockTime(timestamps[shown])}`)),
      h('div.legends', {}, readout.map(([label, text], index) =>
        h(`span.legend.series-${index}`, {}, label, ' ', h('b', {}, text)))),
    ),
    h('svg.plot', slider,
      grid,
      times,
      h('svg', { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: 'none' }, paths),
      pointed !== null && [h('line.cursor', { x1: x, x2: x, y2: '100%' }), marks],
    ),
  )
}

/** @param {number | null} time */
function moveCursor(time) {
  cursor = time
  redraw()
}

/** @param {number} part */
function percent(part) {
  return `${(100 * part).toFixed(2)}%`
}

/** The index of the timestamp that is closest to a time. @param {number[]} timestamps @param {number} time */
function nearest(timestamps, time) {
  return timestamps.reduce((best, it, index) => Math.abs(it - time) < Math.abs(timestamps[best] - time) ? index : best, 0)
}

/** The lowest round number that is at least `value`, and whose half is round. @param {number} value */
function axisTop(value) {
  if (value <= 0) return 1
  const power = 10 ** Math.floor(Math.log10(value))
  return power * ([1, 1.2, 1.6, 2, 3, 4, 6, 8].find((step) => step * power >= value) ?? 10)
}

/** Round times that are not too near an edge for their labels. @param {number} start @param {number} end */
function timeLabels(start, end) {
  const span = end - start
  const step = TIME_STEPS_MS.find((it) => span / it <= TIME_LABELS_MAX) ?? span
  /** @type {[number, string][]} */
  const labels = []
  for (let time = Math.ceil((start + span / 50) / step) * step; time < end - span / 25; time += step) {
    labels.push([time, clockTime(time).slice(0, step < 60_000 ? 8 : 5)])
  }
  return labels
}

/**
 * The paths of one series, by class. A line does not bridge a gap, and is dashed to a partial value.
 * @param {Series[1]} values
 * @param {number[][]} points
 * @param {Timeline} timeline
 */
function outlines(values, points, { timestamps, intervalMs, partial }) {
  /** @param {(index: number) => boolean} joins Whether the line from the previous point is wanted. */
  const runs = (joins) => {
    /** @type {number[][][]} */
    const all = []
    for (const [at, point] of points.entries()) {
      if (values[at] === null) continue
      const follows = at > 0 && values[at - 1] !== null && Math.abs(timestamps[at] - timestamps[at - 1]) <= 3 * intervalMs
      if (follows && joins(at)) all[all.length - 1].push(point)
      else all.push([point])
    }
    return all
  }
  /** @param {number} at */
  const isDashed = (at) => Boolean(partial?.[at] || partial?.[at - 1])
  /** @param {number[][][]} all */
  const line = (all) => all.filter((run) => run.length > 1).map((run) => `M${run.join('L')}`).join('')
  const solid = runs((at) => !isDashed(at))
  return {
    'area': solid.map((run) => `M${run[0][0]},${SIZE}L${run.join('L')}V${SIZE}Z`).join(''),
    'line': line(solid),
    'line.partial': line(runs(isDashed)),
    'line.dots': runs(() => true).filter((run) => run.length === 1).map((run) => `M${run[0]}h0`).join(''),
  }
}
