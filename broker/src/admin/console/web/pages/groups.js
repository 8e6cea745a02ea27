// The list of consumer groups, and one group with its offsets and members.

/** @import { Group, GroupDetail, GroupOffset, Long, Member, Paged } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Page } from '../widgets.js' */
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { NONE, integer } from '../format.js'
import { href } from '../route.js'
import { pagedTable, tableParams } from '../table.js'
import {
  badge, choices, empty, figures, filterField, heading, loaded, muted, name, partitionSet, tabs,
  toolbar, topicLink,
} from '../widgets.js'

const LAG_HINT = 'The offsets between the committed offset and the high watermark'

/** @type {Layout<Group>} */
const GROUPS = {
  label: 'Groups',
  key: (group) => group.id,
  defaultSort: 'id',
  columns: [
    { label: 'Group', sort: 'id', cell: ({ id }) => name(id, href('group', { id })) },
    { label: 'State', sort: 'state', cell: (group) => stateBadge(group.state) },
    { label: 'Topics', kind: 'text', cell: (group) => partitionSet(group.partitions, false) },
    { label: 'Protocol', cell: (group) => group.protocol },
    { label: 'Coordinator', kind: 'number', cell: (group) => group.coordinator },
    { label: 'Members', sort: 'members', kind: 'number', cell: (group) => integer(group.members) },
    { label: 'Lag', sort: 'lag', kind: 'number', hint: LAG_HINT, cell: (group) => lag(group.lag) },
  ],
}

/** @type {Layout<GroupOffset>} */
const OFFSETS = {
  label: 'Offsets',
  key: (it) => `${it.topic} ${it.partition}`,
  defaultSort: 'partition',
  columns: [
    { label: 'Topic', sort: 'partition', cell: (it) => topicLink(it.topic) },
    { label: 'Partition', cell: (it) => it.partition },
    {
      label: 'Client',
      sort: 'client',
      kind: 'wide',
      cell: ({ client_id }) => client_id === null ? muted('unassigned') : name(client_id),
    },
    { label: 'Committed', kind: 'number', cell: committed },
    { label: 'End offset', kind: 'number', cell: (it) => integer(it.end) },
    { label: 'Lag', sort: 'lag', kind: 'number', hint: LAG_HINT, cell: (it) => lag(it.lag) },
  ],
}

/** @type {Layout<Member>} */
const MEMBERS = {
  label: 'Members',
  rowClass: () => 'member',
  key: (member) => member.id,
  defaultSort: 'client',
  columns: [
    { label: 'Client', sort: 'client', cell: (member) => name(member.client_id) },
    {
      label: 'Member id',
      cell: ({ id, instance_id }) =>
        muted([name(id), instance_id !== null && h('div', {}, 'instance ', name(instance_id))]),
    },
    { label: 'Host', cell: (member) => h('code', {}, member.host.replace(/^\//, '')) },
    { label: 'Assignment', kind: 'text', cell: (member) => partitionSet(member.assignment, true) },
    { label: 'Partitions', sort: 'partitions', kind: 'number', cell: (it) => integer(it.assignment.count) },
    { label: 'Lag', sort: 'lag', kind: 'number', hint: LAG_HINT, cell: (member) => lag(member.lag) },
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
    ? empty('No groups yet', 'A group appears when a consumer joins it or commits an offset.')
    : empty('No group has committed offsets in this topic')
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
  return tab === 'members'
    ? groupTab(id, 'members', MEMBERS, 'Filter by client or host', 'The group has no members')
    : groupTab(id, 'offsets', OFFSETS, 'Filter by topic', 'The group has no committed offsets')
}

/**
 * @template Row
 * @param {string} id
 * @param {'offsets' | 'members'} view
 * @param {Layout<Row>} layout
 * @param {string} filterLabel
 * @param {string} whenEmpty
 * @returns {Page}
 */
function groupTab(id, view, layout, filterLabel, whenEmpty) {
  /** @type {Resource<GroupDetail<Row>>} */
  const detail = new Resource('group')
  return {
    title: id,
    load: () => detail.load({ id, view, ...tableParams() }),
    view: () => [
      heading(id, ['Groups', href('groups')], detail.data && stateBadge(detail.data.group.state)),
      tabs([
        ['Offsets', href('group', { id }), view === 'offsets'],
        ['Members', href('group', { id, tab: 'members' }), view === 'members'],
      ]),
      loaded(detail, ({ group, ...page }) => [
        figures([
          ['Lag', integer(group.lag)],
          ['Members', integer(group.members)],
          ['Partitions', integer(group.partitions)],
          ['Assignor', name(group.assignor || NONE), group.protocol_type && name(`protocol type ${group.protocol_type}`)],
          ['Coordinator', `node ${group.coordinator}`],
        ]),
        toolbar(filterField(filterLabel)),
        pagedTable(layout, page, empty(whenEmpty)),
      ]),
    ],
  }
}

/** @param {string} state */
function stateBadge(state) {
  return badge(state === 'Stable' ? 'good' : state === 'Empty' ? 'neutral' : 'warning', state)
}

/** @param {Long | null} value */
function lag(value) {
  return value === null || value === '0' ? muted(integer(value)) : h('b', {}, integer(value))
}

/** The committed offset, as a link to the records that the group reads next. @param {GroupOffset} row */
function committed({ topic, partition, committed }) {
  if (committed === null) return muted()
  const params = { name: topic, tab: 'records', partitions: partition, from: 'offset', offset: committed }
  return h('a', { href: href('topic', params), title: 'The records from this offset' }, integer(committed))
}
