// Requests to the node's /api/.

/** @import { Response } from './responses' */
/** @import { Params } from './route.js' */
import { redraw } from './dom.js'
import { queryString } from './route.js'

/** The node ends a request after 10 s, so only a lost connection takes longer. */
const TIMEOUT_MS = 12_000

export class ApiError extends Error {
  /** @param {string} message @param {number} status 0 if the node did not respond. */
  constructor(message, status) {
    super(message)
    this.status = status
  }

  /** Whether the same request may succeed later. */
  get isTransient() {
    return this.status === 0 || this.status === 429 || this.status >= 500
  }
}

/**
 * @param {string} name
 * @param {Params} params
 * @param {AbortSignal} signal
 * @returns {Promise<any>} Fails with an ApiError.
 */
export async function get(name, params, signal) {
  let response, text
  try {
    // The URL is relative, so that a proxy can serve the console under a path.
    response = await fetch(`api/${name}${queryString(params)}`, {
      signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
    })
    text = await response.text()
  } catch {
    throw new ApiError('this node does not respond', 0)
  }
  return bodyOf(response, text)
}

/** The JSON of a response. Throws an ApiError for any other. @param {globalThis.Response} response @param {string} text */
export function bodyOf(response, text) {
  if (response.headers.get('content-type') !== 'application/json') {
    const isPlain = response.headers.get('content-type')?.startsWith('text/plain')
    throw new ApiError(isPlain ? text.trim() : `HTTP status ${response.status}`, response.status)
  }
  const body = JSON.parse(text)
  if (!response.ok) throw new ApiError(body.error, response.status)
  return body
}

/**
 * The latest response of one route. It stays while a request is under way, and after a transient error.
 * @template {Response} T
 */
export class Resource {
  /** @type {T | null} */
  data = null
  /** @type {ApiError | null} */
  error = null
  /** The time of `data`. */
  loadedAt = 0
  /** @type {AbortController | null} */
  #request = null
  #query = ''
  #loadedQuery = ''

  /** @param {string} name */
  constructor(name) {
    this.name = name
  }

  get isLoading() {
    return this.#request !== null
  }

  /** Whether data for other parameters is loading, rather than a refresh. */
  get isChanging() {
    return this.isLoading && this.#query !== this.#loadedQuery
  }

  /**
   * Requests the route, unless the same request is under way. It cancels any other.
   * @param {Params} params
   * @param {(data: T) => void} [accept] Called with the response, before the page is rendered.
   */
  async load(params = {}, accept) {
    const query = queryString(params)
    if (this.#request && query === this.#query) return
    this.cancel()
    const request = new AbortController()
    this.#request = request
    this.#query = query
    const result = await get(this.name, params, request.signal).catch((error) => error)
    if (request.signal.aborted) return
    this.#request = null
    if (result instanceof Error) {
      this.error = result instanceof ApiError ? result : new ApiError(result.message, 0)
      if (!this.error.isTransient) this.data = null
    } else {
      this.data = result
      this.#loadedQuery = query
      this.error = null
      this.loadedAt = Date.now()
      accept?.(result)
    }
    redraw()
  }

  cancel() {
    this.#request?.abort()
    this.#request = null
  }
}
