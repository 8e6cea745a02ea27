// The transactional ids, with their open transactions first.

/** @import { Paged, Transaction } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Page, Tone } from '../widgets.js' */
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { duration } from '../format.js'
import { pagedTable, tableParams } from '../table.js'
import {
  badge, choices, empty, emptyList, filterField, heading, loaded, muted, name, partitionSet, toolbar,
} from '../widgets.js'

/** @type {Record<string, Tone | undefined>} */
const TONES = { Ongoing: 'info', CompleteCommit: 'good', CompleteAbort: 'warning' }

/** @type {Layout<Transaction>} */
const TRANSACTIONS = {
  label: 'Transactions',
  key: (it) => it.id,
  defaultSort: 'open',
  columns: [
    { label: 'Transactional id', sort: 'id', cell: (it) => name(it.id) },
    { label: 'State', sort: 'state', cell: (it) => badge(TONES[it.state] ?? 'neutral', it.state) },
    { label: 'Started', sort: 'open', cell: (it) => it.open_ms === null ? muted() : `${duration(it.open_ms)} ago` },
    { label: 'Timeout', cell: (it) => duration(it.timeout_ms) },
    { label: 'Partitions', kind: 'text', cell: (it) => partitionSet(it.partitions, true) },
    { label: 'Producer id', sort: 'producer', kind: 'number', cell: (it) => it.producer_id },
    { label: 'Epoch', kind: 'number', cell: (it) => it.producer_epoch ?? muted() },
    { label: 'Coordinator', kind: 'number', cell: (it) => it.coordinator },
  ],
}

/** @returns {Page} */
export function transactionsPage() {
  /** @type {Resource<Paged<Transaction> & { is_enabled: boolean }>} */
  const transactions = new Resource('transactions')
  /** @param {boolean} isEnabled */
  const none = (isEnabled) => isEnabled
    ? emptyList('transactions', 'A transactional id appears when a producer initializes it.')
    : empty('Transactions are off', ['Enable them with ', h('code', {}, 'ottla cluster upgrade')])
  return {
    title: 'Transactions',
    load: () => transactions.load(tableParams()),
    view: () => [
      heading('Transactions'),
      toolbar(filterField('Filter by transactional id'), choices('show', 'Show', { all: 'All', open: 'Open' })),
      loaded(transactions, (data) => pagedTable(TRANSACTIONS, data, none(data.is_enabled))),
    ],
  }
}
