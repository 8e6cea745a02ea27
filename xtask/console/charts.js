// Reads the charts of the cluster, a topic and a group on three nodes, and then with one killed.

const assert = require('node:assert/strict')
const { client, kill, run, test } = require('./harness')

const GROUP = '../<img src=//example.com/group onerror=alert(1)><script>alert(2)</script>&range=#?'

/** Produces to all brokers until the test ends. */
function produceSteadily() {
  const producers = [0, 1, 2].map((partition) => client('produce', 'orders', '-p', String(partition)))
  // A write may follow the kill at the test's end.
  producers.forEach((it) => it.stdin.on('error', () => {}))
  setInterval(() => producers.forEach((it) => it.stdin.write(`${'x'.repeat(100)}\n`)), 50).unref()
}

/** The plot of a chart, once its readout matches. */
async function plot(tab, title, readout) {
  const found = tab.page.getByRole('slider', { name: new RegExp(`^${title}:`) })
  await tab.page.locator('figure', { has: found }).locator('.legends', { hasText: readout }).waitFor()
  return found
}

async function overview(tab) {
  const { page } = tab
  await tab.visit('')
  const throughput = await plot(tab, 'Throughput', /In [\d.]+ kB\/s/)
  await throughput.hover()
  await page.locator('figure', { hasText: 'Produced' }).getByText(/^at \d\d:/).waitFor()
  await tab.check('overview')
  await page.mouse.move(0, 0)
  await throughput.press('Home')
  await page.locator('.plot[aria-valuenow="0"]:focus .cursor').waitFor({ state: 'attached' })
  await throughput.press('ArrowRight')
  await page.locator('.plot[aria-valuenow="1"]:focus').waitFor()
  await throughput.press('Escape')
  await page.locator('.cursor').first().waitFor({ state: 'detached' })
}

async function topic(tab) {
  const { page } = tab
  await tab.visit('topic', { name: 'orders' })
  await plot(tab, 'Produced', /Records [1-9]/)
  await tab.check('topic')

  // A refresh does not request the hour again while the page's clock stands still.
  await page.evaluate(() => { Date.now = () => 1 })
  const hours = []
  page.on('request', (request) => request.url().includes('range=1h') && hours.push(request.url()))
  await Promise.all([page.waitForResponse(/range=1h/), tab.click('1 hour')])
  await page.waitForResponse(/api\/node/)
  await tab.check('hour')
  assert.match(page.url(), /range=1h/)
  assert.equal(hours.length, 1)

  await run(['topic', 'delete', 'audit'])
  await run(['topic', 'create', 'audit', '--partitions', '1'])
  await tab.visit('topic', { name: 'audit' })
  await page.getByRole('slider', { name: 'Produced: at most 0/s' }).waitFor()
}

async function group(tab) {
  await tab.visit('group', { id: GROUP })
  await plot(tab, 'Lag', /^Records 7$/)
  await tab.check('group')
}

async function killedBroker(tab) {
  // The group's page would report the loss of its coordinator.
  await tab.page.goto('about:blank')
  await kill(3)
  await tab.visit('topic', { name: 'orders' })
  await tab.shows('A dashed line is a partial sum')
  assert.notEqual(await tab.page.locator('path.partial').first().getAttribute('d'), '')
  await tab.check('partial')
}

test(async (tab) => {
  await Promise.all([
    run(['topic', 'create', 'orders', '--partitions', '3']),
    run(['topic', 'create', 'audit', '--partitions', '1']),
    run(['topic', 'create', 'jobs', '--partitions', '1']),
  ])
  produceSteadily()
  await Promise.all(['audit', 'jobs'].map((it) => run(['produce', it], 'line\n'.repeat(10))))
  await run(['consume', 'jobs', '--group', GROUP, '--from-beginning', '--count', '3'])
  await overview(tab)
  await topic(tab)
  await group(tab)
  await killedBroker(tab)
})
