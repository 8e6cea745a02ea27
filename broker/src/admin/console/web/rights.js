// The pages that the user may open. No link leads to another, because a denial is audited.

/** @import { OwnNode } from './responses' */

/** @param {string} path @param {OwnNode | null} own */
export function mayOpen(path, own) {
  switch (path) {
    case 'schemas': return own?.has_schemas ?? false
    case 'mirrors': return own?.has_mirrors ?? false
    case 'events': case 'reassignments': case 'trash': case 'acls': case 'users': return own?.sees_cluster ?? false
    case 'configuration': case 'quotas': return own?.sees_configs ?? false
    case 'rehearsal': return Boolean(own?.sees_cluster && own.sees_configs)
  }
  return true
}
