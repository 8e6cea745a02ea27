// The mirrors, with the progress of their topics or of one topic's partitions.

/** @import { Mirror, MirrorProblem, MirrorRow, Paged } from '../responses' */
/** @import { Child } from '../dom.js' */
/** @import { Column, Layout } from '../table.js' */
/** @import { Page, Tone } from '../widgets.js' */
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { count, duration, integer, sentence } from '../format.js'
import { href } from '../route.js'
import { pagedTable, tableParams } from '../table.js'
import {
  badge, empty, figures, filterField, heading, loaded, muted, name, notice, section, toolbar,
} from '../widgets.js'

const LISTED_MAX = 20
const TIME_HINT = 'The time since the copy was last known to be complete'
const SKIPPED_HINT = "Offsets that the source's retention deleted before they were copied"

/** @type {Column<MirrorRow>[]} */
const PROGRESS = [
  { label: 'State', sort: 'state', cell: rowState },
  { label: 'Lag', sort: 'records', kind: 'number', hint: 'In offsets', cell: (it) => integer(it.lag_records) },
  { label: 'Behind by', sort: 'time', kind: 'number', hint: TIME_HINT, cell: (it) => duration(it.lag_ms) },
  { label: 'Open txns', kind: 'number', hint: 'Copied transactions without a marker', cell: (it) => it.open_transactions },
  { label: 'Skipped', kind: 'number', hint: SKIPPED_HINT, cell: (it) => integer(it.skipped_offsets) },
  { label: 'Problem', kind: 'text', cell: (it) => it.problem ? explain(it.problem) : muted() },
]

/** @type {Layout<MirrorRow>} */
const TOPICS = {
  label: 'Mirror topics',
  key: (it) => it.topic,
  defaultSort: 'state',
  columns: [
    { label: 'Topic', sort: 'name', cell: (it) => name(it.topic, href('mirrors', { name: it.topic })) },
    { label: 'Mirror', cell: (it) => name(it.mirror) },
    ...PROGRESS,
  ],
}

/** @type {Layout<MirrorRow>} */
const PARTITIONS = {
  label: 'Mirror partitions',
  key: (it) => String(it.partition),
  defaultSort: 'state',
  columns: [{ label: 'Partition', sort: 'name', cell: (it) => it.partition }, ...PROGRESS],
}

/** @param {string | undefined} topic The topic whose partitions are shown. @returns {Page} */
export function mirrorsPage(topic) {
  /** @type {Resource<Paged<MirrorRow> & { mirrors: Mirror[] }>} */
  const mirrors = new Resource('mirrors')
  const none = () => empty('No mirror topics', [h('code', {}, 'ottla mirror create'), ' copies those of another cluster'])
  return {
    title: 'Mirrors',
    load: () => mirrors.load({ name: topic, ...tableParams() }),
    view: () => topic ? [
      heading(topic, ['Mirrors', href('mirrors')], h('a', { href: href('topic', { name: topic }) }, 'Open the topic')),
      loaded(mirrors, (data) => pagedTable(PARTITIONS, data, empty('This topic belongs to no mirror'))),
    ] : [
      heading('Mirrors'),
      loaded(mirrors, (data) => [
        data.mirrors.map(summary),
        toolbar(filterField('Filter by topic')),
        pagedTable(TOPICS, data, none()),
      ]),
    ],
  }
}

/** @param {Mirror} mirror */
function summary(mirror) {
  const { problems, waits, promotion } = mirror
  const origin = ['From ', name(mirror.source ?? ''), ', cluster ', name(mirror.source_cluster_id)]
  const items = problems.map((it) => [it.topic !== null && h('strong', {}, name(it.topic)), explain(it)])
  return section(mirror.name, origin,
    figures([
      ['State', mirrorState(mirror), promotion !== null && h('code.name', { title: promotion }, promotion)],
      ['Read-only topics', integer(mirror.read_only_topics), count(mirror.failed, 'failed partition')],
      ['Lag', integer(mirror.lag_records), 'offsets'],
      ['Behind by', duration(mirror.lag_ms)],
      ['Group offsets', duration(mirror.offsets_age_ms), 'since their last copy'],
    ]),
    comparison(mirror.comparison),
    list('warning', 'Problems', items, mirror.problem_count),
    list('info', 'The promotion waits', waits.map(sentence), mirror.wait_count),
  )
}

/** @param {Mirror['comparison']} compared */
function comparison({ counts, differences }) {
  /** @param {string} severity @param {Tone} tone @param {string} title */
  const those = (severity, tone, title) => {
    const all = differences.filter((it) => it.severity === severity)
    return list(tone, title, all.slice(0, LISTED_MAX).map((it) => [h('code', {}, it.name), explain(it)]), all.length)
  }
  /** @param {string} kind */
  const label = (kind) => `Copied ${kind === 'acls' ? 'ACLs' : kind}`
  return [
    counts.length > 0 && figures(counts.map((it) => [label(it.kind), integer(it.copied), `${integer(it.left_out)} left out`])),
    those('blocking', 'critical', 'Differences that stop a promotion'),
    those('warning', 'warning', 'Other differences'),
    those('accepted', 'info', 'Accepted differences'),
  ]
}

/** @param {Tone} tone @param {string} title @param {Child[]} items @param {number} total */
function list(tone, title, items, total) {
  const rest = total > items.length &&
    h('p', {}, h('code', {}, 'ottla mirror status'), ` has ${integer(total - items.length)} more.`)
  const lines = h('ul', {}, items.map((item) => h('li', {}, item)))
  return total > 0 && notice(tone, [h('strong', {}, title), lines, rest])
}

/** @param {Omit<MirrorProblem, 'topic'>} problem */
function explain({ cause, remedy }) {
  return [h('div', {}, sentence(cause)), remedy !== '' && h('div', {}, muted(sentence(remedy)))]
}

/** @param {Mirror} mirror */
function mirrorState({ is_stopped, is_paused, promotion, wait_count, failed, problem_count }) {
  if (is_stopped) return badge('neutral', 'Stopped')
  if (is_paused) return badge('warning', 'Paused')
  if (promotion !== null || wait_count > 0) return badge('info', 'Promoting')
  return failed + problem_count > 0 ? badge('warning', 'Degraded') : badge('good', 'Copying')
}

/** @param {MirrorRow} row */
function rowState({ is_writable, is_paused, failed, lag_records }) {
  if (is_writable) return badge('neutral', 'Writable')
  if (failed > 0) return badge('critical', failed > 1 ? `${integer(failed)} failed` : 'Failed')
  if (is_paused) return badge('warning', 'Paused')
  return lag_records === null ? badge('neutral', 'Unknown') : badge('good', 'Copying')
}
