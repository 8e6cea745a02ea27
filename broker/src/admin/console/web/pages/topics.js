// The list of topics, and one topic with its partitions, records, groups and configuration.

/** @import { Config, Paged, Partition, PartitionCounts, Topic, TopicDetail } from '../responses' */
/** @import { Column, Layout } from '../table.js' */
/** @import { Page, Tone } from '../widgets.js' */
import { configureButton, createTopicButton, topicButtons, withEditButtons } from '../actions.js'
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { NONE, bytes, count, duration, integer } from '../format.js'
import { trafficSection } from '../history.js'
import { href } from '../route.js'
import { pagedTable, tableParams } from '../table.js'
import {
  badge, choices, emptyList, figures, filterField, heading, loaded, muted, notice, tabs, toolbar, topicLink,
} from '../widgets.js'
import { TOPIC_CONFIGS, configToolbar } from './configuration.js'
import { groupList } from './groups.js'
import { recordBrowser } from './records.js'

/** @typedef {Omit<Page, 'title'> & { buttons?: () => import('../dom.js').Child }} TopicTab */

const RECORDS_HINT = 'The number of offsets, which includes transaction markers and compacted records'
const SIZE_HINT = "The size of the leader's local log, without the other replicas"

/** @type {Record<string, [Tone, string]>} */
const STATES = {
  'healthy': ['good', 'In sync'],
  'under-replicated': ['warning', 'Under-replicated'],
  'under-min-isr': ['critical', 'Under min ISR'],
  'offline': ['critical', 'Offline'],
}

/** @type {Layout<Topic>} */
const TOPICS = {
  label: 'Topics',
  key: (topic) => topic.name,
  defaultSort: 'name',
  columns: [
    {
      label: 'Topic',
      sort: 'name',
      kind: 'wide',
      cell: (it) => [topicLink(it.name), it.is_internal && muted(' internal'), it.is_read_only && muted(' read-only')],
    },
    { label: 'State', sort: 'state', cell: (topic) => topicState(topic.partitions) },
    { label: 'Partitions', sort: 'partitions', kind: 'number', cell: (it) => integer(it.partitions.total) },
    { label: 'Replicas', kind: 'number', cell: (topic) => topic.replication_factor },
    { label: 'Retention', cell: retention },
    { label: 'Records', sort: 'records', kind: 'number', hint: RECORDS_HINT, cell: (it) => integer(it.records) },
    { label: 'Size', sort: 'size', kind: 'number', hint: SIZE_HINT, cell: (topic) => bytes(topic.size) },
  ],
}

/** @type {Column<Partition>[]} */
const REPLICATION = [
  { label: 'State', sort: 'state', cell: (partition) => badge(...STATES[partition.state]) },
  { label: 'Leader', sort: 'leader', cell: (it) => [it.leader ?? 'none', muted(` epoch ${it.leader_epoch}`)] },
  { label: 'Replicas and ISR', kind: 'wide', cell: replicas },
]

/** @type {Layout<Partition>} */
const PARTITIONS = {
  label: 'Partitions',
  key: (partition) => partition.partition,
  defaultSort: 'partition',
  columns: [
    {
      label: 'Partition',
      sort: 'partition',
      cell: ({ topic, partition }) => {
        const link = href('topic', { name: topic, tab: 'records', partitions: partition })
        return h('a.name', { href: link, title: "This partition's records" }, partition)
      },
    },
    ...REPLICATION,
    { label: 'Start offset', kind: 'number', cell: (it) => integer(it.start) },
    { label: 'End offset', sort: 'end', kind: 'number', hint: 'The high watermark', cell: (it) => integer(it.end) },
    { label: 'Records', sort: 'records', kind: 'number', hint: RECORDS_HINT, cell: (it) => integer(it.records) },
    { label: 'Size', sort: 'size', kind: 'number', hint: SIZE_HINT, cell: (it) => bytes(it.size) },
  ],
}

/** @type {Layout<Partition>} */
const TIERED_PARTITIONS = {
  ...PARTITIONS,
  columns: [
    ...PARTITIONS.columns,
    { label: 'Local start', kind: 'number', cell: (it) => integer(it.tiering?.local_start ?? null) },
    {
      label: 'Tiered offset',
      kind: 'number',
      hint: 'The offset after the last record in the bucket',
      cell: ({ tiering }) => [
        tiering?.problem ? badge('warning', 'Problem', tiering.problem) : null,
        ` ${integer(tiering?.tiered_offset ?? null)}`,
      ],
    },
    { label: 'Remote size', kind: 'number', cell: (it) => bytes(it.tiering?.remote_size ?? null) },
  ],
}

/** @type {Layout<Partition>} */
export const DEGRADED = {
  label: 'Degraded partitions',
  key: (it) => `${it.topic} ${it.partition}`,
  defaultSort: 'state',
  columns: [
    { label: 'Topic', sort: 'partition', cell: (it) => topicLink(it.topic) },
    { label: 'Partition', cell: (it) => it.partition },
    ...REPLICATION,
  ],
}

/** @returns {Page} */
export function topicsPage() {
  /** @type {Resource<Paged<Topic>>} */
  const topics = new Resource('topics')
  const none = () => emptyList('topics', ['Create one with ', h('code', {}, 'ottla topic create NAME')])
  return {
    title: 'Topics',
    load: () => topics.load(tableParams()),
    view: () => [
      heading('Topics', null, [topics.data && muted(count(topics.data.total, 'topic')), createTopicButton()]),
      toolbar(
        filterField('Filter by name'),
        choices('show', 'Show', { user: 'User topics', all: 'All', degraded: 'Degraded' }),
      ),
      loaded(topics, (data) => pagedTable(TOPICS, data, none())),
    ],
  }
}

/** @param {string} name @param {string} tab @returns {Page} */
export function topicPage(name, tab = 'partitions') {
  const views = { partitions: partitionList, records: recordBrowser, groups: groupList, configuration }
  const [current, open] = Object.entries(views).find(([key]) => key === tab) ?? ['partitions', partitionList]
  /** @type {TopicTab} */
  const content = open(name)
  return {
    ...content,
    title: name,
    view: () => [
      heading(name, ['Topics', href('topics')], content.buttons?.()),
      tabs(Object.keys(views).map((key) => {
        const link = href('topic', { name, tab: key === 'partitions' ? null : key })
        return [key[0].toUpperCase() + key.slice(1), link, key === current]
      })),
      h('div.stack', { 'data-key': current }, content.view()),
    ],
  }
}

/** @param {string} name @returns {TopicTab} */
function partitionList(name) {
  /** @type {Resource<TopicDetail>} */
  const detail = new Resource('topic')
  const traffic = trafficSection(name)
  return {
    load() {
      // The charts follow the first response, so that a missing topic or right fails only once.
      if (detail.data) traffic.load()
      detail.load({ name, ...tableParams() }, detail.data ? undefined : traffic.load)
    },
    buttons: () => detail.data && topicButtons(detail.data),
    view: () => loaded(detail, (data) => [
      data.topic.is_read_only && notice('info', [
        'This topic is a read-only mirror, or is being restored from a backup. It accepts producers after a promotion, a failover or the end of the restore. ',
        data.mirror !== null && h('a', { href: href('mirrors', { name }) }, `Progress of mirror ${data.mirror}`),
      ]),
      figures([
        ['Partitions', integer(data.topic.partitions.total), topicState(data.topic.partitions)],
        ['Replicas', data.topic.replication_factor, `min ISR ${integer(data.topic.min_isr)}`],
        ['Records', integer(data.topic.records)],
        ['Size', bytes(data.topic.size), 'of one replica'],
        ['Retention', retention(data.topic)],
      ]),
      traffic.view(),
      toolbar(
        filterField('Filter by partition number'),
        choices('show', 'Show', { all: 'All', degraded: 'Degraded' }),
        h('span.id', {}, 'Topic id ', h('code', {}, data.topic_id)),
      ),
      pagedTable(data.rows.some((it) => it.tiering) ? TIERED_PARTITIONS : PARTITIONS, data, null),
    ]),
  }
}

/** @param {string} name @returns {Omit<Page, 'title'>} */
function configuration(name) {
  /** @type {Resource<Paged<Config>>} */
  const configs = new Resource('configs')
  return {
    load: () => configs.load({ name, ...tableParams() }),
    view: () => [
      configToolbar(configureButton(name)),
      loaded(configs, (it) => pagedTable(withEditButtons(name, TOPIC_CONFIGS), it, null)),
    ],
  }
}

/** The worst state of a topic's partitions. @param {PartitionCounts} counts */
function topicState({ offline, under_min_isr, under_replicated }) {
  if (offline > 0) return badge('critical', `${integer(offline)} offline`)
  if (under_min_isr > 0) return badge('critical', `${integer(under_min_isr)} under min ISR`)
  if (under_replicated > 0) return badge('warning', `${integer(under_replicated)} under-replicated`)
  return badge(...STATES.healthy)
}

/** @param {Topic} topic */
function retention({ has_configs, is_read_only, deletes, compacts, retention_ms }) {
  if (!has_configs) return NONE
  const time = is_read_only ? "the source's" : deletes && retention_ms !== null && duration(retention_ms)
  return [compacts && 'compacted', time].filter(Boolean).join(', ') || 'no time limit'
}

/** @param {Partition} partition */
function replicas({ replicas, isr, elr, leader, adding, removing }) {
  return replicas.map((id) => {
    const move = removing.includes(id) ? ' leaving' : adding.includes(id) && ' new'
    if (id === leader) return h('span.replica.leader', { title: `Broker ${id} is the leader` }, id, move)
    if (isr.includes(id)) return h('span.replica', { title: `Broker ${id} is in the ISR` }, id, move)
    if (adding.includes(id)) {
      return h('span.replica', { title: `A reassignment is copying the partition to broker ${id}` }, id, ' copying')
    }
    const isEligible = elr.includes(id)
    const title = `Broker ${id} is not in the ISR${isEligible ? ', but is an eligible leader' : ''}`
    return h('span.replica.critical', { title }, id, isEligible ? ' ELR' : ' out', move)
  })
}
