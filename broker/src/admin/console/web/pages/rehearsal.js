// A picture of the zones and nodes. Selecting some rehearses their loss, and shows the findings and fixes.

/** @import { Child } from '../dom.js' */
/** @import { Finding, Fix, Outcome, Prediction, Rehearsal, RehearsalNode } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Page } from '../widgets.js' */
import { Resource } from '../api.js'
import { h, redraw } from '../dom.js'
import { bytes, clockTime, count, integer } from '../format.js'
import { replaceParams, route } from '../route.js'
import { table } from '../table.js'
import { badge, empty, figures, heading, muted, name, notice, placeholder, section, topicLink } from '../widgets.js'

/** A rehearsal queries every broker, so the page repeats only one that failed, and only this often. */
const RETRY_TICKS = 5

/** The findings after which reads still work, and no record is lost. */
const WARNINGS = ['no-acks-all', 'space']

/** @type {Layout<Prediction>} */
const PARTITIONS = {
  label: 'Affected partitions',
  key: (row) => `${row.topic} ${row.partition}`,
  columns: [
    { label: 'Topic', cell: (row) => topicLink(row.topic) },
    { label: 'Partition', kind: 'number', cell: (row) => row.partition },
    { label: 'Replicas', cell: (row) => row.replicas.map((id) => h('span.replica', {}, id)) },
    {
      label: 'After the loss',
      kind: 'wide',
      cell: (row) => [
        row.after.service === 'offline' && badge('critical', 'Offline'),
        row.after.service === 'no-acks-all' && badge('warning', 'Under min ISR'),
        row.is_unclean_election && [' ', badge('critical', 'Unclean election')],
        row.records_lost && [' ', badge('critical', 'Records lost')],
      ],
    },
  ],
}

/** @returns {Page} */
export function rehearsalPage() {
  /** @type {Resource<Rehearsal>} */
  const rehearsal = new Resource('rehearsal')
  /** The value of `lose` in the latest request. @type {string | null} */
  let requested = null
  let idleTicks = 0
  let isClosed = false

  async function run() {
    // Cancelling a request would not stop the node's work, so a newer selection waits for its response.
    if (rehearsal.isLoading) return
    requested = lose()
    idleTicks = 0
    redraw()
    await rehearsal.load({ lose: requested || null })
    if (!isClosed) load()
  }

  function load() {
    if (requested !== lose()) run()
  }

  function result() {
    const { data, error, loadedAt } = rehearsal
    // The verdict of another selection, or one from before a failure, would mislead.
    if (rehearsal.isLoading || requested !== lose()) return h('div.card.loading', {}, 'Rehearsing…')
    return data && !error ? verdict(data, loadedAt) : placeholder(error)
  }

  return {
    title: 'Rehearse',
    load,
    tick() {
      if (rehearsal.error?.isTransient && ++idleTicks >= RETRY_TICKS) run()
    },
    close() {
      isClosed = true
    },
    view: () => [
      heading('Rehearse a loss'),
      h('div.toolbar.buttons', {},
        h('span.grow.muted.instruction', {}, 'Select zones, nodes or disks to see what would stop. This changes nothing.'),
        h('button', { type: 'button', 'aria-disabled': !lose() && 'true', onclick: () => select([]) }, 'Clear'),
        h('button', { type: 'button', onclick: run }, 'Rehearse again'),
      ),
      rehearsal.data && picture(rehearsal.data.nodes),
      h('div.stack.rehearsed', {},
        h('div', { role: 'status' }, !rehearsal.isLoading && !rehearsal.error && requested === lose() && summary(rehearsal.data)),
        result(),
      ),
    ],
  }
}

/** The selection, as a value of the command's `--lose`. */
function lose() {
  return route().params.lose ?? ''
}

/** @param {string[]} targets */
function select(targets) {
  replaceParams({ lose: targets.join(',') || null })
}

/**
 * The selected nodes and disks, by id. The page writes no names into `lose`, because one may have a
 * comma, but a link may use them.
 * @param {RehearsalNode[]} nodes
 */
function selection(nodes) {
  const named = new Set(lose().split(','))
  return nodes.flatMap(({ id, zone, disks }) => {
    const isInLostZone = zone !== null && (named.has(`zone=${zone}`) || named.has(`rack=${zone}`))
    const lostDisks = disks.filter((disk) => named.has(diskTarget(id, disk.id)) || named.has(diskTarget(id, disk.path ?? disk.id)))
    return [...(named.has(`${id}`) || isInLostZone ? [`${id}`] : []), ...lostDisks.map((disk) => diskTarget(id, disk.id))]
  })
}

/** @param {number} node @param {string} disk */
function diskTarget(node, disk) {
  return `disk=${node}:${disk}`
}

/** @param {RehearsalNode[]} nodes */
function picture(nodes) {
  const selected = selection(nodes)

  /** A button that selects all its targets, or deselects them. @type {Toggle} */
  const toggle = (kind, label, targets, ...content) => {
    const chosen = targets.filter((target) => selected.includes(target)).length
    const pressed = chosen === targets.length ? 'true' : chosen > 0 ? 'mixed' : 'false'
    const onclick = () => {
      const others = selection(nodes).filter((target) => !targets.includes(target))
      select(pressed === 'true' ? others : [...others, ...targets])
    }
    return h(`button.${kind}`, { type: 'button', 'aria-label': label, 'aria-pressed': pressed, onclick }, content)
  }

  const brokers = nodes.filter((node) => node.is_broker)
  const zones = [...new Set(brokers.flatMap((node) => node.zone ?? []))].sort()
  const zoneBoxes = zones.map((zone) => {
    const members = brokers.filter((node) => node.zone === zone)
    const ids = members.map((node) => `${node.id}`)
    const title = toggle('zone-title', `Zone ${zone}`, ids, h('b', {}, 'Zone'), name(zone), muted(count(ids.length, 'node')))
    return box(`Zone ${zone}`, title, members, toggle)
  })

  /** @param {string} label @param {string} hint @param {RehearsalNode[]} members */
  const zoneless = (label, hint, members) =>
    members.length > 0 && box(label, h('p.zone-title', {}, h('b', {}, label), muted(hint)), members, toggle)
  return h('div.zones', {},
    zoneBoxes,
    zoneless('No zone', 'broker.rack is not set', brokers.filter((node) => node.zone === null)),
    zoneless('Dedicated controllers', 'select those in a lost zone too', nodes.filter((node) => !node.is_broker)),
  )
}

/** @typedef {(kind: string, label: string, targets: string[], ...content: Child[]) => Child} Toggle */

/** @param {string} label @param {Child} title @param {RehearsalNode[]} members @param {Toggle} toggle */
function box(label, title, members, toggle) {
  const tiles = members.map(({ id, is_voter, is_live, disks }) => {
    const states = [is_voter && 'voter', !is_live && 'not live'].filter(Boolean)
    // The loss of a broker's only disk is that of the node.
    const diskButtons = disks.length > 1 && disks.map((disk) => {
      const path = disk.path ?? disk.id
      return toggle('disk', `Disk ${path} of node ${id}`, [diskTarget(id, disk.id)], name(path))
    })
    return h('div.tile', { 'data-key': id },
      toggle('node', [`Node ${id}`, ...states].join(', '), [`${id}`],
        h('b', {}, id),
        is_live ? muted(is_voter ? 'voter' : 'broker') : h('span.not-live', {}, 'not live'),
      ),
      diskButtons,
    )
  })
  return h('div.card.zone', { role: 'group', 'aria-label': label, 'data-key': label }, title, h('div.tiles', {}, tiles))
}

/** One line, which a screen reader announces. @param {Rehearsal | null} data */
function summary(data) {
  if (!data?.outcome) return null
  const { nodes, findings } = data.outcome
  const disks = selection(data.nodes).filter((target) => target.startsWith('disk=')).length
  const lost = [
    nodes.length > 0 && `${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.toSorted((a, b) => a - b).join(', ')}`,
    disks > 0 && count(disks, 'disk'),
  ]
  const harmless = data.degraded.length > 0 ? badge('neutral', 'No further findings') : badge('good', 'No findings')
  return h('div.section-title', {},
    h('h2', {}, `Losing ${lost.filter(Boolean).join(' and ')}`),
    findings.length > 0 ? badge(tone(findings[0]), count(findings.length, 'finding')) : harmless,
  )
}

/** @param {Rehearsal} data @param {number} loadedAt */
function verdict({ nodes, degraded, outcome, assumptions, metadata_index }, loadedAt) {
  const stopped = degraded.length > 0 &&
    notice('warning', [h('strong', {}, 'Stopped already, without a further loss'), findingList('Stopped already', degraded)])
  if (!outcome) return [stopped, h('div.card', {}, empty('Nothing is selected', 'The selected parts are lost at the same time.'))]

  const { findings, partitions, partition_count } = outcome
  const command = `ottla cluster rehearse --lose ${selection(nodes).join(',')} -o json`
  /** @param {number} shown @param {number} total */
  const rest = (shown, total) => shown < total &&
    h('p.footnote', {}, `${integer(shown)} of ${integer(total)}. `, h('code', {}, command), ' lists all.')
  return [
    findings.length > 0 && h('div.card.findings', {}, findingList('Findings', findings)),
    stopped,
    outcomeFigures(outcome),
    outcome.fixes.length > 0 && section('Fixes', 'Add your --bootstrap to each command, run it, and rehearse again.',
      h('ul.card.fixes', { 'aria-label': 'Fixes' }, outcome.fixes.map(fixItem)),
      rest(outcome.fixes.length, outcome.fix_count),
    ),
    partitions.length > 0 && section('Affected partitions', 'The worst first',
      h('div.card', {}, table(PARTITIONS, partitions)),
      rest(partitions.length, partition_count),
    ),
    h('div.footnote.assumptions', {},
      `As of ${clockTime(loadedAt)} and metadata index ${metadata_index}, assuming that`,
      h('ul', {}, assumptions.map((assumption) => h('li', {}, assumption))),
    ),
  ]
}

/** @param {Finding} finding */
function tone({ kind }) {
  return WARNINGS.includes(kind) ? 'warning' : 'critical'
}

/** @param {string} label @param {Finding[]} findings */
function findingList(label, findings) {
  return h('dl.facts', { 'aria-label': label }, findings.map((finding) => [
    h('dt', {}, badge(tone(finding), finding.label)),
    h('dd', {}, finding.message),
  ]))
}

/** @param {Outcome} outcome */
function outcomeFigures({ quorum, space, partition_count }) {
  const voters = h('span', { class: !quorum.survives && 'critical' }, `${quorum.left} of ${quorum.voters}`)
  const unplaced = space.replicas_without_broker > 0 && `No other broker for ${count(space.replicas_without_broker, 'replica')}`
  return figures([
    ['Voters left', voters, `The quorum needs ${quorum.needed}`],
    ['Affected partitions', integer(partition_count)],
    ['To copy for new replicas', bytes(space.needed_bytes), unplaced],
    ['Free space left', `${space.is_known ? '' : '≥ '}${bytes(space.free_bytes)}`],
  ])
}

/** @param {Fix} fix */
function fixItem({ advice, command }) {
  return h('li', {}, h('p', {}, advice), command && h('pre', {}, command))
}
