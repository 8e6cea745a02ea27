// The record browser of a topic: newest or oldest records, by offset or time, live, and searched.

/** @import { Attributes, Child } from '../dom.js' */
/** @import { LogRecord, Payload } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Page } from '../widgets.js' */
import { h, redraw } from '../dom.js'
import { bytes, count, dateTime, integer, localIso, sentence } from '../format.js'
import { Reader } from '../reader.js'
import { hrefWith, replaceParams, route } from '../route.js'
import { table } from '../table.js'
import { choices, empty, muted, notice, placeholder, toolbar, warnings } from '../widgets.js'
import { isMarker, kindBadge, spacedHex } from './record.js'

const STARTS = { newest: 'Newest', live: 'Live', oldest: 'Oldest', offset: 'From offset', time: 'From time' }

/** The start of `from=time` until the user sets one. */
const DEFAULT_AGE_MS = 15 * 60_000

/** The positions of at most this many partitions are listed after a search. */
const POSITIONS_MAX = 4

/** The characters shown before a match, so that the match is within its cell. */
const MATCH_CONTEXT_MAX = 20

/** As in the node. */
const PARTITIONS_MAX = 64

/** @type {Record<string, string | undefined>} */
const LIMITS = {
  records: 'the record limit',
  bytes: 'the byte limit',
  time: 'the time limit',
  failure: 'a partition that could not be read',
}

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
  const selection = () => {
    const { from = 'newest', partitions, q, isolation, ...rest } = route().params
    const offset = from === 'offset' ? rest.offset ?? '0' : undefined
    const time = from === 'time' ? rest.time ?? String(openedAt - DEFAULT_AGE_MS) : undefined
    return { topic, from, partitions, q, isolation, offset, time }
  }
  let selected = ''
  let reader = new Reader(selection())
  /** The previous reader's rows stay until the new one has its first. */
  let shown = reader
  const restart = () => {
    selected = JSON.stringify(selection())
    reader.resource.cancel()
    reader = new Reader(selection())
    reader.readNext()
    redraw()
  }

  /** @param {SubmitEvent & { currentTarget: HTMLFormElement }} event */
  const onsubmit = (event) => {
    event.preventDefault()
    const form = new FormData(event.currentTarget)
    /** @param {string} name */
    const field = (name) => String(form.get(name) ?? '') || null
    const [q, time, { from }] = [field('q'), field('time'), selection()]
    const link = hrefWith({
      q,
      partitions: field('partitions'),
      offset: field('offset')?.replace(/[,\s]/g, ''),
      time: time && Math.max(0, new Date(time).getTime()),
      // A search reads forwards, and nothing follows the newest records.
      from: q && from === 'newest' ? 'oldest' : from,
    })
    history.pushState(null, '', link)
    restart()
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
      if (reader.isDue && !route().params.record) reader.readNext()
    },
    view() {
      if (reader.hasStarted || reader.resource.error) shown = reader
      const { error } = shown.resource
      if (error?.status === 403) return h('div.card', {}, empty('Records are hidden', sentence(error.message)))
      const { from, partitions, q, offset, time } = selection()
      const total = shown.resource.data?.partition_count ?? 0
      const isPartial = !partitions && total > PARTITIONS_MAX
      return [
        toolbar(
          choices('from', 'Start', STARTS),
          choices('isolation', 'Isolation', { read_uncommitted: 'Everything', read_committed: 'Committed only' }),
        ),
        h('form.toolbar', { onsubmit },
          field('Partitions', {
            name: 'partitions',
            value: partitions ?? '',
            placeholder: isPartial ? `0-${PARTITIONS_MAX - 1}` : 'all',
            size: 8,
            title: 'Numbers and ranges, such as 0-3,7',
          }),
          from === 'offset' && field('Offset', { name: 'offset', value: offset, inputmode: 'numeric', size: 16 }),
          from === 'time' &&
            field('Time', { name: 'time', type: 'datetime-local', step: 'any', value: localIso(Number(time)) }),
          h('input.grow', {
            'type': 'search',
            'name': 'q',
            'value': q ?? '',
            'placeholder': 'Search keys, values and headers',
            'aria-label': 'Search',
          }),
          h('button.primary', {}, 'Read'),
        ),
        isPartial &&
          notice('info', `This shows the first ${PARTITIONS_MAX} of ${count(total, 'partition')}. Enter others above.`),
        results(shown, shown !== reader),
      ]
    },
  }
}

/** @param {string} label @param {Attributes} attributes */
function field(label, attributes) {
  return h('label.field', { 'data-key': label }, label, h('input', { autocomplete: 'off', ...attributes }))
}

/** @param {Reader} reader @param {boolean} isStale @returns {Child} */
function results(reader, isStale) {
  const { data, error } = reader.resource
  if (!data) return placeholder(error)
  const hasRows = reader.rows.length > 0
  return [
    error && notice('critical', sentence(error.message)),
    warnings(data.warnings),
    h('div.card.records', { 'aria-busy': isStale && 'true' },
      reader.isLive && h('div.card-header', {}, liveStatus(reader)),
      hasRows ? table(RECORDS, reader.rows) : empty(emptyTitle(reader)),
      !reader.isLive && h('div.card-footer', {}, h('span.grow', { role: 'status' }, status(reader)), nextButton(reader)),
    ),
  ]
}

/** @param {Reader} reader */
function emptyTitle({ isLive, isSearch, isCutShort, isIncomplete }) {
  if (isIncomplete) return 'Nothing found in the available partitions'
  if (isLive) return isSearch ? 'Waiting for a match' : 'Waiting for records'
  if (isSearch) return isCutShort ? 'No match so far' : 'No match'
  return 'No records in this range'
}

/** @param {Reader} reader */
function liveStatus(reader) {
  const behind = reader.remaining
  return [
    h('span.live', {}, 'Live'),
    h('span.when-paused', {}, 'Paused'),
    reader.isSearch && `Searched ${count(reader.scannedRecords, 'new record')}. `,
    behind > 0n && `${count(behind, 'offset')} behind. `,
    reader.skipped > 0n && `Skipped ${count(reader.skipped, 'offset')} that arrived too fast to show.`,
  ]
}

/** Says how much was read, and where and why the last request stopped. @param {Reader} reader */
function status(reader) {
  const scanned = `${count(reader.scannedRecords, 'record')} (${bytes(reader.scannedBytes)})`
  const amount = reader.isSearch
    ? `Searched ${scanned}, showing ${integer(reader.rows.length)}.`
    : `Showing ${count(reader.rows.length, 'record')}.`
  if (!reader.isCutShort) {
    if (reader.isIncomplete) return `${amount} Some partitions could not be read.`
    if (!reader.isNewestFirst) return `${amount} Reached the end of the log.`
    return reader.hasOlder ? amount : `${amount} Reached the start of the log.`
  }
  const unfinished = [...reader.positions.values()].filter((it) => it.next !== it.until)
  const places = unfinished.slice(0, POSITIONS_MAX).map((it) => `${integer(it.next)} of partition ${it.partition}`)
  if (unfinished.length > POSITIONS_MAX) places.push(`and in ${unfinished.length - POSITIONS_MAX} more`)
  const limit = LIMITS[reader.resource.data?.stopped ?? '']
  const stopped = limit ? `Stopped at ${limit},` : 'Stopped'
  const where = limit || reader.isSearch ? ` ${stopped} before offset ${places.join(', ')}.` : ''
  return `${amount}${where} ${count(reader.remaining, 'offset')} left.`
}

/** @param {Reader} reader */
function nextButton(reader) {
  const readsOlder = reader.isNewestFirst && !reader.isCutShort
  if (readsOlder && !reader.hasOlder) return null
  const label = readsOlder ? 'Older' : reader.isCutShort ? 'Continue' : 'Check for more'
  const onclick = () => readsOlder ? reader.readOlder() : reader.readNext()
  return h('button', { type: 'button', 'aria-disabled': reader.resource.isLoading && 'true', onclick }, label)
}

/** @param {Payload | null} payload */
function preview(payload) {
  if (payload === null) return h('i.muted', {}, 'null')
  if (payload.size === 0) return h('i.muted', {}, 'empty')
  if (!payload.is_text) return [h('span.tag', {}, 'hex'), h('code', {}, spacedHex(payload.data))]
  return h('code', {}, highlighted(payload.data), payload.is_truncated && '…')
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
