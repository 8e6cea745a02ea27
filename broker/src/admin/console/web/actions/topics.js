// The dialogs that create, configure, extend, empty and delete a topic.

/** @import { Config, TopicDetail } from '../responses' */
import { h } from '../dom.js'
import { count, integer } from '../format.js'
import { href } from '../route.js'
import { name, notice } from '../widgets.js'
import { done, openDialog, post, replacePage, reported } from './dialog.js'
import { confirmation, field, input, numberInput, numberOf, row, rowList, select, setShown } from './fields.js'

/** Suggestions only: any key of a topic can be typed. */
const COMMON_KEYS = [
  'cleanup.policy', 'compression.type', 'max.message.bytes', 'message.timestamp.type', 'min.insync.replicas',
  'remote.storage.enable', 'retention.bytes', 'retention.ms', 'segment.bytes', 'segment.ms',
]

export function createTopic() {
  const topic = input({ required: true })
  const partitions = numberInput(1, { placeholder: 'default' })
  const replicas = numberInput(1, { placeholder: 'default', max: 2 ** 15 - 1 })
  const configs = rowList('Configuration', 'key', () => keyRow(null, false))
  const run = async () => {
    const created = topic.value.trim()
    const fields = { partitions: numberOf(partitions), replicas: numberOf(replicas), configs: byKey(configs.read()) }
    await post('create-topic', { topic: created, ...fields })
    return done('Created the topic. ', h('a', { href: href('topic', { name: created }) }, `Open ${created}`))
  }
  openDialog('Create a topic', {
    content: [field('Name', topic), row(field('Partitions', partitions), field('Replicas', replicas)), configs.element, keyHelp()],
    submit: { label: 'Create', run },
  })
}

/** @param {string} topic @param {Config | null} config The key to start with. @param {string[]} destructiveKeys */
export function configure(topic, config, destructiveKeys) {
  const confirmed = confirmation('topic', topic)
  const warning = h('div.stack', {}, notice('warning', 'This change may delete records, which cannot be undone.'), confirmed.element)
  /** @type {() => void} */
  const update = () => setShown(warning, changes.read().some(([key]) => destructiveKeys.includes(key)))
  const changes = rowList('Changes', 'key', () => keyRow(config, true), update)
  changes.element.addEventListener('input', update)
  changes.add()
  config = null
  update()
  const run = async () => {
    const configs = byKey(changes.read())
    await post('configure-topic', { topic, configs, confirm: confirmed.read() })
    return done(`Changed ${Object.keys(configs).join(', ')}.`)
  }
  openDialog(['Configure ', name(topic)], { content: [changes.element, keyHelp(), warning], submit: { label: 'Apply', run } })
}

/** @param {Config | null} config @param {boolean} hasDefault Whether the key can return to its default. */
function keyRow(config, hasDefault) {
  const key = input({ 'aria-label': 'Key', 'placeholder': 'Key', 'required': true, 'list': 'topic-keys', 'value': config?.name })
  const value = input({ 'aria-label': 'Value', 'placeholder': 'Value', 'value': config?.value, 'data-focus': Boolean(config) })
  const change = select({ set: 'Set', delete: 'Use default' },
    { 'aria-label': 'Change', 'onchange': () => value.disabled = change.value === 'delete' })
  /** @returns {[string, string | null]} */
  const read = () => [key.value.trim(), value.disabled ? null : value.value.trim()]
  return { controls: hasDefault ? [key, value, change] : [key, value], read }
}

function keyHelp() {
  return h('p.hint', {}, 'Times and sizes can have units, such as 7d or 256MiB.',
    h('datalist', { id: 'topic-keys' }, COMMON_KEYS.map((value) => h('option', { value }))))
}

/** @param {[string, string | null][]} entries */
function byKey(entries) {
  const repeated = entries.find(([key], index) => entries.findIndex(([other]) => other === key) < index)
  if (repeated) throw new Error(`the key ${repeated[0]} is listed twice`)
  return Object.fromEntries(entries)
}

/** @param {TopicDetail} detail */
export function addPartitions({ topic }) {
  const { total } = topic.partitions
  const partitions = numberInput(total + 1, { value: total + 1, required: true })
  const run = async () => {
    const wanted = partitions.valueAsNumber
    await post('add-partitions', { topic: topic.name, partitions: wanted })
    return done(`The topic has ${count(wanted, 'partition')}.`)
  }
  openDialog(['Add partitions to ', name(topic.name)], {
    content: [
      notice('warning', 'Keys will map to other partitions, and partitions cannot be removed again.'),
      field('New total', partitions, `The topic has ${integer(total)} now.`),
    ],
    submit: { label: 'Add partitions', run },
  })
}

/** @param {TopicDetail} detail */
export function emptyTopic({ topic, topic_id }) {
  const confirmed = confirmation('topic', topic.name)
  const run = async () => reported('Emptied', await post('empty-topic', { topic: topic.name, topic_id, confirm: confirmed.read() }))
  const effect = `This deletes every record in ${count(topic.partitions.total, 'partition')}, and cannot be undone.`
  openDialog(['Empty ', name(topic.name)], {
    content: [notice('warning', `${effect} The topic and its configuration stay, and offsets continue.`), confirmed.element],
    submit: { label: 'Empty the topic', isDestructive: true, run },
  })
}

/** @param {TopicDetail} detail */
export function deleteTopic({ topic, topic_id }) {
  const confirmed = confirmation('topic', topic.name)
  const run = async () => {
    await post('delete-topic', { topic: topic.name, topic_id, confirm: confirmed.read() })
    replacePage(href('topics'))
    return done('Deleted the topic.')
  }
  openDialog(['Delete ', name(topic.name)], {
    content: [
      notice('warning', [
        "This deletes the topic with its records and its groups' offsets. ",
        h('code', {}, 'ottla topic undelete'), ' undoes it only if the trash keeps the topic, and only until it expires.',
      ]),
      confirmed.element,
    ],
    submit: { label: 'Delete the topic', isDestructive: true, run },
  })
}
