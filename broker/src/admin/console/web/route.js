// The view's state is in the URL's fragment, such as `#/topics?sort=size`, so that a link reproduces it.

/** @typedef {Record<string, string | number | null | undefined>} Params */

/** @returns {{ path: string, params: Record<string, string> }} */
export function route() {
  const [, path, query] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? ['', '', '']
  return { path, params: Object.fromEntries(new URLSearchParams(query)) }
}

/** @param {Params} params */
export function queryString(params) {
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries(params)) {
    if (value != null) query.set(name, String(value))
  }
  return query.size > 0 ? `?${query}` : ''
}

/** @param {string} path @param {Params} params */
export function href(path, params = {}) {
  return `#/${path}${queryString(params)}`
}

/** A link to the current view with some parameters changed, or removed by null. @param {Params} changes */
export function hrefWith(changes) {
  const { path, params } = route()
  return href(path, { ...params, ...changes })
}

/** Changes parameters without an entry in the browser's history. @param {Params} changes */
export function replaceParams(changes) {
  history.replaceState(null, '', hrefWith(changes))
  dispatchEvent(new Event('hashchange'))
}
