// Rehearses losses on the picture of a cluster. Nodes 1 and 4 are in zone a, 2 is in b, and 3 is in a
// zone whose name is markup. The voters are 1, 2 and the dedicated controller 5.

const assert = require('node:assert/strict')
const { nodes, run, test } = require('./harness')

const MARKUP_ZONE = '<img src=x onerror=alert(1)>,c'

const button = (tab, name) => tab.page.getByRole('button', { name, exact: true })
const pressed = (tab) => tab.page.locator('.zones [aria-pressed=true]').evaluateAll((all) => all.map((one) => one.ariaLabel))

/** Waits for the verdict on a loss, and returns the message of each finding by its label. */
async function findings(tab, lost) {
  await tab.page.getByRole('heading', { name: `Losing ${lost}`, exact: true }).waitFor()
  const texts = await tab.page.locator('.findings :is(dt, dd)').allTextContents()
  return Object.fromEntries(texts.flatMap((text, index) => index % 2 === 0 ? [[text, texts[index + 1]]] : []))
}

async function zone(tab) {
  await tab.click('Zone a', 'button')
  assert.deepEqual(await findings(tab, 'nodes 1, 4'), { 'no acks=all': '1 partition: lopsided-0' })
  assert.deepEqual(await pressed(tab), ['Zone a', 'Node 1, voter', 'Node 4'])
  await tab.shows('2 of 3', 'ottla topic reassign lopsided --partition 0')
  await tab.hasColumn(0, ['lopsided'])
  await tab.check('zone')

  await tab.click('Node 5, voter', 'button')
  assert.match((await findings(tab, 'nodes 1, 4, 5')).quorum, /^lost: 1 of 3 voters are left/)
  await tab.check('quorum')
  await tab.click('Clear', 'button')
  await tab.shows('Nothing is selected')
}

async function nodeByKeyboard(tab) {
  const { page } = tab
  await button(tab, `Zone ${MARKUP_ZONE}`).focus()
  await page.keyboard.press('Tab')
  await page.keyboard.press('Space')
  const found = await findings(tab, 'node 3')
  assert.deepEqual(Object.keys(found), ['records lost', 'offline'])
  assert.match(found['records lost'], /if the disks never return: audit-0$/)
  assert.equal(await page.evaluate(() => document.activeElement.ariaLabel), 'Node 3')
  await tab.check('node')

  const command = await page.locator('.fixes pre').textContent()
  await run(command.split(' ').slice(1))
  await tab.click('Rehearse again', 'button')
  await tab.shows('No findings')
  await tab.check('fixed')
}

async function links(tab) {
  await tab.visit('rehearsal', { lose: 'zone=a' })
  await findings(tab, 'nodes 1, 4')
  await tab.click('Node 1, voter', 'button')
  assert.deepEqual(await findings(tab, 'node 4'), {})
  assert.equal(await button(tab, 'Zone a').getAttribute('aria-pressed'), 'mixed')

  tab.expectedFailures = /status of (404|503)/
  await tab.visit('rehearsal', { lose: '9' })
  await tab.shows('The cluster has no broker or controller 9.')
  await tab.click('Clear', 'button')
  await tab.shows('Nothing is selected')
}

/** This node has no broker of its own to read from. */
async function dedicatedController(tab) {
  const response = await fetch(`${nodes[4].admin}/api/rehearsal?lose=zone=a`)
  const body = await response.json()
  assert.deepEqual(body.outcome?.findings.map((finding) => finding.kind), ['no-acks-all'], JSON.stringify(body))
  assert.deepEqual(tab.faults, [])
}

test(async (tab) => {
  for (const [topic, replicas] of Object.entries({ audit: '3', lopsided: '1:4:2', spread: '1:2:3' })) {
    await run(['topic', 'create', topic, '--replica-assignment', replicas])
  }
  await run(['produce', 'audit'], 'a\nb\nc\n')

  // The page repeats a rehearsal that a slow machine has failed.
  tab.expectedFailures = /status of 503/
  await tab.visit('')
  await tab.click('Rehearse')
  await tab.shows('Nothing is selected', 'Dedicated controllers', MARKUP_ZONE)
  await tab.check('picture')
  for (const step of [zone, nodeByKeyboard, links, dedicatedController]) await step(tab)
})
