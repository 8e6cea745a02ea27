// The record browser of a topic: newest or oldest records, by offset or time, live, and searched.

/** @import { Child } from '../dom.js' */
/** @import { LogRecord, Payload } from '../responses' */
/** @import { Params } from '../route.js' */
/** @import { Layout } from '../table.js' */
/** @import { Page } from '../widgets.js' */
import { produceButton } from '../actions.js'
import { h, redraw } from '../dom.js'
import { ExportButtons, copy, download, jsonLines } from '../export.js'
import { bytes, count, dateTime, integer, sentence } from '../format.js'
import { FILTERS, PARTITIONS_MAX, Reader } from '../reader.js'
import { hrefWith, replaceParams, route } from '../route.js'
import { table } from '../table.js'
import { choices, empty, muted, notice, placeholder, toolbar, warnings } from '../widgets.js'
import { isMarker, kindBadge, recordSource, spacedHex } from './record.js'
import { advancedCount, filterForm } from './record_filters.js'

const STARTS = { newest: 'Newest', live: 'Live', oldest: 'Oldest', offset: 'From offset', time: 'From time' }

/** The start of `from=time` until the user sets one. */
const DEFAULT_AGE_MS = 15 * 60_000

/** The characters shown before a match, so that the match is within its cell. */
const MATCH_CONTEXT_MAX = 20

/** @type {Layout<LogRecord>} */
const RECORDS = {
  label: 'Records',
  key: (record) => `${record.partition}:${record.offset}`,
  rowClass: (record) => `record ${record.kind}`,
  columns: [
    { label: 'Time', cell: (record) => muted(dateTime(record.timestamp)) },
    { label: 'Partition', kind: 'number', cell: (record) => record.partition },
    {
      label: 'Offset',
      kind: 'number',
      cell: ({ partition, offset }) =>
        h('a.open', { href: hrefWith({ record: `${partition}:${offset}` }) }, integer(offset)),
    },
    { label: 'Key', cell: (it) => !isMarker(it) && !it.error && h('div.key', {}, preview(it.key)) },
    {
      label: 'Value',
      kind: 'wide',
      cell: (it) => h('div.value', {}, kindBadge(it), it.error ?? (!isMarker(it) && preview(it.value))),
    },
    { label: 'Headers', kind: 'number', cell: (record) => record.header_count || muted() },
    { label: 'Size', kind: 'number', hint: 'The size of the value', cell: (it) => muted(bytes(it.value?.size ?? null)) },
  ],
}

/** @param {string} topic @returns {Omit<Page, 'title'>} */
export function recordBrowser(topic) {
  const openedAt = Math.floor(Date.now() / 60_000) * 60_000
  /** @returns {Params} */
  const selection = () => {
    const { from = 'newest', partitions, isolation, ...rest } = route().params
    const offset = from === 'offset' ? rest.offset ?? '0' : undefined
    const time = from === 'time' ? rest.time ?? String(openedAt - DEFAULT_AGE_MS) : undefined
    const filters = Object.fromEntries(FILTERS.map((name) => [name, rest[name]]))
    return { ...recordSource(), from, partitions, isolation, offset, time, ...filters }
  }
  const exports = new ExportButtons()
  let isUnfolded = advancedCount(selection()) > 0
  let selected = ''
  let reader = new Reader(selection())
  /** The previous reader's rows stay until the new one has its first. */
  let shown = reader
  const restart = () => {
    selected = JSON.stringify(selection())
    exports.error = ''
    reader.stop()
    reader = new Reader(selection())
    reader.read()
  }
  /** @param {Params} changes */
  const apply = (changes) => {
    history.pushState(null, '', hrefWith(changes))
    restart()
  }
  const toggle = () => {
    isUnfolded = !isUnfolded
    redraw()
  }

  return {
    load() {
      const { time } = selection()
      // The default time goes into the URL, so that a link shows the same records later.
      if (time !== undefined && time !== route().params.time) replaceParams({ time })
      else if (JSON.stringify(selection()) !== selected) restart()
    },
    tick() {
      // A live tail waits while a record is open, so that its row is still there afterwards.
      if (reader.isDue && !route().params.record) reader.read()
    },
    // A search keeps its progress, and a live tail finds a new record by itself.
    reload: () => reader.isSearch || reader.isLive || restart(),
    close: () => reader.stop(),
    view() {
      if (reader.hasStarted || reader.resource.error) shown = reader
      const { data, error } = shown.resource
      if (error?.status === 403) {
        return h('div.card', {}, empty('Records are hidden', [sentence(error.message), h('br'), produceButton(topic)]))
      }
      const total = data?.partition_count ?? 0
      const isPartial = !selection().partitions && !reader.isSearch && total > PARTITIONS_MAX
      const allPartitions = isPartial ? `0-${PARTITIONS_MAX - 1}` : 'all'
      const partial = `This shows the first ${PARTITIONS_MAX} of ${count(total, 'partition')}.`
      return [
        toolbar(
          choices('from', 'Start', STARTS),
          choices('isolation', 'Isolation', { read_committed: 'Committed only', read_uncommitted: 'Everything' }),
          h('span.grow'),
          produceButton(topic),
        ),
        filterForm(selection(), { allPartitions, isUnfolded, toggle, apply }),
        isPartial && notice('info', `${partial} Enter others above. A search covers all of them.`),
        results(shown, shown !== reader, exports),
      ]
    },
  }
}

/** @param {Reader} reader @param {boolean} isStale @param {ExportButtons} exports @returns {Child} */
function results(reader, isStale, exports) {
  const { error } = reader.resource
  if (!reader.hasStarted) return placeholder(error)
  const { undecoded } = reader
  const hasRows = reader.rows.length > 0
  const controls = [exportButtons(reader, exports), !reader.isLive && !isStale && nextButton(reader)]
  return [
    [error?.message ?? '', exports.error].filter(Boolean).map((message) => notice('critical', sentence(message))),
    warnings([...reader.warnings]),
    undecoded && notice('warning', [
      h('strong', {}, `${count(undecoded.count, 'record')} could not be decoded, so a match may be missing`),
      h('p', {}, `For one of them: ${undecoded.reason}.`),
    ]),
    h('div.card.records', { 'aria-busy': isStale && 'true' },
      reader.isLive && h('div.card-header', {}, liveStatus(reader), h('span.grow'), controls),
      hasRows ? table(RECORDS, reader.rows) : empty(emptyTitle(reader)),
      !reader.isLive && h('div.card-footer', {}, meter(reader), h('span.grow', { role: 'status' }, status(reader)), controls),
    ),
  ]
}

/** @param {Reader} reader @param {ExportButtons} exports */
function exportButtons(reader, exports) {
  const records = reader.rows.filter((it) => !isMarker(it) && !it.error)
  const source = recordSource()
  return [
    exports.button('Copy link', 'Copied', () => copy(location.href)),
    records.length > 0 && [
      exports.button('Copy', 'Copied', async () => copy((await jsonLines(source, records)).join(''))),
      exports.button('Download', 'Downloaded', async () => download(`${source.topic}.jsonl`, await jsonLines(source, records))),
    ],
  ]
}

/** "No match" is said only after every offset was examined. @param {Reader} reader */
function emptyTitle({ isLive, isSearch, isRunning, isComplete, failed }) {
  if (failed.size > 0) return 'Nothing found in the available partitions'
  if (isLive) return isSearch ? 'Waiting for a match' : 'Waiting for records'
  if (isComplete) return isSearch ? 'No match' : 'No records in this range'
  if (isRunning) return isSearch ? 'Searching…' : 'Reading…'
  return isSearch ? 'No match so far' : 'No records so far'
}

/** @param {Reader} reader */
function liveStatus(reader) {
  const behind = reader.left
  return [
    h('span.live', {}, 'Live'),
    h('span.when-paused', {}, 'Paused'),
    reader.isSearch && `Searched ${count(reader.scannedRecords, 'new record')}. `,
    behind > 0n && `${count(behind, 'offset')} behind. `,
    reader.skipped > 0n && `Skipped ${count(reader.skipped, 'offset')} that arrived too fast to show.`,
  ]
}

/** @param {Reader} reader */
function meter({ isSearch, isComplete, progress }) {
  return isSearch && !isComplete && h('progress', { 'value': progress, 'aria-label': 'Searched' })
}

/** Says how much was read, and how much is left. @param {Reader} reader */
function status(reader) {
  const { isSearch, isComplete, found, rows, failed } = reader
  const share = isComplete ? '' : `, ${Math.floor(100 * reader.progress)}% of the range`
  const searched = `Searched ${count(reader.scannedRecords, 'record')} (${bytes(reader.scannedBytes)})${share}`
  return [
    isSearch ? `${searched}, found ${integer(found)}.` : `Showing ${count(rows.length, 'record')}.`,
    isSearch && found > rows.length && `Showing the last ${integer(rows.length)}.`,
    failed.size > 0 && `${count(failed.size, 'partition')} could not be read.`,
    isComplete && `Reached the ${reader.isBackwards ? 'start' : 'end'} of the ${route().params.since ? 'range' : 'log'}.`,
    !isSearch && reader.left > 0n && `${count(reader.left, 'offset')} left.`,
  ].filter(Boolean).join(' ')
}

/** @param {Reader} reader */
function nextButton(reader) {
  const { isRunning, isComplete, isBackwards, isSearch } = reader
  if (isComplete && isBackwards) return null
  const resumes = isComplete ? 'Check for more' : isBackwards && !isSearch ? 'Older' : 'Continue'
  const onclick = () => isRunning ? reader.stop() : reader.read()
  return h('button', { type: 'button', onclick }, isRunning ? 'Stop' : resumes)
}

/** @param {Payload | null} payload */
function preview(payload) {
  if (payload === null) return h('i.muted', {}, 'null')
  const { size, is_text, is_truncated, data, format, error } = payload
  const tag = error ? h('span.tag.warning', { title: error }, 'not decoded') : (format || !is_text) && h('span.tag', {}, format ?? 'hex')
  if (size === 0 && !format) return [tag, h('i.muted', {}, 'empty')]
  return [tag, is_text ? h('code', {}, highlighted(data), is_truncated && '…') : h('code', {}, spacedHex(data))]
}

/** The text, with the first match of the search marked. @param {string} text @returns {Child} */
function highlighted(text) {
  /** The node ignores only ASCII case. @param {string} text */
  const fold = (text) => text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
  const { q } = route().params
  const start = q ? fold(text).indexOf(fold(q)) : -1
  if (start < 0) return text
  const end = start + q.length
  const before = start > MATCH_CONTEXT_MAX ? `…${text.slice(start - MATCH_CONTEXT_MAX, start)}` : text.slice(0, start)
  return [before, h('mark', {}, text.slice(start, end)), text.slice(end)]
}
