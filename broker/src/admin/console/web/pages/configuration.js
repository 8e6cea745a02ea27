// The configuration of a broker, the cluster-wide defaults, and the table of a topic's configuration.

/** @import { BrokerConfigs, Config } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Page } from '../widgets.js' */
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { count, duration, limitBytes } from '../format.js'
import { hrefWith, route } from '../route.js'
import { pagedTable, tableParams } from '../table.js'
import { badge, choices, empty, filterField, heading, loaded, muted, notice, tabs, toolbar } from '../widgets.js'

/** Each source's label and meaning. @type {Record<string, [string, string]>} */
const SOURCES = {
  topic: ['topic', 'Set on the topic'],
  broker: ['dynamic: broker', 'Set at run time for this broker'],
  cluster: ['dynamic: cluster', 'Set at run time for all brokers'],
  node: ['file', "Set in the node's file, environment or command line"],
}

/** @type {Record<string, string | undefined>} */
const UPDATES = { broker: 'per broker', cluster: 'yes' }

/** Kafka's keys have their unit in their name. The first match applies. @type {[RegExp, (value: number) => string][]} */
const UNITS = [
  [/bytes\.per\.second$|throttled\.rate$/, (it) => `${limitBytes(it)}/s`],
  [/\.ms(\.|$)/, duration],
  [/\.seconds$/, (it) => duration(it * 1000)],
  [/\.minutes$/, (it) => duration(it * 60_000)],
  [/\.hours$/, (it) => duration(it * 3_600_000)],
  [/\.bytes(\.|$)|\.(buffer|receive)\.size$/, limitBytes],
]

const LONG_MAX = '9223372036854775807'

/** @type {Layout<Config>} */
export const TOPIC_CONFIGS = {
  label: 'Configuration',
  key: (config) => config.name,
  defaultSort: 'source',
  rowClass: () => 'config',
  columns: [
    { label: 'Key', sort: 'name', kind: 'text', cell: key },
    { label: 'Value', cell: value },
    { label: 'Source', sort: 'source', cell: (it) => it.source === 'default' ? muted('default') : badge('info', ...SOURCES[it.source]) },
  ],
}

/** @type {Layout<Config>} */
const BROKER_CONFIGS = {
  ...TOPIC_CONFIGS,
  columns: [
    ...TOPIC_CONFIGS.columns,
    { label: 'Dynamic', hint: 'Whether it can change without a restart', cell: (it) => UPDATES[it.update] ?? muted('no') },
  ],
}

/** @param {import('../dom.js').Child} [buttons] */
export function configToolbar(buttons) {
  return toolbar(
    filterField('Filter by key'),
    choices('show', 'Show', { 'all': 'All', 'changed': 'Changed', 'no-effect': 'Without effect' }),
    buttons,
  )
}

/** @returns {Page} */
export function configurationPage() {
  /** @type {Resource<BrokerConfigs>} */
  const configs = new Resource('broker-configs')
  const none = () => empty('No cluster-wide default is set', ['Set one with ', h('code', {}, 'ottla config set cluster KEY=VALUE')])
  return {
    title: 'Configuration',
    load: () => configs.load({ broker: route().params.broker, ...tableParams() }),
    view: () => [
      heading('Configuration', null, configs.data && muted(count(configs.data.total, 'key'))),
      configs.data && brokerTabs(configs.data),
      configToolbar(),
      loaded(configs, (data) => [
        data.is_partial && notice('info', `Only the dynamic values are shown, because broker ${data.broker} alone knows its file.`),
        pagedTable(BROKER_CONFIGS, data, none()),
      ]),
    ],
  }
}

/** The links keep the filter, so that a key can be compared between brokers. @param {BrokerConfigs} data */
function brokerTabs({ broker, brokers }) {
  return tabs([null, ...brokers].map((id) =>
    [id === null ? 'Cluster defaults' : `Broker ${id}`, hrefWith({ broker: id ?? 'default', page: null }), id === broker]))
}

/** @param {Config} config */
function key({ name, source, no_effect, documentation }) {
  const description = documentation.replaceAll('`', '')
  return [
    h('code', {}, name),
    no_effect && h('p.reason', {}, badge(source === 'default' ? 'neutral' : 'warning', 'No effect'), ' ', no_effect),
    h('p.note', { title: description }, description),
  ]
}

/** @param {Config} config */
function value(config) {
  const { name, value, source, is_sensitive } = config
  const isChanged = source !== 'default'
  const units = readable(name, value)
  const fallback = isChanged && config.default && config.default !== value && config.default
  return h('div.value', {},
    is_sensitive && isChanged ? muted('hidden') : value ? h('code', {}, value) : muted(),
    units && [' ', h('span.units', {}, units)],
    fallback && h('p.note', {}, `default ${readable(name, fallback) ?? fallback}`),
  )
}

/** A number in a larger unit, or null. The meaning of a negative one depends on its key. @param {string} key @param {string | null} text */
function readable(key, text) {
  if (text === LONG_MAX) return 'no limit'
  const format = UNITS.find(([pattern]) => pattern.test(key))?.[1]
  const number = Number(text)
  if (!format || !(number > 0 && number <= Number.MAX_SAFE_INTEGER)) return null
  const formatted = format(number)
  return formatted.startsWith(`${text} `) ? null : formatted
}
