// Reads a topic's records through consecutive requests, each of which continues where one stopped.

/** @import { LogRecord, Position, Records } from './responses' */
/** @import { Params } from './route.js' */
import { Resource } from './api.js'
import { redraw } from './dom.js'

/** The limit on the rows of the table. The ones that were loaded first are dropped. */
const ROWS_MAX = 1000
const LIVE_ROWS_MAX = 200

export class Reader {
  /** @type {Resource<Records>} */
  resource = new Resource('records')
  /** @type {LogRecord[]} */
  rows = []
  /** @type {Map<number, Position>} */
  positions = new Map()
  scannedRecords = 0
  scannedBytes = 0
  /** The offsets that a live tail has left out, because they arrived too fast to show. */
  skipped = 0n
  /** Whether the first response has arrived. */
  hasStarted = false
  #params

  /** @param {Params} params Those of /api/records, where `from` may also be `live`. */
  constructor(params) {
    this.#params = params
    this.isLive = params.from === 'live'
    this.isNewestFirst = this.isLive || params.from === 'newest'
    this.isSearch = Boolean(params.q)
  }

  /** The offsets that the last request left unread in its range. */
  get remaining() {
    return [...this.positions.values()].reduce((sum, it) => sum + BigInt(it.until) - BigInt(it.next), 0n)
  }

  get isCutShort() {
    return this.remaining > 0n
  }

  /** Whether the last request could not read one of the partitions. */
  get isIncomplete() {
    return this.resource.data?.stopped === 'failure'
  }

  get hasOlder() {
    return [...this.positions.values()].some((it) => BigInt(it.first) > BigInt(it.log_start))
  }

  /** Whether to read again without being asked: to follow the log, or after a failed start. */
  get isDue() {
    const { error } = this.resource
    return (!error || error.isTransient) && (this.isLive || this.positions.size === 0)
  }

  /** Reads the first records, or those after the ones read so far. */
  readNext() {
    const after = this.#cursor('next')
    if (this.isLive) {
      // A plain tail jumps to the newest records. A search must examine all of them.
      const from = !this.isSearch ? 'newest' : after ? 'oldest' : 'end'
      return this.#read({ from, after }, true)
    }
    if (this.isNewestFirst && this.isCutShort) {
      // A partition that was offline has no position, and would be read from its start.
      const partitions = [...this.positions.keys()].join(',')
      return this.#read({ from: 'oldest', partitions, after, before: this.#cursor('until') }, true)
    }
    return this.#read({ after }, true)
  }

  readOlder() {
    return this.#read({ before: this.#cursor('first') }, false)
  }

  /** @param {'first' | 'next' | 'until'} field */
  #cursor(field) {
    return [...this.positions.values()].map((it) => `${it.partition}:${it[field]}`).join(',') || null
  }

  /** @param {Params} params @param {boolean} isForward */
  #read(params, isForward) {
    if (this.resource.isLoading) return
    this.resource.load({ ...this.#params, ...params }, (read) => this.#accept(read, isForward))
    if (!this.isLive) redraw()
  }

  /** @param {Records} read @param {boolean} isForward */
  #accept(read, isForward) {
    for (const position of read.partitions) {
      const known = this.positions.get(position.partition)
      const continues = known && isForward
      const gap = continues ? BigInt(position.first) - BigInt(known.next) : 0n
      if (this.isLive && gap > 0n) this.skipped += gap
      this.positions.set(position.partition, continues ? { ...position, first: known.first } : position)
    }
    this.hasStarted = true
    this.scannedRecords += read.scanned_records
    this.scannedBytes += read.scanned_bytes
    const order = this.positions.size > 1 ? byTime : byOffset
    const added = read.records.toSorted(order)
    if (this.isLive) this.rows = [...added.reverse(), ...this.rows].slice(0, LIVE_ROWS_MAX)
    else if (!this.isNewestFirst) this.rows = [...this.rows, ...added].slice(-ROWS_MAX)
    else if (isForward) this.rows = [...this.rows, ...added].slice(-ROWS_MAX).sort(order).reverse()
    else this.rows = [...this.rows, ...added.reverse()].slice(-ROWS_MAX)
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
