// Copies and downloads records. A record has the JSON form of `ottla consume -o json`.

/** @import { LogRecord, Payload, Records } from './responses' */
/** @import { Params } from './route.js' */
import { Resource } from './api.js'
import { h, redraw } from './dom.js'

/** The limit on the characters of a download, which the browser holds in memory. */
const DOWNLOAD_CHARS_MAX = 256 << 20

/** For how long a button says that it has worked. */
const CONFIRMATION_MS = 1500

/** For how long the browser may take to start saving a file. */
const SAVE_MS_MAX = 60_000

/** Buttons whose work takes time, and may fail. */
export class ExportButtons {
  /** The reason of the last failure. */
  error = ''
  /** The text on each button that is at work, or has just finished. @type {Map<string, string>} */
  states = new Map()

  /** @param {string} label @param {string} confirmation @param {() => Promise<void> | void} work */
  button(label, confirmation, work) {
    const onclick = async () => {
      if (this.states.has(label)) return
      this.error = ''
      this.#show(label, `${label}…`)
      try {
        await work()
        this.#show(label, confirmation)
        setTimeout(() => this.#show(label), CONFIRMATION_MS)
      } catch (error) {
        this.error = error instanceof Error ? error.message : String(error)
        this.#show(label)
      }
    }
    return h('button.small', { 'type': 'button', 'data-key': label, onclick }, this.states.get(label) ?? label)
  }

  /** @param {string} label @param {string} [text] */
  #show(label, text) {
    if (text) this.states.set(label, text)
    else this.states.delete(label)
    redraw()
  }
}

/** @param {string} text */
export async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text)
  // A page without TLS, on another machine, has only the older interface.
  /** @param {ClipboardEvent} event */
  const oncopy = (event) => {
    event.clipboardData?.setData('text/plain', text)
    event.preventDefault()
  }
  document.addEventListener('copy', oncopy)
  const isCopied = document.execCommand('copy')
  document.removeEventListener('copy', oncopy)
  if (!isCopied) throw new Error('the browser refuses to copy')
}

/** @param {string} name @param {BlobPart[]} parts */
export function download(name, parts) {
  const href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }))
  h('a', { href, download: name }).dispatchEvent(new MouseEvent('click'))
  setTimeout(() => URL.revokeObjectURL(href), SAVE_MS_MAX)
}

/**
 * The record with nothing truncated. It is read again if need be.
 * @param {Params} source The topic and the formats. @param {LogRecord} record
 */
export function whole(source, record) {
  return isWhole(record) ? record : reread(source, record)
}

/** @param {LogRecord} record */
function isWhole({ key, value, headers, header_count }) {
  return headers.length === header_count && ![key, value, ...headers.flat()].some((it) => it?.is_truncated)
}

/** @param {Params} source @param {LogRecord} record */
export async function reread(source, { partition, offset }) {
  /** @type {Resource<Records>} */
  const resource = new Resource('records')
  const at = { partitions: partition, from: 'offset', offset, isolation: 'read_uncommitted' }
  await resource.load({ ...source, ...at, values: 'whole' })
  const found = resource.data?.records[0]
  const exists = found?.offset === offset && !found.error
  if (exists && isWhole(found)) return found
  const reason = exists
    ? 'it is too large; use ottla consume'
    : resource.error?.message ?? resource.data?.warnings[0] ?? 'it is no longer in the log'
  throw new Error(`cannot read offset ${offset} of partition ${partition}: ${reason}`)
}

/** One line for each record. @param {Params} source @param {LogRecord[]} records */
export async function jsonLines(source, records) {
  const lines = []
  let size = 0
  for (const record of records) {
    const line = jsonLine(String(source.topic), await whole(source, record))
    size += line.length
    if (size > DOWNLOAD_CHARS_MAX) throw new Error('the records exceed 256 MiB; use ottla consume -o json')
    lines.push(line)
  }
  return lines
}

/** It joins texts, because numbers in JavaScript would round offsets. @param {string} topic @param {LogRecord} record */
function jsonLine(topic, { partition, offset, timestamp, key, value, headers }) {
  const headerTexts = headers.map(([name, value]) =>
    `{"key":${JSON.stringify(new TextDecoder().decode(payloadBytes(name)))},${members('value', value)}}`)
  const place = `"topic":${JSON.stringify(topic)},"partition":${partition},"offset":${offset},"timestamp":${timestamp}`
  return `{${place},${members('key', key)},${members('value', value)},"headers":[${headerTexts}]}\n`
}

/** @param {string} name @param {Payload | null} payload */
function members(name, payload) {
  if (!payload) return `"${name}":null`
  const { data, format, schema_id, message, error } = payload
  if (format) {
    const id = schema_id && `,"${name}_schema_id":${/^\d+$/.test(schema_id) ? schema_id : JSON.stringify(schema_id)}`
    return `"${name}":${data},"${name}_format":"${format}"${id ?? ''}${message ? `,"${name}_message":${JSON.stringify(message)}` : ''}`
  }
  const reason = error ? `,"${name}_error":${JSON.stringify(error)}` : ''
  const bytes = payloadBytes(payload)
  try {
    return `"${name}":${JSON.stringify(new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes))}${reason}`
  } catch {
    return `"${name}_base64":"${btoa(Array.from(bytes, (it) => String.fromCharCode(it)).join(''))}"${reason}`
  }
}

/** @param {Payload} payload One that is not decoded. */
export function payloadBytes({ is_text, data }) {
  if (is_text) return new TextEncoder().encode(data)
  return new Uint8Array(data.length / 2).map((_, index) => parseInt(data.slice(2 * index, 2 * index + 2), 16))
}
