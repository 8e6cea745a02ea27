// The dialogs that set, edit and delete the quotas of an entity.

/** @import { Quota } from '../responses' */
import { h } from '../dom.js'
import { ENTITY_TYPES, QUOTA_KEYS, entityName } from '../quota.js'
import { notice } from '../widgets.js'
import { done, openDialog, post } from './dialog.js'
import { field, input, row, select, setShown } from './fields.js'

/** The entity types of each kind of entity, separated by a space. */
const KINDS = { 'user': 'A user', 'client-id': 'A client id', 'user client-id': "A user's client id", 'ip': 'An IP address' }

/** The only key of an IP address, which no other entity has. */
const ADDRESS_KEY = 'connection_creation_rate'

/** @type {Record<string, string>} */
const UNITS = {
  producer_byte_rate: 'Bytes per second, such as 10MiB',
  consumer_byte_rate: 'Bytes per second, such as 500KB',
  request_percentage: 'Percent of one thread',
  controller_mutation_rate: 'Partitions created or deleted per second',
  connection_creation_rate: 'New connections per second',
}

/** @param {string} [startUser] */
export function createQuotas(startUser) {
  const kind = select(KINDS, { onchange: update })
  const parts = Object.keys(ENTITY_TYPES).map((type) => entityPart(type, type === 'user' ? startUser : undefined, update))
  const limits = limitFields({})
  const selected = () => parts.filter((part) => kind.value.split(' ').includes(part.type))
  function update() {
    for (const part of parts) part.show(selected().includes(part))
    limits.offer(kind.value === 'ip')
  }
  update()

  const run = () => alter(Object.fromEntries(selected().map((part) => [part.type, part.read()])), limits.changes())
  openDialog('Set quotas', {
    content: [
      field('Applies to', kind),
      parts.map((part) => part.element),
      limits.element,
      h('p.hint', {}, 'A limit replaces the one that the entity has. An empty field changes nothing.'),
    ],
    submit: { label: 'Apply', run },
  })
}

/** @param {Quota} quota */
export function editQuotas(quota) {
  const limits = limitFields(quota.values)
  limits.offer('ip' in quota.entity)
  openDialog('Edit quotas', {
    content: [entityName(quota), limits.element, h('p.hint', {}, 'Empty a field to delete its quota.')],
    submit: { label: 'Apply', run: () => alter(quota.entity, limits.changes()) },
  })
}

/** @param {Quota} quota */
export function deleteQuotas(quota) {
  const keys = Object.keys(quota.values)
  const run = () => alter(quota.entity, Object.fromEntries(keys.map((key) => [key, null])))
  openDialog('Delete quotas', {
    content: [entityName(quota), notice('warning', `This deletes ${keys.join(', ')}. A less specific quota then applies, or no limit.`)],
    submit: { label: 'Delete the quotas', isDestructive: true, run },
  })
}

/** @param {Quota['entity']} entity @param {Record<string, string | null>} quotas Null deletes one. */
async function alter(entity, quotas) {
  await post('alter-quotas', { entity, quotas })
  return done(Object.entries(quotas).map(([key, limit]) => `${limit === null ? 'Deleted' : 'Set'} ${key}.`).join(' '))
}

/**
 * The fields for one part of an entity. The default is a choice, so that no name can pass for it.
 * @param {string} type
 * @param {string | undefined} startName
 * @param {() => void} onchange
 */
function entityPart(type, startName, onchange) {
  const label = ENTITY_TYPES[type]
  const scope = select({ named: 'This one', default: 'The default' }, { onchange })
  const text = input({ required: true, value: startName })
  const named = field(label, text, type === 'user' ? 'Without User: before it.' : undefined)
  const element = row(field(`${label} scope`, scope), named)

  /** @param {boolean} isShown */
  const show = (isShown) => {
    setShown(element, isShown)
    setShown(named, isShown && scope.value === 'named')
  }
  return { type, element, show, read: () => scope.value === 'named' ? text.value.trim() : null }
}

/** A field for each key. @param {Quota['values']} values The limits that the entity has. */
function limitFields(values) {
  const fields = Object.entries(QUOTA_KEYS).map(([key, [label]]) => {
    const old = String(values[key] ?? '')
    const control = input({ value: old })
    return { key, old, control, element: field(label, control, UNITS[key]) }
  })

  /** @param {boolean} isAddress */
  const offer = (isAddress) => fields.forEach(({ key, element }) => setShown(element, (key === ADDRESS_KEY) === isAddress))
  // Only the changed keys are sent, so that another operator's change of the others stays.
  const changes = () => Object.fromEntries(fields
    .filter(({ old, control }) => !control.disabled && control.value.trim() !== old)
    .map(({ key, control }) => [key, control.value.trim() || null]))
  return { element: h('div.form-grid', {}, fields.map(({ element }) => element)), offer, changes }
}
