// The trash of every broker: the logs of deleted topics, and other records that have left service.

/** @import { Paged, TrashEntry } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Page, Tone } from '../widgets.js' */
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { bytes, dateTime, integer } from '../format.js'
import { pagedTable, tableParams } from '../table.js'
import { badge, empty, figures, filterField, heading, loaded, muted, name, notice, toolbar } from '../widgets.js'

/** @type {Record<TrashEntry['class'], Tone>} */
const TONES = {
  'deleted-topic': 'neutral',
  'changed-retention': 'neutral',
  'possible-last-copy': 'warning',
  'until-command': 'info',
}

/** @type {Layout<TrashEntry>} */
const ENTRIES = {
  label: 'Trash',
  key: (it) => `${it.broker} ${it.path}`,
  defaultSort: 'partition',
  columns: [
    { label: 'Partition', sort: 'partition', cell: (it) => name(it.topic ? `${it.topic}-${it.partition}` : it.path) },
    { label: 'Broker', sort: 'broker', kind: 'number', cell: (it) => it.broker },
    { label: 'Reason', cell: (it) => badge(TONES[it.class], it.reason) },
    { label: 'Start', kind: 'number', cell: (it) => integer(it.start_offset) },
    { label: 'End', kind: 'number', cell: (it) => integer(it.end_offset) },
    { label: 'Size', sort: 'size', kind: 'number', cell: (it) => bytes(it.bytes) },
    { label: 'Since', cell: (it) => dateTime(it.trashed_at) },
    {
      label: 'Until',
      sort: 'until',
      hint: 'A broker erases an entry earlier if its disk fills up',
      cell: (it) => it.expires_at === null ? muted('purged by a command') : dateTime(it.expires_at),
    },
    { label: 'Entry', cell: (it) => h('code', {}, it.id) },
  ],
}

/** @returns {Page} */
export function trashPage() {
  /** @type {Resource<Paged<TrashEntry> & { bytes: number }>} */
  const trash = new Resource('trash')
  const commands = () => notice('info', [
    h('code', {}, 'ottla topic undelete'), ' brings back a deleted topic, ',
    h('code', {}, 'ottla trash restore'), ' any other entry, and ',
    h('code', {}, 'ottla trash purge'), ' erases them.',
  ])
  const none = () => empty('The trash is empty', 'Deleted topics and truncated records stay here for a while.')
  return {
    title: 'Trash',
    load: () => trash.load(tableParams()),
    view: () => [
      heading('Trash'),
      toolbar(filterField('Filter by topic')),
      loaded(trash, (data) => [
        data.total > 0 && [figures([['Entries', integer(data.total)], ['Size', bytes(data.bytes)]]), commands()],
        pagedTable(ENTRIES, data, none()),
      ]),
    ],
  }
}
