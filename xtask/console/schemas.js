// Visits the pages of the cluster's registry, with markup in a subject and a schema, and produces by a schema.

const assert = require('node:assert/strict')
const { run, test } = require('./harness')

const MARKUP = '<img src=x onerror=alert(1)><script>alert(2)</script>'
const ID = { name: 'id', type: 'long' }
const NOTE = { name: 'note', type: ['null', 'Money'], doc: MARKUP, default: null }

function register(subject, name, fields, ...flags) {
  return run(['schema', 'register', subject, '-', ...flags], JSON.stringify({ type: 'record', name, fields }))
}

async function browse(tab) {
  const { page } = tab
  await tab.visit('')
  await tab.click('Schemas')
  await tab.shows('A subject appears')
  await register(MARKUP, 'Unused', [])
  await register('money', 'Money', [{ name: 'cents', type: 'int' }])
  await register('orders-value', 'Order', [ID])
  await register('orders-value', 'Order', [ID, NOTE], '--reference', 'Money=money')
  await tab.hasColumn(0, [MARKUP, 'money', 'orders-value'])
  await tab.check('subjects')

  await tab.click('orders-value')
  await page.getByLabel('Changes since').selectOption('1')
  await page.locator('ins', { hasText: MARKUP }).waitFor()
  assert.equal(await page.locator('ins', { hasText: '"id"' }).count(), 0)
  await tab.check('difference')
  await tab.click('money')
  await tab.shows('"cents"')
}

async function produce(tab) {
  const { page } = tab
  await run(['topic', 'create', 'orders', '--config', 'confluent.value.schema.validation=true'])
  await tab.visit('topic', { name: 'orders', tab: 'records' })
  await tab.click('Produce', 'button')
  await page.getByLabel('Value subject').waitFor()
  assert.deepEqual(JSON.parse(await page.getByLabel('Value', { exact: true }).inputValue()), { id: 0, note: { cents: 0 } })
  await tab.check('sample')
  await page.locator('.action-dialog').getByRole('button', { name: 'Produce', exact: true }).click()
  await tab.click('Open the record')
  await tab.shows('schema 4', /\d\d:\d\d\.\d{3}[+-]\d\d:\d\d/)
  await tab.check('decoded')
}

async function internalTopic(tab) {
  await tab.visit('topics')
  await tab.hasColumn(0, ['orders'])
  await tab.click('All')
  await tab.shows('_schemas internal')
  await tab.click('_schemas')
  await tab.shows('Topic id')
  assert.equal(await tab.page.locator('button.action').count(), 0)
}

test(async (tab) => {
  for (const step of [browse, produce, internalTopic]) await step(tab)
})
