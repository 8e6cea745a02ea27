// Uses every page of the console on three nodes, with markup in every text that a client chooses.

const assert = require('node:assert/strict')
const { Kafka, logLevel } = require('kafkajs')
const { bootstrap, client, kill, run, source, test } = require('./harness')

const markup = (name) => `<img src=//example.com/${name} onerror=alert(1)><script>alert(2)</script>`
const [GROUP, CLIENT, TRANSACTION] = [`../${markup('group')}&id=#?`, markup('client'), markup('txn')]
const [KEY, VALUE, HEADER] = ['key', 'value', 'header'].map(markup)
const SOURCE_GROUP = markup('source-group')
const HEADER_NAME = '<script>alert(3)</script>'

/** The client is kafkajs, because `ottla consume` has a fixed client id. */
async function joinGroup(address, groupId, topic) {
  const kafka = new Kafka({ clientId: CLIENT, brokers: [address], logLevel: logLevel.NOTHING })
  const consumer = kafka.consumer({ groupId, allowAutoTopicCreation: false })
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({ eachMessage: async () => {} })
}

async function fillCluster() {
  await Promise.all([
    run(['topic', 'create', 'orders', '--partitions', '3', '--config', 'retention.ms=86400000']),
    run(['topic', 'create', 'audit', '--partitions', '1']),
    run(['topic', 'create', 'payments', '--partitions', '1', '--config', 'min.insync.replicas=3']),
  ])
  client('produce', 'payments', '--transactional-id', TRANSACTION, '--transaction-timeout', '10m')
    .stdin.write('open\n')
  const json = '{"id":9007199254740993,"tags":["<b>"]}'
  await Promise.all([
    joinGroup(bootstrap, GROUP, 'orders'),
    run(['produce', 'audit', '-z', 'zstd'], Array.from({ length: 250 }, (_, it) => `line ${it}\n`).join('')),
    run(
      ['produce', 'orders', '-p', '0', '-K', '|', '-Z', '-H', `${HEADER_NAME}=${HEADER}`],
      `${KEY}|${VALUE}\njson|${json}\nbinary|\0\x01\x02\ngone|\nhuge|${'x'.repeat(200_000)}\n`,
    ),
  ])
}

async function overview(tab) {
  await tab.visit('')
  await tab.shows('Healthy', 'Cluster traffic', 'Latency of node 1', 'Produce latency')
  await tab.hasColumn(1, ['Up', 'Up', 'Up'])
  await tab.check('overview')
}

async function topics(tab) {
  const { page } = tab
  await tab.click('Topics')
  await tab.hasColumn(0, ['audit', 'orders', 'payments'])
  await tab.check('topics')
  await tab.click('Records')
  await tab.hasColumn(5, ['250', '5', '1'])

  // The filter takes the focus from the keyboard, and keeps it when the rows change.
  await page.keyboard.press('/')
  await page.keyboard.type('ord')
  await tab.hasColumn(0, ['orders'])
  await page.keyboard.type('x')
  await tab.shows('Nothing matches')
  await page.keyboard.press('Backspace')
  await tab.hasColumn(0, ['orders'])
  await page.reload()
  await tab.hasColumn(0, ['orders'])

  await tab.click('orders')
  await tab.hasColumn(5, ['5', '0', '0'])
  await tab.check('partitions')
  await tab.page.getByRole('navigation', { name: 'Views' }).getByText('Groups').click()
  await tab.hasColumn(0, [GROUP])
  await tab.page.getByRole('navigation', { name: 'Views' }).getByText('Configuration').click()
  await tab.shows('86400000')
  await tab.check('configuration')
}

async function records(tab) {
  const { page } = tab
  await tab.click('Records')
  await tab.hasColumn(3, ['huge', 'gone', 'binary', 'json', KEY])
  await tab.shows(VALUE, 'Tombstone', '00 01 02')
  await tab.check('records')
  await tab.click('0')
  await tab.shows(HEADER_NAME, HEADER)
  await tab.check('record')
  await page.keyboard.press('Escape')
  await tab.click('1')
  await tab.shows('"id": 9007199254740993,')
  await tab.visit('topic', { name: 'orders', tab: 'records', record: '0:9007199254740993' })
  await tab.shows('offset 9,007,199,254,740,993', 'No record has this offset')

  await tab.visit('topic', { name: 'audit', tab: 'records' })
  await tab.hasColumn(4, ['line 249', 'line 248'], 100)
  await tab.click('Older', 'button')
  await tab.hasColumn(4, ['line 249'], 200)
  await page.getByRole('searchbox').fill('LINE 1')
  await page.keyboard.press('Enter')
  await tab.hasColumn(4, ['line 199'], 100)
  await tab.click('Continue', 'button')
  await tab.shows('found 111. Reached the start of the log.')
  await tab.check('search')
  await tab.visit('topic', { name: 'audit', tab: 'records', from: 'offset', offset: 248 })
  await tab.hasColumn(4, ['line 248', 'line 249'])
  await tab.click('From time')
  await tab.hasColumn(4, ['line 0'], 100)

  await tab.visit('topic', { name: 'orders', tab: 'records', from: 'live' })
  await tab.hasColumn(3, ['huge'], 5)
  await page.getByRole('link', { name: '3', exact: true }).focus()
  await run(['produce', 'orders', '-p', '2'], `live ${VALUE}\n`)
  await tab.hasColumn(4, [`live ${VALUE}`], 6)
  assert.equal(await page.evaluate(() => document.activeElement.textContent), '3')
  await tab.check('live')
}

async function groupsAndTransactions(tab) {
  await tab.click('Groups')
  await tab.hasColumn(1, ['Stable'])
  await tab.check('groups')
  await tab.click(GROUP)
  await tab.hasColumn(2, [CLIENT, CLIENT, CLIENT])
  await tab.check('group')
  await tab.click('Members')
  await tab.hasColumn(0, [CLIENT])
  await tab.check('members')
  await tab.click('Transactions')
  await tab.shows(TRANSACTION, 'Ongoing')
  await tab.check('transactions')
}

async function mirrors(tab) {
  const link = tab.page.getByRole('navigation', { name: 'Sections' }).getByText('Mirrors')
  assert.equal(await link.count(), 0)
  const inSource = (args, input) => run([...args, '--bootstrap', source], input)
  // This cluster has its own `orders`, which is a problem of the mirror.
  await Promise.all(['clicks', 'orders', 'views'].map((it) => inSource(['topic', 'create', it, '--partitions', '2'])))
  await inSource(['produce', 'clicks'], 'a\nb\nc\n')
  await joinGroup(source, SOURCE_GROUP, 'clicks')
  const intervals = ['mirror.metadata.refresh.interval.ms=1000', 'mirror.promote.quiet.ms=1000']
  await run(['mirror', 'create', 'legacy', '--source', source, ...intervals.flatMap((it) => ['--config', it])])
  await link.click()
  await tab.hasColumn(0, ['clicks', 'views'])
  await tab.hasColumn(3, ['0', '0'])
  await tab.shows(source, 'Problems', 'orders')
  await tab.check('mirrors')
  await tab.click('clicks')
  await tab.hasColumn(1, ['Copying', 'Copying'])
  await tab.click('Open the topic')
  await tab.shows('This topic is a read-only mirror')
  await tab.check('mirror-topic')

  // The group's member in the source holds the promotion back.
  const pattern = `clicks|${HEADER_NAME}`
  const promotion = client('mirror', 'promote', 'legacy', '--topics', pattern)
  await link.click()
  await tab.shows('Promoting', pattern, SOURCE_GROUP)
  await tab.check('promotion')
  promotion.kill('SIGKILL')
  await run(['mirror', 'promote', 'legacy', '--cancel'])

  await inSource(['topic', 'delete', 'views'])
  await tab.hasColumn(2, ['2 failed', 'Copying'])
  await tab.click('views')
  await tab.hasColumn(1, ['Failed', 'Failed'])
  await tab.check('mirror-partitions')
  await tab.click('Overview')
  await tab.shows('Mirror legacy has 2 failed partitions')
  await run(['mirror', 'delete', 'legacy', '--delete-topics'])
  await link.waitFor({ state: 'detached' })
}

async function failures(tab) {
  tab.expectedFailures = /status of 404/
  await tab.visit('topic', { name: VALUE })
  await tab.shows(`Topic ${VALUE} does not exist.`)
  await tab.check('missing-topic')

  await kill(3)
  await tab.visit('')
  await tab.shows('Broker 3 is fenced', '1 partition is under min ISR', '10 partitions are under-replicated')
  await tab.page.getByRole('table', { name: 'Degraded partitions' }).scrollIntoViewIfNeeded()
  await tab.check('degraded')

  // Without a quorum, the controller of this node still has the events.
  await kill(2)
  await tab.click('Events')
  await tab.shows('Broker 3 was fenced', 'No active controller is reachable')
  await tab.check('events')
  tab.expectedFailures = /net::ERR_/
  await kill(1)
  await tab.shows('This node does not respond', 'Broker 3 was fenced')
  await tab.check('node-down')
}

test(async (tab) => {
  await Promise.all([fillCluster(), tab.visit('')])
  for (const step of [overview, topics, records, groupsAndTransactions, mirrors]) await step(tab)
  await failures(tab)
})
