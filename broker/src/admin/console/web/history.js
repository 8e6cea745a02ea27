// The sections that chart the whole cluster's samples: its traffic, a topic's traffic, a group's lag.

/** @import { Lag, Samples, Traffic } from './responses' */
/** @import { Child } from './dom.js' */
/** @import { Params } from './route.js' */
/** @import { Timeline } from './chart.js' */
import { Resource } from './api.js'
import { chart } from './chart.js'
import { h } from './dom.js'
import { bytes, compact } from './format.js'
import { route } from './route.js'
import { choices, empty, loaded } from './widgets.js'

/** The hour gains a value only every 30 s, so most refreshes skip it. */
const HOUR_REFRESH_MS = 15_000

/** The short range grows from this span, so that a young cluster's line is not a speck. */
const SPAN_MS_MIN = 60_000

/** The traffic of a topic, or of the cluster. @param {string | null} topic */
export function trafficSection(topic) {
  /** @type {Resource<Traffic>} */
  const traffic = new Resource('traffic')
  const limit = 'A broker has reached its limit of topics with samples, and may not have kept those of this topic.'
  return historySection(topic === null ? 'Cluster traffic' : 'Traffic', traffic, { topic }, (data) => {
    const shown = visible(data, data.bytes_in)
    if (!shown) return [noSamples(data, 'Each broker samples its traffic while its console is on.'), footnote(data, limit)]
    const timeline = { ...shown.timeline, partial: shown.cut(data.is_partial) }
    const dashes = timeline.partial.includes(true) &&
      'A dashed line is a partial sum: a broker of that time is down, has restarted since, or has no samples.'
    return [
      h('div.charts', {},
        chart({
          title: 'Throughput',
          format: (value) => `${bytes(value)}/s`,
          series: [['In', shown.cut(data.bytes_in)], ['Out', shown.cut(data.bytes_out)]],
        }, timeline),
        chart({
          title: 'Produced',
          format: (value) => `${compact(value)}/s`,
          series: [['Records', shown.cut(data.records_in)]],
        }, timeline),
      ),
      footnote(data, limit, dashes),
    ]
  })
}

/** @param {string} group */
export function lagSection(group) {
  /** @type {Resource<Lag>} */
  const lag = new Resource('lag')
  const limit = 'A broker has reached its limit of groups with samples, and may not have kept those of this group.'
  return historySection('History', lag, { group }, (data) => {
    const shown = visible(data, data.lag)
    if (!shown) return [noSamples(data, 'The coordinator samples the lag once the group has offsets.'), footnote(data, limit)]
    const options = { title: 'Lag', note: 'over all partitions', format: compact, isCount: true }
    return [chart({ ...options, series: [['Records', shown.cut(data.lag)]] }, shown.timeline), footnote(data, limit)]
  })
}

/** The left edge of a chart of at most five minutes. @param {number[]} timestamps */
export function growingStart(timestamps) {
  return Math.min(timestamps[0], timestamps[timestamps.length - 1] - SPAN_MS_MIN)
}

/**
 * A section with the choice of its range.
 * @template {Samples} T
 * @param {string} title
 * @param {Resource<T>} resource
 * @param {Params} params
 * @param {(data: T) => Child} view
 */
function historySection(title, resource, params, view) {
  return {
    load() {
      const range = route().params.range === '1h' ? '1h' : '5m'
      const hasHour = resource.data && isHour(resource.data) && !resource.isLoading
      if (range === '1h' && hasHour && Math.abs(Date.now() - resource.loadedAt) < HOUR_REFRESH_MS) return
      resource.load({ ...params, range })
    },
    view: () => h('section.history', { 'data-key': title },
      h('div.section-title', {}, h('h2', {}, title), choices('range', 'Range', { '5m': '5 minutes', '1h': '1 hour' })),
      loaded(resource, view),
    ),
  }
}

/** @param {Samples} samples */
function isHour({ interval_ms }) {
  return interval_ms >= 30_000
}

/**
 * The intervals to draw, or null if none has a value. `cut` selects them from a series.
 * @param {Samples} samples
 * @param {(number | null)[]} values
 */
function visible(samples, values) {
  const first = values.findIndex((it) => it !== null)
  if (first < 0) return null
  /** @template T @param {T[]} series */
  const cut = (series) => isHour(samples) ? series : series.slice(first)
  const timestamps = cut(values.map((_, index) => samples.first_timestamp + index * samples.interval_ms))
  /** @type {Timeline} */
  const timeline = { timestamps, intervalMs: samples.interval_ms, start: growingStart(timestamps) }
  return { timeline, cut }
}

/** @param {Samples} samples @param {string} hint */
function noSamples(samples, hint) {
  return h('div.card', {}, empty('No samples yet', [hint, isHour(samples) && ' The hour has a value every 30 seconds.']))
}

/** The reasons why samples are missing. @param {Samples} samples @param {string} limit @param {string | false} [first] */
function footnote({ missing_brokers: missing, is_limited }, limit, first) {
  const brokers = missing.length > 0 &&
    `No samples from broker${missing.length > 1 ? 's' : ''} ${missing.join(', ')}: unreachable, an older version, or without a console.`
  const text = [first, brokers, is_limited && limit].filter(Boolean).join(' ')
  return text ? h('p.footnote', { role: 'status' }, text) : null
}
