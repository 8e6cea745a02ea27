// The entities and the keys of quotas, as their page and their dialogs show them.

/** @import { Quota } from './responses' */
import { h } from './dom.js'
import { limitBytes } from './format.js'
import { badge, muted, name } from './widgets.js'

/** @type {Record<string, string>} */
export const ENTITY_TYPES = { 'user': 'User', 'client-id': 'Client id', 'ip': 'IP address' }

/** @param {number} value */
const byteRate = (value) => `${limitBytes(value)}/s`

/** Each key's label and format. @type {Record<string, [string, (value: number) => string]>} */
export const QUOTA_KEYS = {
  producer_byte_rate: ['Produce', byteRate],
  consumer_byte_rate: ['Fetch', byteRate],
  request_percentage: ['Request time', (it) => `${it}%`],
  controller_mutation_rate: ['Mutations', (it) => `${it}/s`],
  connection_creation_rate: ['Connections', (it) => `${it}/s`],
}

/** A default is a badge, so that no name can pass for it. @param {Quota} quota */
export function entityName({ entity }) {
  const parts = Object.entries(ENTITY_TYPES).filter(([type]) => type in entity).map(([type, label]) => {
    const text = entity[type]
    const meaning = `Each ${label.toLowerCase()} without a quota of its own`
    return h('span', {}, muted(`${label} `), text === null ? badge('info', 'default', meaning) : name(text))
  })
  return h('span.partition-set', {}, parts)
}
