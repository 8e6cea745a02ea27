// Visits the pages of the cluster's registry, with markup in a subject and a schema. It also produces by a
// schema, and registers schemas.

const assert = require('node:assert/strict')
const { Dialog } = require('./dialog')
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
  assert.equal(await tab.page.locator('button.action:visible').count(), 0)
}

async function newSubject(tab) {
  await tab.visit('schemas')
  const dialog = await Dialog.open(tab, 'Register schema')
  await dialog.field('Type').selectOption('Protobuf')
  await dialog.fill({ Subject: `new ${MARKUP}`, Schema: MARKUP })
  await dialog.press('Preview', 'The registry refuses this schema')
  assert.equal(await dialog.offers('Register'), false)
  await tab.check('invalid-schema')

  await dialog.press('Back')
  await dialog.fill({ Schema: 'syntax = "proto3";\nmessage Click { int64 at = 1; }' })
  await dialog.press('Preview', 'the subject is new')
  await dialog.press('Register', 'Registered version 1')
  await tab.click('Open the version')
  await tab.shows('Protobuf', 'int64 at = 1;')
}

async function newVersion(tab) {
  const order = (...fields) => JSON.stringify({ type: 'record', name: 'Order', fields: [ID, NOTE, ...fields] })
  const [required, optional] = [{ name: 'count', type: 'int' }, { name: 'count', type: 'int', doc: MARKUP, default: 0 }]

  // The form starts with the shown version and its reference.
  await tab.visit('subject', { name: 'orders-value' })
  await tab.shows('"note"')
  const dialog = await Dialog.open(tab, 'New version')
  await tab.check('register-schema')
  await dialog.press('Preview', 'already has this schema, as version 2')
  assert.equal(await dialog.offers('Register'), false)

  await dialog.press('Back')
  await dialog.fill({ Schema: order(required) })
  await dialog.press('Preview', 'The registry refuses this schema')
  await dialog.root.getByRole('alert').getByText(/BACKWARD.*count/).waitFor()
  await dialog.root.locator('ins', { hasText: '"count"' }).waitFor()
  assert.equal(await dialog.offers('Register'), false)
  await tab.check('incompatible-schema')

  await dialog.press('Back')
  await dialog.fill({ Schema: order(optional) })
  await dialog.press('Preview', "compatible at the subject's level, BACKWARD")
  await dialog.root.locator('ins', { hasText: MARKUP }).waitFor()
  assert.equal(await dialog.root.locator('ins, del').filter({ hasText: '"id"' }).count(), 0)
  await tab.check('compatible-schema')

  // Another version arrives between the preview and its confirmation.
  tab.expectedFailures = /status of 409/
  await register('orders-value', 'Order', [ID, NOTE, { name: 'gift', type: 'boolean', default: false }], '--reference', 'Money=money')
  await dialog.press('Register', 'another latest version than in the preview')
  await dialog.press('Back')
  await dialog.press('Preview', 'Changes since version 3')
  await dialog.root.locator('del', { hasText: '"gift"' }).waitFor()
  await dialog.press('Register', 'Registered version 4')
  await tab.click('Open the version')
  await tab.page.locator('main ins', { hasText: '"count"' }).waitFor()
  await tab.check('registered-schema')
}

test(async (tab) => {
  for (const step of [browse, produce, internalTopic, newSubject, newVersion]) await step(tab)
})
