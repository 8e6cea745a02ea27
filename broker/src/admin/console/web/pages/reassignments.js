// The reassignments in progress, and the throttles of the brokers that take part.

/** @import { Reassignment, Reassignments, Throttle } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Page } from '../widgets.js' */
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { bytes, count, limitBytes } from '../format.js'
import { href } from '../route.js'
import { pagedTable, table, tableParams } from '../table.js'
import {
  badge, empty, filterField, heading, loaded, muted, name, section, toolbar, topicLink,
} from '../widgets.js'

/** @type {Layout<Reassignment>} */
const MOVES = {
  label: 'Reassignments',
  key: (it) => `${it.topic} ${it.partition}`,
  defaultSort: 'partition',
  columns: [
    { label: 'Topic', sort: 'partition', cell: (it) => it.isr ? topicLink(it.topic) : name(it.topic) },
    { label: 'Partition', cell: (it) => it.partition },
    { label: 'Copied', kind: 'wide', hint: "The smallest adding replica, and the leader's local log", cell: progress },
    { label: 'Replicas', hint: 'The replicas before the reassignment', cell: (it) => brokers(it, without(it.replicas, it.adding)) },
    { label: 'Target', cell: (it) => brokers(it, without(it.replicas, it.removing)) },
    { label: 'Adding', cell: (it) => brokers(it, it.adding) },
    { label: 'Removing', cell: (it) => brokers(it, it.removing) },
    { label: 'Waiting for', hint: 'The target replicas outside the ISR', cell: waitingFor },
  ],
}

/** @type {Layout<Throttle>} */
const THROTTLES = {
  label: 'Throttles',
  key: (it) => it.broker,
  columns: [
    { label: 'Broker', cell: (it) => h('a.name', { href: href('configuration', { broker: it.broker, q: 'throttle' }) }, it.broker) },
    { label: 'Reassignments', kind: 'wide', hint: 'ottla.reassignment.throttle.bytes.per.second', cell: (it) => rate(it.reassignment, 'no limit') },
    { label: 'Listed leaders', hint: 'leader.replication.throttled.rate', cell: (it) => rate(it.leader, 'not set') },
    { label: 'Listed followers', hint: 'follower.replication.throttled.rate', cell: (it) => rate(it.follower, 'not set') },
  ],
}

const THROTTLES_NOTE = "Per broker and direction. The last two rates replace the first for the replicas that a topic lists as throttled."

/** @returns {Page} */
export function reassignmentsPage() {
  /** @type {Resource<Reassignments>} */
  const moves = new Resource('reassignments')
  const none = () => empty('No reassignment is in progress', [
    'Move partitions with ', h('code', {}, 'ottla cluster rebalance'), ' or ', h('code', {}, 'ottla topic reassign'),
  ])
  return {
    title: 'Reassignments',
    load: () => moves.load(tableParams()),
    view: () => [
      heading('Reassignments', null, moves.data && muted(count(moves.data.total, 'partition'))),
      toolbar(filterField('Filter by topic')),
      loaded(moves, (data) => [
        pagedTable(MOVES, data, none()),
        data.throttles?.length ? section('Throttles', THROTTLES_NOTE, h('div.card', {}, table(THROTTLES, data.throttles))) : null,
      ]),
    ],
  }
}

/** @param {number[]} ids @param {number[]} others */
function without(ids, others) {
  return ids.filter((id) => !others.includes(id))
}

/** @param {Reassignment} move @param {number[]} ids */
function brokers({ leader }, ids) {
  if (ids.length === 0) return muted()
  return ids.map((id) => h(id === leader ? 'span.replica.leader' : 'span.replica', { title: id === leader && 'The leader' }, id))
}

/** @param {Reassignment} move */
function waitingFor(move) {
  if (!move.isr) return muted()
  if (move.leader === null) return badge('critical', 'A leader')
  return brokers(move, without(without(move.replicas, move.removing), move.isr))
}

/** @param {Reassignment} move */
function progress({ adding, removing, size, copied }) {
  if (without(adding, removing).length === 0) return muted('nothing to copy')
  if (size === null || copied === null) return muted(size === null ? 'unknown' : `unknown, of ${bytes(size)}`)
  // Retention and compaction may leave the leader's log smaller than its copy.
  const percent = copied >= size ? 100 : Math.floor(100 * copied / size)
  return [
    h('svg.meter', { 'aria-hidden': 'true' }, h('rect', { width: `${percent}%`, height: '100%' })),
    `${percent}%`,
    muted(` ${bytes(copied)} of ${bytes(size)}`),
  ]
}

/** @param {number | null} limit @param {string} absent */
function rate(limit, absent) {
  if (limit === 0) return badge('warning', 'Paused', 'The rate is 0')
  return limit === null ? muted(absent) : `${limitBytes(limit)}/s`
}
