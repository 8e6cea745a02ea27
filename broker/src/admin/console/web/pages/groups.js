// The list of groups, and one group with its offsets, its members and, for Streams, its topology.

/** @import { Group, GroupDetail, GroupOffset, GroupType, Long, Member, Paged } from '../responses' */
/** @import { PartitionSet, Subtopology } from '../responses' */
/** @import { Child } from '../dom.js' */
/** @import { Column, Layout } from '../table.js' */
/** @import { Page } from '../widgets.js' */
import { groupButtons } from '../actions.js'
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { NONE, count, duration, integer } from '../format.js'
import { lagSection } from '../history.js'
import { href } from '../route.js'
import { pagedTable, tableParams } from '../table.js'
import {
  badge, choices, empty, emptyList, figures, filterField, heading, loaded, muted, name, partitionSet, tabs,
  toolbar, topicLink,
} from '../widgets.js'

const LAG_HINT = 'The offsets between the committed offset and the high watermark'
const SHARE_LAG_HINT = 'The unfinished offsets between the start offset and the high watermark'
const AGE_HINT = 'The time since the timestamp of the oldest unfinished record'

/** @type {Layout<Group>} */
const GROUPS = {
  label: 'Groups',
  key: (group) => group.id,
  defaultSort: 'id',
  columns: [
    { label: 'Group', sort: 'id', cell: ({ id }) => name(id, href('group', { id })) },
    { label: 'State', sort: 'state', cell: (group) => stateBadge(group.state) },
    { label: 'Topics', kind: 'text', cell: (group) => partitionSet(group.partitions, false) },
    { label: 'Type', cell: (group) => group.protocol },
    { label: 'Coordinator', kind: 'number', cell: (group) => group.coordinator },
    { label: 'Members', sort: 'members', kind: 'number', cell: (group) => integer(group.members) },
    {
      label: 'Lag',
      sort: 'lag',
      kind: 'number',
      hint: `${LAG_HINT}; in a share group, the unfinished offsets`,
      cell: (group) => lag(group.lag),
    },
  ],
}

/** @param {GroupType} type @returns {Layout<GroupOffset>} */
function offsetsLayout(type) {
  /** @type {Column<GroupOffset>} */
  const end = { label: 'End offset', kind: 'number', cell: (it) => integer(it.end) }
  /** @type {Column<GroupOffset>[]} */
  const columns = type === 'share'
    ? [
      { label: 'Members', kind: 'wide', cell: (it) => it.members || muted('unassigned') },
      { label: 'Start offset', kind: 'number', cell: committed },
      end,
      { label: 'Lag', sort: 'lag', kind: 'number', hint: SHARE_LAG_HINT, cell: (it) => lag(it.lag) },
      { label: 'Oldest unfinished', sort: 'age', kind: 'number', hint: AGE_HINT, cell: (it) => age(it.age_ms) },
    ]
    : [
      {
        label: 'Client',
        sort: 'client',
        kind: 'wide',
        cell: ({ client_id }) => client_id === null ? muted('unassigned') : name(client_id),
      },
      { label: 'Committed', kind: 'number', cell: committed },
      end,
      { label: 'Lag', sort: 'lag', kind: 'number', hint: LAG_HINT, cell: (it) => lag(it.lag) },
    ]
  return {
    label: 'Offsets',
    key: (it) => `${it.topic} ${it.partition}`,
    defaultSort: 'partition',
    columns: [
      { label: 'Topic', sort: 'partition', cell: (it) => topicLink(it.topic) },
      { label: 'Partition', cell: (it) => it.partition },
      ...columns,
    ],
  }
}

/** @param {GroupType} type @returns {Layout<Member>} */
function membersLayout(type) {
  /** @type {Column<Member>[]} */
  const columns = [
    { label: 'Client', sort: 'client', cell: (member) => name(member.client_id) },
    {
      label: 'Member id',
      cell: ({ id, instance_id, tasks }) => muted([
        name(id),
        instance_id !== null && h('div', {}, 'instance ', name(instance_id)),
        tasks && h('div', {}, 'process ', name(tasks.process_id)),
      ]),
    },
    { label: 'Host', cell: (member) => h('code', {}, member.host.replace(/^\//, '')) },
  ]
  if (type === 'streams') {
    const hint = 'Each subtopology with its partitions'
    columns.push(
      { label: 'Active tasks', kind: 'text', hint, cell: ({ tasks }) => taskSet(tasks?.active) },
      {
        label: 'Standby tasks',
        kind: 'text',
        hint,
        cell: ({ tasks }) =>
          [taskSet(tasks?.standby), tasks?.warmup.count ? h('div', {}, 'warm-up', taskSet(tasks.warmup)) : null],
      },
    )
  } else {
    columns.push({ label: 'Assignment', kind: 'text', cell: (member) => partitionSet(member.assignment, true) })
  }
  columns.push({ label: 'Partitions', sort: 'partitions', kind: 'number', cell: (it) => integer(it.assignment.count) })
  if (type !== 'share') {
    columns.push({ label: 'Lag', sort: 'lag', kind: 'number', hint: LAG_HINT, cell: (member) => lag(member.lag) })
  }
  return { label: 'Members', rowClass: () => 'member', key: (member) => member.id, defaultSort: 'client', columns }
}

/** @type {Layout<Subtopology>} */
const TOPOLOGY = {
  label: 'Topology',
  key: (it) => it.id,
  defaultSort: 'id',
  columns: [
    { label: 'Subtopology', sort: 'id', cell: (it) => name(it.id) },
    { label: 'Source topics', cell: (it) => topicList(it.sources) },
    { label: 'Repartition sources', cell: (it) => topicList(it.repartition_sources) },
    { label: 'Repartition sinks', cell: (it) => topicList(it.repartition_sinks) },
    { label: 'Changelogs', cell: (it) => topicList(it.changelogs) },
  ],
}

/** @returns {Page} */
export function groupsPage() {
  const list = groupList(null)
  return { title: 'Groups', load: list.load, view: () => [heading('Groups'), list.view()] }
}

/** All groups, or those with offsets in a topic. @param {string | null} topic @returns {Omit<Page, 'title'>} */
export function groupList(topic) {
  /** @type {Resource<Paged<Group>>} */
  const groups = new Resource('groups')
  const none = () => topic === null
    ? emptyList('groups', 'A group appears when a consumer joins it or commits an offset.')
    : empty('No group has offsets in this topic')
  return {
    load: () => groups.load({ topic, ...tableParams() }),
    view: () => [
      toolbar(
        filterField('Filter by id'),
        choices('show', 'Show', { all: 'All', active: 'Active', empty: 'Empty' }),
      ),
      loaded(groups, (data) => pagedTable(GROUPS, data, none())),
    ],
  }
}

/** @param {string} id @param {string | undefined} tab @returns {Page} */
export function groupPage(id, tab) {
  switch (tab) {
    case 'members': return groupTab(id, tab, membersLayout, 'Filter by client or host', 'The group has no members')
    case 'topology': return groupTab(id, tab, () => TOPOLOGY, 'Filter by topic', 'The group has no known topology')
    default: return groupTab(id, 'offsets', offsetsLayout, 'Filter by topic', 'The group has no offsets')
  }
}

/**
 * @template Row
 * @param {string} id
 * @param {'offsets' | 'members' | 'topology'} view
 * @param {(type: GroupType) => Layout<Row>} layout
 * @param {string} filterLabel
 * @param {string} whenEmpty
 * @returns {Page}
 */
function groupTab(id, view, layout, filterLabel, whenEmpty) {
  /** @type {Resource<GroupDetail<Row>>} */
  const detail = new Resource('group')
  const history = view === 'offsets' ? lagSection(id) : null
  /** @param {string} label @param {typeof view} tab @returns {[string, string, boolean]} */
  const link = (label, tab) => [label, href('group', { id, tab: tab === 'offsets' ? null : tab }), view === tab]
  return {
    title: id,
    load() {
      if (detail.data) history?.load()
      detail.load({ id, view, ...tableParams() }, detail.data ? undefined : history?.load)
    },
    view: () => [
      heading(id, ['Groups', href('groups')], detail.data && [stateBadge(detail.data.group.state), groupButtons(detail.data.group)]),
      tabs([
        link('Offsets', 'offsets'),
        link('Members', 'members'),
        ...view === 'topology' || detail.data?.group.type === 'streams' ? [link('Topology', 'topology')] : [],
      ]),
      loaded(detail, ({ group, ...page }) => [
        figures([
          ['Lag', integer(group.lag)],
          ...group.type === 'share' ? shareFigures(group) : [],
          ['Members', integer(group.members)],
          ['Partitions', integer(group.partitions)],
          ['Assignor', name(group.assignor || NONE), group.protocol_type && name(`protocol type ${group.protocol_type}`)],
          ['Coordinator', `node ${group.coordinator}`],
        ]),
        history?.view(),
        toolbar(filterField(filterLabel)),
        pagedTable(layout(group.type), page, empty(whenEmpty)),
      ]),
    ],
  }
}

/** @param {GroupDetail<unknown>['group']} group @returns {[string, Child, Child?][]} */
function shareFigures({ age_ms, dead_letter_topic: topic, automatic_dead_letter_topics: automatic }) {
  const hidden = topic === null && 'needs DescribeConfigs'
  const links = (topic ? [topic] : (automatic ?? [])).map((name) => [topicLink(name), ' '])
  const without = hidden ? NONE : automatic ? 'none yet' : 'none'
  return [
    ['Oldest unfinished', age(age_ms)],
    ['Dead-letter topic', links.length > 0 ? links : without, hidden],
  ]
}

/** @param {number | null} ms */
function age(ms) {
  return ms ? duration(ms) : muted(integer(ms))
}

/** @param {PartitionSet | undefined} set */
function taskSet(set) {
  if (!set?.count) return muted()
  const tasks = set.topics.map(([id, indexes]) => h('span', {}, name(id), ': ', muted(indexes)))
  const rest = set.topics_left_out > 0 && muted(`${count(set.count, 'task')} in all`)
  return h('span.partition-set', {}, tasks, rest)
}

/** @param {string[]} topics */
function topicList(topics) {
  return topics.length > 0 ? topics.map((topic) => h('div', {}, topicLink(topic))) : muted()
}

/** @param {string} state */
function stateBadge(state) {
  return badge(state === 'Stable' ? 'good' : state === 'Empty' ? 'neutral' : 'warning', state)
}

/** @param {Long | null} value */
function lag(value) {
  return value === null || value === '0' ? muted(integer(value)) : h('b', {}, integer(value))
}

/** The committed or start offset, as a link to the records from there. @param {GroupOffset} row */
function committed({ topic, partition, committed }) {
  if (committed === null) return muted()
  const params = { name: topic, tab: 'records', partitions: partition, from: 'offset', offset: committed }
  return h('a', { href: href('topic', params), title: 'The records from this offset' }, integer(committed))
}
