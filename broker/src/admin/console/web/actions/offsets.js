// The dialog that resets a group's offsets: a form, then a preview that is committed as it is shown.

/** @import { GroupDetail, OffsetChange, OffsetPreview } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Step } from './dialog.js' */
import { h } from '../dom.js'
import { count, integer, localIso } from '../format.js'
import { table } from '../table.js'
import { muted, name, notice, warnings } from '../widgets.js'
import { openDialog, post, reported } from './dialog.js'
import { confirmation, field, input, row, select, setShown } from './fields.js'

/** @typedef {GroupDetail<unknown>['group']} Group */

const TARGETS = { earliest: 'Earliest', latest: 'Latest', time: 'A time', offset: 'An offset', shift: 'Shift by' }

/** The node's limit on the partitions of one reset. */
const PARTITIONS_MAX = 10_000

const DEFAULT_AGE_MS = 3_600_000

/** @type {Layout<OffsetChange>} */
const CHANGES = {
  label: 'New offsets',
  key: (it) => `${it.topic} ${it.partition}`,
  columns: [
    { label: 'Partition', kind: 'wide', cell: (it) => name(`${it.topic}-${it.partition}`) },
    { label: 'Offset', kind: 'number', cell: (it) => change(it.old_offset, it.offset) },
    { label: 'Lag', kind: 'number', cell: (it) => change(it.old_lag, it.lag) },
  ],
}

/** @param {string | null} from @param {string} to */
function change(from, to) {
  return from === to ? muted(integer(to)) : [muted(`${integer(from)} → `), h('b', {}, integer(to))]
}

/** @param {Group} group */
export function resetOffsets(group) {
  const topic = input({ placeholder: "all of the group's", oninput: update })
  const partitions = input({ placeholder: 'all', pattern: String.raw`\s*\d+(-\d+)?(\s*,\s*\d+(-\d+)?)*\s*`, title: 'Such as 0,2-4' })
  const target = select(TARGETS, { onchange: update })
  const time = input({ type: 'datetime-local', step: 1, required: true, value: localIso(Date.now() - DEFAULT_AGE_MS)?.slice(0, 19) })
  const offset = input({ required: true, pattern: String.raw`\d{1,18}`, inputmode: 'numeric' })
  const shift = input({ required: true, pattern: String.raw`[+\-]?\d{1,18}`, placeholder: '-100' })
  const details = { time: field('Local time', time), offset: field('Offset', offset), shift: field('Records', shift) }
  function update() {
    partitions.disabled = topic.value.trim() === ''
    for (const [key, part] of Object.entries(details)) setShown(part, key === target.value)
  }
  update()
  const run = async () => {
    /** @type {Record<string, string | undefined>} */
    const values = { time: String(new Date(time.value).getTime()), offset: offset.value, shift: shift.value }
    const value = values[target.value]
    return previewStep(group, await post('preview-offsets', {
      group: group.id,
      topic: topic.value.trim() || null,
      partitions: partitions.disabled ? null : partitionList(partitions.value),
      to: value === undefined ? target.value : { [target.value]: value },
    }))
  }
  openDialog(['Reset the offsets of ', name(group.id)], {
    content: [
      group.members > 0 && notice('warning', `The group has ${count(group.members, 'member')}. Stop its consumers first.`),
      row(field('Topic', topic), field('Partitions', partitions)),
      row(field('Reset to', target), Object.values(details)),
      h('p.hint', {}, 'Nothing changes until you have confirmed the preview.'),
    ],
    submit: { label: 'Preview', run },
  })
}

/** Null for all. @param {string} text Such as `0,2-4`. */
function partitionList(text) {
  if (text.trim() === '') return null
  return text.split(',').flatMap((range) => {
    const [first, last = first] = range.split('-').map(Number)
    if (last < first || last - first >= PARTITIONS_MAX) throw new Error(`the range ${range.trim()} is reversed or too long`)
    return Array.from({ length: last - first + 1 }, (_, index) => first + index)
  })
}

/** @param {Group} group @param {OffsetPreview} preview @returns {Step} */
function previewStep(group, preview) {
  const confirmed = confirmation('group', group.id)
  const offsets = preview.offsets.map(({ topic, topic_id, partition, offset }) => ({ topic, topic_id, partition, offset }))
  const run = async () => reported('Reset', await post('reset-offsets', { group: group.id, offsets, confirm: confirmed.read() }))
  return {
    content: [
      warnings(preview.warnings),
      h('div.card.preview', {}, table(CHANGES, preview.offsets)),
      group.type === 'share' && notice('warning', 'The group also forgets its accepted records and their delivery counts.'),
      confirmed.element,
    ],
    submit: { label: `Reset ${count(offsets.length, 'offset')}`, isDestructive: true, run },
    back: 'Back',
  }
}
