// The buttons that open the dialogs of the actions. Each is empty unless the node allows actions.

/** @import { Child } from './dom.js' */
/** @import { Config, GroupDetail, LogRecord, OwnNode, SubjectVersion, TopicDetail } from './responses' */
/** @import { Layout } from './table.js' */
import { resetOffsets } from './actions/offsets.js'
import { produce, resend } from './actions/produce.js'
import { registerSchema } from './actions/schemas.js'
import { addPartitions, configure, createTopic, deleteTopic, emptyTopic } from './actions/topics.js'
import { h } from './dom.js'

const INTERNAL_TOPICS = ['__consumer_offsets', '__share_group_state', '__transaction_state']

/** @type {OwnNode | null} */
let own = null

/** @param {OwnNode | null} node The last response of `/api/node`. */
export function setOwnNode(node) {
  own = node
  document.body.classList.toggle('may-act', Boolean(node?.may_act))
}

/** @param {string} topic */
function isInternal(topic) {
  return INTERNAL_TOPICS.includes(topic) || topic === own?.registry_topic
}

/**
 * Until the node has responded, the style sheet hides the button: a record's dialog is rendered once.
 * @param {string} label
 * @param {(node: OwnNode) => void} open
 * @param {{ topic?: string, kind?: string, name?: string }} options `name` replaces the label in a screen reader.
 * @returns {Child}
 */
function button(label, open, { topic = '', kind, name } = {}) {
  if (own?.may_act === false || isInternal(topic)) return null
  const attributes = { 'type': 'button', 'class': kind, 'aria-haspopup': 'dialog', 'aria-label': name, 'data-key': label }
  return h('button.action', { ...attributes, onclick: () => own && open(own) }, label)
}

/** @param {string} topic */
export function produceButton(topic) {
  return button('Produce', (node) => produce(topic, node.has_registry), { topic })
}

/** @param {string} topic @param {LogRecord} record */
export function resendButton(topic, record) {
  const isRecord = !record.kind.endsWith('-marker') && !record.error
  return isRecord && button('Resend', () => resend(topic, record), { topic })
}

export function createTopicButton() {
  return atEnd(button('Create topic', createTopic, { kind: 'primary' }))
}

/** @param {TopicDetail} detail */
export function topicButtons(detail) {
  const topic = detail.topic.name
  return atEnd(
    !detail.topic.is_read_only && produceButton(topic),
    button('Add partitions', () => addPartitions(detail), { topic }),
    button('Empty', () => emptyTopic(detail), { topic, kind: 'critical' }),
    button('Delete', () => deleteTopic(detail), { topic, kind: 'critical' }),
  )
}

/** @param {string} topic */
export function configureButton(topic) {
  return atEnd(button('Change keys', (node) => configure(topic, null, node.destructive_keys), { topic }))
}

/** Adds a button to each row of a topic's configuration. @param {string} topic @param {Layout<Config>} layout */
export function withEditButtons(topic, layout) {
  if (!own?.may_act || isInternal(topic)) return layout
  /** @param {Config} config */
  const cell = (config) =>
    button('Edit', (node) => configure(topic, config, node.destructive_keys), { kind: 'small', name: `Edit ${config.name}` })
  return { ...layout, columns: [...layout.columns, { label: 'Action', cell }] }
}

/** @param {GroupDetail<unknown>['group']} group */
export function resetOffsetsButton(group) {
  return atEnd(button('Reset offsets', () => resetOffsets(group)))
}

export function registerSchemaButton() {
  return atEnd(button('Register schema', () => registerSchema(), { kind: 'primary' }))
}

/** @param {string} subject @param {SubjectVersion} shown */
export function newVersionButton(subject, shown) {
  return atEnd(button('New version', () => registerSchema({ subject, shown })))
}

/** Places buttons at the end of a heading or a toolbar. @param {Child[]} buttons */
function atEnd(...buttons) {
  return buttons.some(Boolean) && h('div.page-actions', {}, buttons)
}
