// Numbers, sizes and times as text.

/** Stands for a value that is unknown or does not apply. */
export const NONE = '–'

const INTEGER = new Intl.NumberFormat('en-US')
const ROUNDED = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 })
const COMPACT = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3, notation: 'compact' })

/** An exact integer. @param {number | string | bigint | null | undefined} value */
export function integer(value) {
  return value == null ? NONE : INTEGER.format(BigInt(value))
}

/** @param {number | string | bigint} value @param {string} noun */
export function count(value, noun) {
  return `${integer(value)} ${noun}${BigInt(value) === 1n ? '' : 's'}`
}

/** A rounded number, such as 12.3K. @param {number} value */
export function compact(value) {
  return COMPACT.format(value)
}

/** @param {number | null} size */
export function bytes(size) {
  if (size === null) return NONE
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB']
  let unit = 0
  for (; size >= 999.5 && unit < units.length - 1; unit++) size /= 1000
  return `${ROUNDED.format(size)} ${units[unit]}`
}

/** A configured size, in binary units if it was evidently chosen in them. @param {number} size */
export function limitBytes(size) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']
  let [count, unit] = [size, 0]
  for (; count > 0 && count % 1024 === 0 && unit < units.length - 1; unit++) count /= 1024
  return unit > 0 && count < 1024 ? `${count} ${units[unit]}` : bytes(size)
}

/** @param {number | null} ms */
export function duration(ms) {
  if (ms === null) return NONE
  /** @type {[number, string][]} */
  const units = [[86_400_000, 'd'], [3_600_000, 'h'], [60_000, 'min'], [1000, 's']]
  const [size, unit] = units.find(([size]) => ms >= size) ?? [1, 'ms']
  return `${ROUNDED.format(ms / size)} ${unit}`
}

/**
 * The local time in the form of a `datetime-local` field, or null if it has no four-digit year.
 * @param {number} timestamp
 */
export function localIso(timestamp) {
  const local = new Date(timestamp - new Date(timestamp).getTimezoneOffset() * 60_000)
  return timestamp >= 0 && local.getUTCFullYear() <= 9999 ? local.toISOString().slice(0, -1) : null
}

/** The local date and time with its zone, as the commands read it. A producer may set any timestamp. @param {number | null} timestamp */
export function dateTime(timestamp) {
  if (timestamp === null || timestamp === -1) return NONE
  const [local, behind] = [localIso(timestamp), new Date(timestamp).getTimezoneOffset()]
  if (local === null) return String(timestamp)
  return `${local.replace('T', ' ')}${behind > 0 ? '-' : '+'}${new Date(Math.abs(behind) * 60_000).toISOString().slice(11, 16)}`
}

/** @param {number} timestamp */
export function clockTime(timestamp) {
  return localIso(timestamp)?.slice(11, 19) ?? NONE
}

/** Turns a message of the node into a sentence. @param {string} message */
export function sentence(message) {
  const startsWithWord = /^[a-z]+ /.test(message)
  return `${startsWithWord ? message[0].toUpperCase() : message.slice(0, 1)}${message.slice(1)}.`
}
