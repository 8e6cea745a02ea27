// The frame around the pages: navigation, refreshing, the theme and the keyboard.

/** @import { Cluster, OwnNode } from './responses' */
/** @import { Page } from './widgets.js' */
import { setOwnNode } from './actions.js'
import { Resource } from './api.js'
import { h, patch } from './dom.js'
import { clockTime } from './format.js'
import { configurationPage } from './pages/configuration.js'
import { eventsPage } from './pages/events.js'
import { groupPage, groupsPage } from './pages/groups.js'
import { mirrorsPage } from './pages/mirrors.js'
import { health, overviewPage } from './pages/overview.js'
import { reassignmentsPage } from './pages/reassignments.js'
import { recordDialog } from './pages/record.js'
import { rehearsalPage } from './pages/rehearsal.js'
import { subjectPage, subjectsPage } from './pages/schemas.js'
import { securityPage } from './pages/security.js'
import { topicPage, topicsPage } from './pages/topics.js'
import { transactionsPage } from './pages/transactions.js'
import { trashPage } from './pages/trash.js'
import { mayOpen } from './rights.js'
import { href, route } from './route.js'
import { badge, empty, heading, notice } from './widgets.js'

const TICK_MS = 1000
const TICKS_PER_REFRESH = 2
const THEMES = ['auto', 'light', 'dark']

/** Each section's label, its icon, and the paths of its pages. @type {[string, string, string[]][]} */
const SECTIONS = [
  ['Overview', 'M2 8h2.5l2-5 3 10 2-5H14', ['']],
  ['Topics', 'M2.5 4h11M2.5 8h11M2.5 12h7', ['topics', 'topic']],
  ['Schemas', 'M6 2.5H4.5v4l-2 1.5 2 1.5v4H6m4-11h1.5v4l2 1.5-2 1.5v4H10', ['schemas', 'subject']],
  ['Groups', 'M2 8h5m0 0 3-4.5h4M7 8h7M7 8l3 4.5h4', ['groups', 'group']],
  ['Transactions', 'M2.5 5h11L11 2.5M13.5 11h-11L5 13.5', ['transactions']],
  ['Mirrors', 'M5.5 5.5v-3h8v8h-3m-8-5h8v8h-8z', ['mirrors']],
  ['Reassignments', 'M2.5 3v10M6 8h7.5m-3-3 3 3-3 3', ['reassignments']],
  ['Rehearse', 'M2.5 2.5h4v4h-4zm7 0h4v4h-4zm-7 7h4v4h-4zm7 0 4 4m0-4-4 4', ['rehearsal']],
  ['Trash', 'M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.5 9h7l.5-9', ['trash']],
  ['Events', 'M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2m0 3v3l2 1.5', ['events']],
  ['Configuration', 'M2.5 5h11M2.5 11h11M6 3v4m4 2v4', ['configuration']],
  ['Security', 'M3.5 7h9v6.5h-9zm2 0V5a2.5 2.5 0 0 1 5 0v2', ['acls', 'users', 'quotas']],
]

const sidebar = /** @type {HTMLElement} */ (document.getElementById('sidebar'))
const main = /** @type {HTMLElement} */ (document.getElementById('page'))
const dialog = recordDialog(/** @type {HTMLDialogElement} */ (document.getElementById('record')))

/** @type {Resource<OwnNode>} */
const node = new Resource('node')
/** @type {Resource<Cluster>} */
const cluster = new Resource('cluster')

let page = openPage()
/** The path and the subject of `page`, and those with its tab. */
let [subject, view] = identify()
let isPaused = false
let ticks = 0
let frame = 0

/** @returns {Page} */
function openPage() {
  const { path, params } = route()
  switch (path) {
    case '': return overviewPage(node, cluster)
    case 'topics': return topicsPage()
    case 'topic': return topicPage(params.name ?? '', params.tab)
    case 'schemas': return subjectsPage()
    case 'subject': return subjectPage(params.name ?? '')
    case 'groups': return groupsPage()
    case 'group': return groupPage(params.id ?? '', params.tab)
    case 'transactions': return transactionsPage()
    case 'mirrors': return mirrorsPage(params.name)
    case 'reassignments': return reassignmentsPage()
    case 'rehearsal': return rehearsalPage()
    case 'trash': return trashPage()
    case 'events': return eventsPage()
    case 'configuration': return configurationPage()
    case 'acls': case 'users': case 'quotas': return securityPage(path, node)
  }
  const link = h('a', { href: href('') }, 'Go to the overview')
  const content = () => [heading('Not found'), h('div.card', {}, empty('There is no such page', link))]
  return { title: 'Not found', load() {}, view: content }
}

function identify() {
  const { path, params } = route()
  const subject = JSON.stringify([path, params.name, params.id])
  return [subject, `${subject} ${params.tab}`]
}

function navigate() {
  const [newSubject, newView] = identify()
  if (newView !== view) {
    page.close?.()
    page = openPage()
  }
  if (newSubject !== subject) {
    main.replaceChildren()
    scrollTo(0, 0)
    main.focus({ preventScroll: true })
  }
  subject = newSubject
  view = newView
  page.load()
  dialog.load()
  render()
}

function tick() {
  if (isPaused || document.hidden) return
  page.tick?.()
  if (++ticks % TICKS_PER_REFRESH === 0) refresh()
}

function refresh() {
  // The node's response says whether the user may see the cluster. A denial would be audited.
  const isFirst = !node.data
  node.load({}, (own) => {
    if (!isFirst || !own.sees_cluster) return
    cluster.load()
    if (route().path === '') page.load()
  })
  if (node.data?.sees_cluster) cluster.load()
  if (!page.tick) page.load()
}

function render() {
  document.title = `${page.title} · Ottla`
  setOwnNode(node.data)
  document.body.classList.toggle('has-acls', Boolean(node.data?.user))
  patch(sidebar, sidebarView())
  patch(main, [clusterNotice(), page.view()])
  dialog.render()
}

/** A notice about a failure that makes every page stale. */
function clusterNotice() {
  if (node.error?.status === 0) {
    const age = node.data ? ` This is the state at ${clockTime(node.loadedAt)}.` : ''
    return notice('critical', `This node does not respond.${age} Any other node has a console too.`)
  }
  const hasNoQuorum = cluster.data && !cluster.data.quorum && route().path !== ''
  return hasNoQuorum && notice('critical', 'No active controller is reachable, so this page may be stale.')
}

function sidebarView() {
  const { path } = route()
  const own = node.data
  const links = SECTIONS.map(([label, icon, paths]) => {
    const first = paths.find((it) => mayOpen(it, own))
    return first !== undefined && h('a', { href: href(first), 'aria-current': paths.includes(path) && 'page' },
      h('svg.icon', { viewBox: '0 0 16 16', 'aria-hidden': 'true' }, h('path', { d: icon })),
      label,
    )
  })
  return [
    h('button.skip', { type: 'button', onclick: () => main.focus() }, 'Skip to the content'),
    h('a.brand', { href: href('') }, h('img', { src: 'console/icon.svg', alt: '' }), 'Ottla'),
    h('nav', { 'aria-label': 'Sections' }, links),
    own?.sees_cluster !== false &&
      h('a.health', { href: href(''), title: "The cluster's health" }, badge(...health(cluster))),
    own && h('p.own-node', { title: `Commit ${own.commit}` }, `Node ${own.id} · version ${own.version}`),
    own?.user && h('p.own-node', {}, own.user),
    h('div.controls', {},
      h('button', { type: 'button', title: 'Pause or resume refreshing', onclick: togglePause },
        isPaused ? 'Resume' : 'Pause'),
      h('button', { type: 'button', title: 'Change the theme', onclick: nextTheme },
        `Theme: ${document.documentElement.dataset.theme}`),
    ),
  ]
}

function togglePause() {
  isPaused = !isPaused
  document.body.classList.toggle('paused', isPaused)
  if (!isPaused) refresh()
  render()
}

function nextTheme() {
  const { dataset } = document.documentElement
  const theme = THEMES[(THEMES.indexOf(dataset.theme ?? '') + 1) % THEMES.length]
  dataset.theme = theme
  withStorage((storage) => storage.setItem('theme', theme))
  render()
}

/** @template T @param {(storage: Storage) => T} use */
function withStorage(use) {
  try {
    return use(localStorage)
  } catch {
    // The browser blocks storage, so the theme lasts until the page is closed.
    return null
  }
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  const isTyping = event.target instanceof Element && event.target.closest('input, textarea, select, dialog')
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return
  const field = main.querySelector('input[type=search]')
  if (event.key === '/' && field instanceof HTMLInputElement) {
    event.preventDefault()
    field.select()
  }
}

document.documentElement.dataset.theme = withStorage((it) => it.getItem('theme')) ?? THEMES[0]
addEventListener('hashchange', navigate)
addEventListener('keydown', onKey)
addEventListener('changed', () => (page.reload ?? page.load)())
addEventListener('redraw', () => {
  cancelAnimationFrame(frame)
  frame = requestAnimationFrame(render)
})
document.addEventListener('visibilitychange', () => !document.hidden && !isPaused && refresh())
setInterval(tick, TICK_MS)
refresh()
navigate()
