// One record in full, in a dialog that the URL's `record=PARTITION:OFFSET` opens.

/** @import { Child } from '../dom.js' */
/** @import { LogRecord, Payload, Records } from '../responses' */
/** @import { Tone } from '../widgets.js' */
import { resendButton } from '../actions.js'
import { Resource } from '../api.js'
import { h, patch } from '../dom.js'
import { ExportButtons, copy, download, jsonLines, payloadBytes, reread, whole } from '../export.js'
import { NONE, bytes, count, dateTime, integer, sentence } from '../format.js'
import { href, replaceParams, route } from '../route.js'
import { badge, empty, loaded, muted, notice } from '../widgets.js'

/** A browser needs seconds to lay out the dump of a megabyte. */
const DUMP_BYTES_MAX = 64 << 10

/** Longer or deeper JSON is shown as it is stored. */
const INDENTED_CHARS_MAX = 256 << 10
const INDENTED_DEPTH_MAX = 32

/** @type {Record<string, [Tone, string, string] | undefined>} */
const KINDS = {
  'aborted': ['warning', 'Aborted', 'A read_committed consumer skips this record'],
  'unstable': ['info', 'Unstable', 'At or above the last stable offset: its transaction may still abort'],
  'commit-marker': ['neutral', 'Commit marker', 'The end of a committed transaction'],
  'abort-marker': ['neutral', 'Abort marker', 'The end of an aborted transaction'],
  'unreadable': ['critical', 'Unreadable', 'The console cannot decode this batch'],
}

/** @type {Record<string, string | undefined>} */
const FORMAT_NAMES = { 'avro': 'Avro', 'protobuf': 'Protobuf', 'json-schema': 'JSON Schema', 'internal': 'internal record', 'uuid': 'UUID' }

/** @param {LogRecord} record */
export function isMarker(record) {
  return record.kind.endsWith('-marker')
}

/** @param {LogRecord} record */
export function kindBadge(record) {
  const kind = KINDS[record.kind]
  const isTombstone = record.key !== null && record.value === null
  return [
    kind && badge(...kind),
    isTombstone && badge('neutral', 'Tombstone', 'In a compacted topic, a null value deletes its key'),
  ]
}

/** The topic of the current page, with the formats that its records are shown in. */
export function recordSource() {
  const { name, key_format, value_format } = route().params
  return { topic: name, key_format, value_format }
}

/** @param {string} digits */
export function spacedHex(digits) {
  return digits.replace(/..(?!$)/g, '$& ')
}

/** @param {HTMLDialogElement} dialog */
export function recordDialog(dialog) {
  /** @type {Resource<Records>} */
  let resource = new Resource('records')
  let opened = ''
  let exports = new ExportButtons()
  /** The response or the error on display. A large record is not laid out again. @type {unknown} */
  let rendered
  const [controls, content] = [h('div.stack'), h('div.stack')]
  dialog.append(h('div.stack', {}, controls, content))
  const target = () => {
    const { path, params } = route()
    const [, partition, offset] = (path === 'topic' && /^(\d+):(\d+)$/.exec(params.record)) || []
    return offset === undefined ? null : { ...recordSource(), partition, offset }
  }
  /** The close event comes late, when the URL may name another record that is not shown yet. */
  let isShown = false
  dialog.addEventListener('close', () => isShown && !dialog.open && target() && replaceParams({ record: null }))
  dialog.addEventListener('mousedown', (event) => event.target === dialog && dialog.close())
  return {
    load() {
      const at = target()
      if (JSON.stringify(at) === opened) return
      opened = JSON.stringify(at)
      rendered = undefined
      isShown = false
      resource.cancel()
      resource = new Resource('records')
      exports = new ExportButtons()
      if (!at) return dialog.close()
      const place = { partitions: at.partition, from: 'offset', offset: at.offset, isolation: 'read_uncommitted' }
      resource.load({ ...recordSource(), ...place, values: 'full' })
    },
    render() {
      const at = target()
      if (!at) return
      const record = resource.data?.records.find((it) => BigInt(it.offset) === BigInt(at.offset))
      patch(controls, [
        h('div.heading', {},
          h('h2.grow', { id: 'record-title' }, `Partition ${at.partition}, offset ${integer(at.offset)}`),
          h('button', { type: 'button', onclick: () => dialog.close() }, 'Close'),
        ),
        record && !record.error && !isMarker(record) && buttons(record, exports),
        exports.error !== '' && notice('critical', sentence(exports.error)),
      ])
      if (!isShown && !dialog.open) dialog.showModal()
      isShown = true
      if (rendered === (resource.data ?? resource.error)) return
      rendered = resource.data ?? resource.error
      const causes = 'It is beyond the end of the log, or retention or compaction has removed it.'
      patch(content, loaded(resource, ({ warnings }) =>
        record ? details(record) : warnings.length === 0 && empty('No record has this offset', causes)))
    },
  }
}

/** @param {LogRecord} record @param {ExportButtons} exports */
function buttons(record, exports) {
  const source = recordSource()
  const { topic, ...formats } = source
  const { partition, offset, value } = record
  const link = href('topic', { name: topic, tab: 'records', ...formats, record: `${partition}:${offset}` })
  const name = `${topic}-${partition}-${offset}`
  const storedValue = async () => (await reread({ topic, key_format: 'raw', value_format: 'raw' }, record)).value
  return h('div.toolbar.buttons', {},
    exports.button('Copy link', 'Copied', () => copy(new URL(link, location.href).href)),
    value && exports.button('Copy value', 'Copied', async () => copy((await whole(source, record)).value?.data ?? '')),
    exports.button('Download record', 'Downloaded', async () => download(`${name}.json`, await jsonLines(source, [record]))),
    value && exports.button('Download value', 'Downloaded', async () =>
      download(`${name}.bin`, [payloadBytes(await storedValue() ?? value)])),
    resendButton(topic, record),
  )
}

/** @param {LogRecord} record @returns {Child} */
function details(record) {
  const { timestamp, compression, producer_id, kind, headers, header_count } = record
  const facts = [
    ['Time', [dateTime(timestamp), muted(` (${timestamp})`)]],
    ['Compression', compression ?? NONE],
    ['Producer id', producer_id ?? NONE],
    ['Transaction', kind === 'plain' || kind === 'unreadable' ? NONE : kind.replace('-', ' ')],
  ]
  const summary = h('dl.facts', {}, facts.map(([label, value]) => [h('dt', {}, label), h('dd', {}, value)]))
  if (record.error) return [summary, notice('critical', `This batch cannot be shown: ${record.error}.`)]
  if (isMarker(record)) return summary
  const left = header_count - headers.length
  return [
    summary,
    part('Key', record.key),
    part('Value', record.value),
    headers.length > 0 && h('section', {},
      h('div.section-title', {}, h('h3', {}, 'Headers'), left > 0 && muted(`${count(left, 'more header')} not shown`)),
      h('dl.facts', {}, headers.map(([key, value]) => [h('dt', {}, inline(key)), h('dd', {}, inline(value))])),
    ),
  ]
}

/** @param {Payload | null} payload */
function inline(payload) {
  if (payload === null) return h('i.muted', {}, 'null')
  const text = payload.is_text ? payload.data : [h('span.tag', {}, 'hex'), spacedHex(payload.data)]
  return h('code', {}, text, payload.is_truncated && '…')
}

/** @param {string} title @param {Payload | null} payload */
function part(title, payload) {
  /** @param {string} note */
  const header = (note) => h('div.section-title', {}, h('h3', {}, title), muted(note))
  if (payload === null) return h('section', {}, header('null'))
  const { size, is_text, is_truncated, data, format, schema_id, message, error } = payload
  const json = is_text && !is_truncated ? indentedJson(data) : null
  const shownBytes = is_text ? new Blob([data]).size : Math.min(data.length / 2, DUMP_BYTES_MAX)
  const notes = [
    bytes(size),
    format ? FORMAT_NAMES[format] ?? format : json ? 'JSON, indented' : is_text ? 'text' : 'binary',
    schema_id && `schema ${schema_id}`,
    message,
    (is_truncated || !is_text && shownBytes < size) && `the first ${bytes(shownBytes)} are shown`,
  ]
  const text = json ?? (is_text ? data : hexDump(data.slice(0, 2 * shownBytes)))
  return h('section', {},
    header(notes.filter(Boolean).join(' · ')),
    error && notice('warning', `The ${title.toLowerCase()} is shown as it is stored: ${error}.`),
    text !== '' && h(is_text ? 'pre' : 'pre.dump', { tabindex: 0 }, text),
  )
}

/**
 * Indents a JSON object or array. It copies the tokens, because parsing would round large numbers.
 * @param {string} text
 */
function indentedJson(text) {
  if (text.length > INDENTED_CHARS_MAX || !/^\s*[[{]/.test(text)) return null
  try {
    JSON.parse(text)
  } catch {
    return null
  }
  let [indented, depth] = ['', 0]
  const newline = () => `\n${'  '.repeat(depth)}`
  for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g)) {
    if (token === '{' || token === '[') {
      if (++depth > INDENTED_DEPTH_MAX) return null
      indented += token + newline()
    } else if (token === '}' || token === ']') {
      depth--
      indented += newline() + token
    } else {
      indented += token === ',' ? token + newline() : token === ':' ? ': ' : token
    }
  }
  return indented
}

/** Lines of 16 bytes, each with its position and its printable characters. @param {string} digits */
function hexDump(digits) {
  const lines = (digits.match(/.{1,32}/g) ?? []).map((line, index) => {
    const codes = (line.match(/../g) ?? []).map((pair) => parseInt(pair, 16))
    const characters = codes.map((code) => code >= 32 && code < 127 ? String.fromCharCode(code) : '.')
    return `${(16 * index).toString(16).padStart(6, '0')}  ${spacedHex(line).padEnd(47)}  ${characters.join('')}`
  })
  return lines.join('\n')
}
