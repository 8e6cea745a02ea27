// Decodes, finds, copies, downloads and encodes records, with a schema registry whose schemas hold markup.
//
// The cluster's registry must be at the port in REGISTRY_PORT, and its searches limited to 1 MiB/s.

const assert = require('node:assert/strict')
const fs = require('node:fs')
const http = require('node:http')
const { Kafka, logLevel } = require('kafkajs')
const { bootstrap, run, test } = require('./harness')

const MARKUP = '<img src=x onerror=alert(1)><script>alert(2)</script>'
const START = Date.UTC(2026, 0, 1)

const SCHEMAS = {
  1: {
    schema: JSON.stringify({
      type: 'record',
      name: 'Order',
      fields: [{ name: 'id', type: 'long' }, { name: 'note', type: 'string' }],
    }),
  },
  2: { schemaType: 'PROTOBUF', schema: 'syntax = "proto3"; message Parcel { string city = 1; }' },
  3: { schemaType: 'JSON', schema: '{}' },
  4: { schema: JSON.stringify(MARKUP) },
}

function serveRegistry() {
  http.createServer(({ url }, response) => {
    const id = url.startsWith('/subjects/orders-value/') ? 1 : Number(/^\/schemas\/ids\/(\d+)/.exec(url)?.[1])
    response.writeHead(SCHEMAS[id] ? 200 : 404, { 'content-type': 'application/json' })
    response.end(JSON.stringify(SCHEMAS[id] ? { id, version: 1, ...SCHEMAS[id] } : { error_code: 40403, message: MARKUP }))
  }).listen(process.env.REGISTRY_PORT, '127.0.0.1')
}

const framed = (id, ...parts) => Buffer.concat([[0, 0, 0, 0, id], ...parts].map((it) => Buffer.from(it)))
const int32 = (number) => Buffer.from([0, 0, 0, number])

const ORDERS = [
  framed(1, [2 * 7, 2 * MARKUP.length], MARKUP),
  framed(2, [0, 0x0a, 4], 'Oslo'),
  framed(3, `{"id":9007199254740993,"${MARKUP}":"${'long '.repeat(200)}end"}`),
  framed(4, 'unusable schema'),
  framed(9, 'missing schema'),
]

async function fillCluster() {
  await Promise.all([['orders', 1], ['logs', 1], ['wide', 70]].map(([name, partitions]) =>
    run(['topic', 'create', name, '--partitions', String(partitions), '--config', 'retention.ms=-1'])))
  const producer = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING }).producer()
  await producer.connect()
  const messages = ORDERS.map((value, index) =>
    ({ key: int32(40 + index), value, timestamp: String(START + 60_000 * index), headers: { trace: `${MARKUP}${index}` } }))
  await Promise.all([
    producer.send({ topic: 'orders', messages }),
    run(['produce', 'logs'], `needle\n${`${'hay '.repeat(2500)}\n`.repeat(600)}`),
    run(['produce', 'wide', '-p', '69'], 'needle\n'),
    run(['group', 'reset-offsets', MARKUP, '--topic', 'orders', '--to-earliest', '--execute']),
  ])
}

const browse = (tab, name, params) => tab.visit('topic', { name, tab: 'records', ...params })
const clipboard = (tab) => tab.page.evaluate(() => navigator.clipboard.readText())

async function downloaded(tab, button) {
  const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.click(button, 'button')])
  return fs.readFileSync(await download.path())
}

async function decoding(tab) {
  await browse(tab, 'orders')
  await tab.shows(`{"id":7,"note":"${MARKUP}"}`, '{"city":"Oslo"}', '9007199254740993', 'not decoded', '00 00 00 28')
  await tab.click('Filters', 'button')
  await tab.page.getByLabel('Key format').selectOption('int32')
  await tab.hasColumn(3, ['int3244', 'int3243'], 5)
  await tab.check('decoded')
  await tab.click('0')
  await tab.shows('Avro · schema 1', '"id": 7,')
  await tab.check('avro')
  for (const [offset, schema] of [[3, 4], [4, 9]]) {
    await browse(tab, 'orders', { record: `0:${offset}` })
    await tab.shows(new RegExp(`The value is shown as it is stored: .*schema ${schema}`))
    await tab.check(`undecodable-${offset}`)
  }
  await browse(tab, '__consumer_offsets', { field: '$key.topic=orders' })
  await tab.shows(MARKUP, 'found 1.')
  await tab.check('internal')
}

async function filters(tab) {
  const { page } = tab
  await browse(tab, 'orders', { key_format: 'int32' })
  const finds = async (label, text, offsets) => {
    await page.getByLabel(label, { exact: true }).fill(text)
    await page.keyboard.press('Enter')
    await tab.hasColumn(2, offsets)
    await tab.check(`filter-${label.split(' ')[0].toLowerCase()}`)
    await page.getByLabel(label, { exact: true }).fill('')
  }
  const local = (minutes) => page.evaluate((time) =>
    new Date(time - new Date(time).getTimezoneOffset() * 60_000).toISOString().slice(0, 16), START + 60_000 * minutes)
  await finds('Key', '41', ['1'])
  await finds('Header', `trace=${MARKUP}3`, ['3'])
  await finds('JSON field', `id<8 && note~${MARKUP}`, ['0'])
  await tab.shows('2 records could not be decoded')
  await finds('Since', await local(3), ['4', '3'])
  await finds('Before', await local(2), ['1', '0'])
  await finds('Search', 'OSLO', ['1'])
  await page.reload()
  await tab.hasColumn(2, ['1'])

  tab.expectedFailures = /status of 400/
  await browse(tab, 'orders', { field: `a[${MARKUP}` })
  await tab.shows('Invalid request', 'expected a path')
  await tab.check('invalid-filter')
}

async function wholeTopic(tab) {
  await browse(tab, 'logs', { q: 'needle' })
  await tab.shows(/Searched [1-9].*% of the range/)
  await tab.click('Stop', 'button')
  await tab.shows('No match so far')
  await tab.check('stopped')
  await tab.click('Continue', 'button')
  await tab.shows('Searched 601 records', 'found 1. Reached the start of the log.')
  await tab.hasColumn(4, ['needle'])
  await browse(tab, 'wide', { q: 'needle' })
  await tab.hasColumn(1, ['69'])
  await browse(tab, 'wide', { q: 'nothing' })
  await tab.shows(/^No match$/)
}

async function exporting(tab) {
  await tab.page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await browse(tab, 'orders', { from: 'oldest', key_format: 'int32' })
  await tab.hasColumn(2, ['0'], 5)
  const lines = String(await downloaded(tab, 'Download')).trimEnd().split('\n')
  const headers = [{ key: 'trace', value: `${MARKUP}0` }]
  const place = { topic: 'orders', partition: 0, offset: 0, timestamp: START, key: 40, key_format: 'int32', headers }
  assert.deepEqual(JSON.parse(lines[0]), { ...place, value: { id: 7, note: MARKUP }, value_format: 'avro', value_schema_id: 1 })
  assert.ok(lines[2].includes(String(ORDERS[2].subarray(5))), lines[2])
  assert.equal(JSON.parse(lines[4]).value, String(ORDERS[4]))
  await tab.click('Copy', 'button')
  await tab.shows('Copied')
  assert.equal((await clipboard(tab)).trimEnd(), lines.join('\n'))

  await tab.click('1')
  assert.deepEqual(await downloaded(tab, 'Download value'), ORDERS[1])
  assert.equal(String(await downloaded(tab, 'Download record')), `${lines[1]}\n`)
  const copies = async (name) => {
    await tab.page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
    await tab.page.locator(`dialog [data-key="${name}"]`).getByText('Copied').waitFor()
    return clipboard(tab)
  }
  assert.equal(await copies('Copy value'), '{"city":"Oslo"}')
  const link = await copies('Copy link')
  await tab.visit('')
  await tab.page.goto(link)
  await tab.shows('Partition 0, offset 1', '"city": "Oslo"')
}

async function producing(tab) {
  tab.expectedFailures = /status of 400/
  await browse(tab, 'orders')
  await tab.click('Produce', 'button')
  const dialog = tab.page.locator('.action-dialog')
  const produce = async (subject, value) => {
    await dialog.getByLabel('Value subject').fill(subject)
    await dialog.getByLabel('Value', { exact: true }).fill(JSON.stringify(value))
    await dialog.getByRole('button', { name: 'Produce', exact: true }).click()
  }
  await dialog.getByLabel('Value format').selectOption('schema')
  await produce(MARKUP, {})
  await dialog.getByRole('alert').getByText('subject').waitFor()
  await produce('orders-value', { id: 8, note: '', [MARKUP]: 1 })
  await tab.shows('does not fit avro schema 1')
  await tab.check('produce-by-schema')
  await produce('orders-value', { note: MARKUP, id: 8 })
  await tab.click('Open the record')
  await tab.shows('Partition 0, offset 5', 'Avro · schema 1', '"id": 8,')
}

test(async (tab) => {
  serveRegistry()
  await fillCluster()
  for (const step of [decoding, filters, wholeTopic, exporting, producing]) await step(tab)
})
