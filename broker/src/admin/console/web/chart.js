// Line charts of the node's samples. All charts share one cursor.

/** @import { History, Sample } from './responses' */
import { h, redraw } from './dom.js'
import { NONE, clockTime } from './format.js'

/** @typedef {[label: string, value: (sample: Sample) => number | null]} Series */

/** The plot's own coordinates, which are stretched to its box. */
const SIZE = 1000

const SPAN_MS_MIN = 60_000

/** The position of the pointer from 0 to 1, or null. @type {number | null} */
let cursor = null

/**
 * @param {object} options
 * @param {string} options.title
 * @param {string} [options.note]
 * @param {Series[]} options.series
 * @param {(value: number) => string} options.format
 * @param {History} history With at least one sample.
 */
export function chart({ title, note, series, format }, { samples, interval_ms }) {
  const last = samples[samples.length - 1]
  const span = Math.max(SPAN_MS_MIN, last.timestamp - samples[0].timestamp)
  const start = last.timestamp - span
  /** @param {Sample} sample */
  const position = (sample) => (sample.timestamp - start) / span
  const at = cursor
  const shown = at === null ? last : samples.reduce((best, sample) =>
    Math.abs(position(sample) - at) < Math.abs(position(best) - at) ? sample : best)
  const highest = Math.max(...series.flatMap(([, value]) => samples.map((it) => value(it) ?? 0)))
  const top = axisTop(highest)

  const paths = series.map(([, value], index) => {
    const runs = split(samples, value, 3 * interval_ms).map((run) =>
      run.map((it) => [SIZE * position(it), SIZE * (1 - (value(it) ?? 0) / top)].map(Math.round)))
    const line = runs.map((run) => `M${run.join('L')}`).join('')
    const dots = runs.filter((run) => run.length === 1).map((run) => `M${run[0]}h0`).join('')
    const area = runs.map((run) => `M${run[0][0]},${SIZE}L${run.join('L')}V${SIZE}Z`).join('')
    return Object.entries({ area, line, 'line.dots': dots })
      .map(([kind, d]) => h(`path.${kind}.series-${index}`, { d }))
  })
  const grid = [0, 0.5, 1].map((part) => {
    const y = `${100 * (1 - part)}%`
    const label = (highest > 0 || part === 0) && (part === 0 ? '0' : format(top * part))
    return [h('line.grid', { x2: '100%', y1: y, y2: y }), h('text.y', { x: -8, y }, label)]
  })
  const x = `${100 * position(shown)}%`
  const legend = series.map(([label, value], index) => {
    const current = value(shown)
    const text = current === null ? NONE : format(current)
    return h(`span.legend.series-${index}`, {}, label, ' ', h('b', {}, text))
  })
  return h('figure.card.chart', {},
    h('figcaption', {}, h('h3', { title: note }, title), legend),
    h('svg.plot', { role: 'img', 'aria-label': `${title}: at most ${format(highest)}`, onpointermove, onpointerleave },
      grid,
      h('svg', { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: 'none' }, paths),
      at !== null && h('line.cursor', { x1: x, x2: x, y2: '100%' }),
    ),
    h('div.times', {},
      h('span', {}, clockTime(start)),
      h('span', {}, at === null ? note : h('b', {}, clockTime(shown.timestamp))),
      h('span', {}, clockTime(last.timestamp)),
    ),
  )
}

/** @param {PointerEvent & { currentTarget: Element }} event */
function onpointermove({ currentTarget, clientX }) {
  const box = currentTarget.getBoundingClientRect()
  cursor = (clientX - box.left) / box.width
  redraw()
}

function onpointerleave() {
  cursor = null
  redraw()
}

/** The lowest round number that is at least `value`, and whose half is round. @param {number} value */
function axisTop(value) {
  if (value <= 0) return 1
  const power = 10 ** Math.floor(Math.log10(value))
  return power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= value) ?? 10)
}

/**
 * The runs of consecutive samples that have a value. A line does not bridge a time without data.
 * @param {Sample[]} samples
 * @param {Series[1]} value
 * @param {number} gapMsMax
 */
function split(samples, value, gapMsMax) {
  /** @type {Sample[][]} */
  const runs = []
  let previous = -Infinity
  for (const sample of samples.filter((it) => value(it) !== null)) {
    if (Math.abs(sample.timestamp - previous) > gapMsMax) runs.push([])
    runs[runs.length - 1].push(sample)
    previous = sample.timestamp
  }
  return runs
}
