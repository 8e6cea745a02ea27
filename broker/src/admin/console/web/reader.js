// Reads a topic's records through consecutive requests, each of which continues where one stopped.

/** @import { LogRecord, Position, Records } from './responses' */
/** @import { Params } from './route.js' */
import { Resource } from './api.js'
import { redraw } from './dom.js'

/** The limit on the rows of the table. The ones that were loaded first are dropped. */
const ROWS_MAX = 1000
const LIVE_ROWS_MAX = 200

/** The number of new rows at which reading pauses. */
const PAGE_ROWS = 100

/** The node's limit on the partitions of one request. A search reads more in turns. */
export const PARTITIONS_MAX = 64

/** The parameters of /api/records that make a read a search. */
export const FILTERS = ['q', 'key', 'header', 'field', 'since', 'until']

export class Reader {
  /** @type {Resource<Records>} */
  resource = new Resource('records')
  /** @type {LogRecord[]} */
  rows = []
  /** With `first` and `next` around all offsets that were examined. @type {Map<number, Position>} */
  positions = new Map()
  /** The partitions that the last run could not read. @type {Set<number>} */
  failed = new Set()
  /** Those of the last run. @type {Set<string>} */
  warnings = new Set()
  /** @type {Records['undecoded']} */
  undecoded = null
  scannedRecords = 0
  scannedBytes = 0
  /** The number of rows so far, with those that were dropped. */
  found = 0
  /** The offsets that a live tail has left out, because they arrived too fast to show. */
  skipped = 0n
  /** The rows in the order in which they were read. @type {LogRecord[]} */
  #loaded = []
  /** The partitions to read. Empty until the first response. @type {number[]} */
  #partitions = []
  /** The identity of the current run. @type {object | null} */
  #run = null
  #params

  /** @param {Params} params Those of /api/records, where `from` may also be `live`. */
  constructor(params) {
    this.#params = params
    this.isLive = params.from === 'live'
    this.isBackwards = params.from === 'newest'
    this.isSearch = FILTERS.some((name) => params[name])
  }

  get hasStarted() {
    return this.#partitions.length > 0
  }

  get isRunning() {
    return this.#run !== null
  }

  /** The unread offsets of the partitions that have a position. */
  get left() {
    return [...this.positions.values()].reduce((sum, it) => sum + BigInt(it.left), 0n)
  }

  /** Whether every partition was read to the end of its range. */
  get isComplete() {
    return this.hasStarted && this.#partitions.every((it) => this.positions.get(it)?.left === '0')
  }

  /** The share of the offsets that were examined, from 0 to 1. */
  get progress() {
    const examined = [...this.positions.values()].reduce((sum, it) => sum + BigInt(it.next) - BigInt(it.first), 0n)
    const known = this.positions.size / this.#partitions.length || 0
    return known * (this.left === 0n ? 1 : Number(examined) / Number(examined + this.left))
  }

  /** Whether to read again without being asked: to follow the log, or after a failed start. */
  get isDue() {
    const { error } = this.resource
    const hasFailedToStart = this.positions.size === 0 && (error !== null || this.failed.size > 0)
    return (!error || error.isTransient) && (this.isLive || hasFailedToStart)
  }

  /** Reads until there is another page of rows, the ranges end, or `stop` is called. */
  async read() {
    if (this.#run) return
    const run = this.#run = {}
    const goal = this.found + PAGE_ROWS
    // Reading forwards, a finished partition may have new records.
    let rereads = !this.isBackwards
    if (!this.isLive) redraw()
    for (let isFirst = true; isFirst || !this.isLive && this.found < goal; isFirst = rereads = false) {
      const due = this.#partitions.filter((it) =>
        (isFirst || !this.failed.has(it)) && (rereads || this.positions.get(it)?.left !== '0'))
      if (this.hasStarted && due.length === 0) break
      if (!await this.#readOnce(due, goal - this.found, isFirst, run)) break
    }
    if (this.#run === run) this.stop()
  }

  stop() {
    this.#run = null
    this.resource.cancel()
    redraw()
  }

  /**
   * Makes one request for each group of partitions. Returns whether the run goes on.
   * @param {number[]} due Empty at the start, when the node selects the partitions.
   * @param {number} rows @param {boolean} isFirst Whether the run begins. @param {object} run
   */
  async #readOnce(due, rows, isFirst, run) {
    let start = 0
    do {
      const group = due.slice(start, start + PARTITIONS_MAX)
      const limit = this.isLive ? PAGE_ROWS : Math.ceil(rows / Math.ceil(due.length / PARTITIONS_MAX || 1))
      await this.resource.load({ ...this.#params, ...this.#continuation(group), limit }, (read) => {
        if (isFirst && start === 0) [this.failed, this.warnings] = [new Set(), new Set()]
        if (!this.hasStarted) due = this.#partitions = this.#select(read.partition_count)
        this.#accept(read, group.length > 0 ? group : due.slice(0, PARTITIONS_MAX))
      })
      if (this.#run !== run || this.resource.error) return false
    } while ((start += PARTITIONS_MAX) < due.length)
    return true
  }

  /** The node has checked the list. @param {number} count */
  #select(count) {
    const all = `0-${(this.isSearch ? count : Math.min(count, PARTITIONS_MAX)) - 1}`
    const ranges = String(this.#params.partitions || all).split(',').map((it) => it.split('-').map(Number))
    const listed = ranges.flatMap(([first, last = first]) => Array.from({ length: last - first + 1 }, (_, it) => first + it))
    return [...new Set(listed)]
  }

  /** @param {number[]} group @returns {Params} */
  #continuation(group) {
    const known = group.flatMap((it) => this.positions.get(it) ?? [])
    const cursor = known.map((it) => `${it.partition}:${this.isBackwards ? it.first : it.next}`).join(',') || null
    const partitions = group.join(',') || this.#params.partitions
    if (this.isBackwards) return { partitions, before: cursor }
    // A plain tail jumps to the newest records. A search must examine all of them.
    const liveStart = !this.isSearch ? 'newest' : cursor ? 'oldest' : 'end'
    return { partitions, after: cursor, from: this.isLive ? liveStart : this.#params.from }
  }

  /** @param {Records} read @param {number[]} group */
  #accept(read, group) {
    for (const partition of group) this.failed.add(partition)
    for (const position of read.partitions) {
      const known = this.positions.get(position.partition) ?? position
      const gap = BigInt(position.first) - BigInt(known.next)
      if (this.isLive && gap > 0n) this.skipped += gap
      const kept = this.isBackwards ? { next: known.next } : { first: known.first }
      this.positions.set(position.partition, { ...position, ...kept })
      if (!position.has_failed) this.failed.delete(position.partition)
    }
    for (const warning of read.warnings) this.warnings.add(warning)
    if (read.undecoded) this.undecoded = { ...read.undecoded, count: read.undecoded.count + (this.undecoded?.count ?? 0) }
    this.scannedRecords += read.scanned_records
    this.scannedBytes += read.scanned_bytes
    this.found += read.records.length
    const added = this.isBackwards ? read.records.toReversed() : read.records
    this.#loaded = [...this.#loaded, ...added].slice(this.isLive ? -LIVE_ROWS_MAX : -ROWS_MAX)
    this.rows = this.#loaded.toSorted(this.#partitions.length > 1 ? byTime : byOffset)
    if (this.isBackwards || this.isLive) this.rows.reverse()
  }
}

/** @param {LogRecord} a @param {LogRecord} b */
function byOffset(a, b) {
  return Number(BigInt(a.offset) - BigInt(b.offset))
}

/** @param {LogRecord} a @param {LogRecord} b */
function byTime(a, b) {
  return a.timestamp - b.timestamp || a.partition - b.partition || byOffset(a, b)
}
