// The timeline of broker state changes and leader elections, newest first.

/** @import { ClusterEvent, Paged } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Page, Tone } from '../widgets.js' */
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { count, dateTime } from '../format.js'
import { pagedTable, tableParams } from '../table.js'
import {
  choices, empty, filterField, heading, loaded, muted, notice, partitionSet, toolbar,
} from '../widgets.js'

/** @type {Record<string, Tone | undefined>} */
const TONES = {
  'broker-unfenced': 'good',
  'broker-fenced': 'critical',
  'broker-leaving': 'warning',
  'broker-lost-directories': 'critical',
  'broker-disk-slow': 'warning',
  'broker-disk-recovered': 'good',
  'controller-changed': 'info',
  'partition-offline': 'critical',
  'topic-purged-early': 'warning',
}

/** @type {Layout<ClusterEvent>} */
const EVENTS = {
  label: 'Events',
  key: (event) => `${event.index} ${event.text}`,
  columns: [
    { label: 'Time', cell: (event) => muted(dateTime(event.timestamp)) },
    {
      label: 'Event',
      kind: 'text',
      cell: ({ kind, text, because, partitions }) =>
        h(`div.event.${TONES[kind] ?? 'neutral'}`, {},
          h(partitions.count > 0 ? 'span' : 'b', {}, text),
          partitions.count > 0 && muted(` · ${count(partitions.count, 'partition')}`),
          because && h('div', {}, muted(`because ${because}`)),
          partitions.count > 0 && partitionSet(partitions, true),
        ),
    },
    { label: 'Log index', kind: 'number', hint: 'The entry of the metadata log', cell: (it) => muted(it.index) },
  ],
}

/** @returns {Page} */
export function eventsPage() {
  /** @type {Resource<Paged<ClusterEvent> & { left_out: number }>} */
  const events = new Resource('events')
  return {
    title: 'Events',
    load: () => events.load(tableParams()),
    view: () => [
      heading('Events'),
      toolbar(
        filterField('Filter by text or partition'),
        choices('show', 'Show', { all: 'All', nodes: 'Nodes', partitions: 'Partitions' }),
      ),
      loaded(events, (data) => [
        pagedTable(EVENTS, data, empty('No events', "Events last as long as the controllers' logs.")),
        data.left_out > 0 &&
          notice('info', `The console of a controller also shows ${count(data.left_out, 'older event')}.`),
      ]),
    ],
  }
}
