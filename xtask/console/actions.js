// Uses the console's actions on records, topics and groups, with markup in every field.

const assert = require('node:assert/strict')
const { Dialog } = require('./dialog')
const { run, test } = require('./harness')

const markup = (name) => `<img src=//example.com/${name} onerror=alert(1)><script>alert(2)</script>`
const [GROUP, KEY, VALUE, HEADER] = ['group', 'key', 'value', 'header'].map(markup)
const TOPIC = 'acted-on'
const COPIES = 'acted-on-copies'

async function create(tab) {
  await tab.visit('topics')
  const dialog = await Dialog.open(tab, 'Create topic')
  await dialog.press('Add a key')
  await dialog.fill({ Name: markup('topic'), Partitions: '2', Key: 'retention.ms', Value: '2d' })
  await dialog.press('Create', `'${markup('topic')}' contains`)
  await tab.check('create-topic')
  await dialog.fill({ Name: TOPIC })
  await dialog.press('Create', 'Created the topic')
  await tab.click(`Open ${TOPIC}`)
  // The counts appear once the leaders serve the partitions.
  await tab.hasColumn(6, ['0', '0'])
  await tab.shows('2 d')
}

async function produce(tab) {
  const { page } = tab
  await tab.visit('topic', { name: TOPIC, tab: 'records' })
  const dialog = await Dialog.open(tab, 'Produce')
  // The value has the focus, and keeps the key that would otherwise select the page's search field.
  await page.keyboard.type('a/b')
  await page.waitForResponse(/api\/node/)
  assert.equal(await dialog.field('Value').inputValue(), 'a/b')
  await dialog.press('Add a header')
  await dialog.fill({ 'Key': KEY, 'Value': VALUE, 'Header name': HEADER, 'Header value': HEADER, 'Partition': '0' })
  await dialog.field('Value format').selectOption('Int32')
  await dialog.press('Produce', 'The value cannot be encoded')
  await tab.check('produce')
  await dialog.field('Value format').selectOption('Text')
  // The second submission comes while the first is pending.
  await dialog.root.locator('form').evaluate((form) => [form.requestSubmit(), form.requestSubmit()])
  await tab.shows('Produced to partition 0 at offset 0')
  await dialog.press('Produce another')
  await dialog.press('Produce', 'at offset 1')
  await tab.hasColumn(2, [], 2)
  await tab.click('Open the record')
  await page.locator('#record').getByText(HEADER).first().waitFor()
}

async function resend(tab) {
  const dialog = await Dialog.open(tab, 'Resend')
  await dialog.fill({ Topic: markup('target') })
  await dialog.press('Resend', 'Topic name is invalid')
  await tab.check('resend')
  await dialog.fill({ Topic: COPIES })
  await dialog.press('Resend', 'Produced to partition 0 at offset 0')
  await tab.click('Open the record')
  await tab.page.getByRole('heading', { name: 'Partition 0, offset 0' }).waitFor()
  for (const text of [KEY, VALUE, HEADER]) await tab.page.locator('#record').getByText(text).first().waitFor()
}

async function resetOffsets(tab) {
  await run(['group', 'reset-offsets', GROUP, '--topic', TOPIC, '--to-latest', '--execute'])
  await tab.visit('group', { id: GROUP })
  const dialog = await Dialog.open(tab, 'Reset offsets')
  await dialog.field('Reset to').selectOption('Shift by')
  await dialog.fill({ Topic: markup('topic'), Partitions: '0-1', Records: '-1' })
  await dialog.press('Preview', `${markup('topic')} does not exist`)
  await tab.check('reset-offsets')
  await dialog.fill({ Topic: TOPIC })
  await dialog.press('Preview', '2 → 1')
  await dialog.confirm('group', GROUP)
  await tab.check('reset-preview')
  await dialog.press('Reset 2 offsets', 'Reset 2 partitions')
  await dialog.press('Close')
  await tab.hasColumn(3, ['1', '0'])
}

async function deleteGroup(tab) {
  await tab.visit('group', { id: GROUP })
  const dialog = await Dialog.open(tab, 'Delete')
  await dialog.confirm('group', GROUP)
  await tab.check('delete-group')
  await dialog.finish('Delete the group', 'Deleted the group')
  await tab.shows('No groups to show')
}

async function configure(tab) {
  await tab.visit('topic', { name: TOPIC, tab: 'configuration' })
  const dialog = await Dialog.open(tab, 'Edit retention.ms')
  await dialog.field('Change').selectOption('Use default')
  await dialog.press('Add a key')
  await dialog.fill({ Key: markup('key'), Value: markup('value') })
  await dialog.confirm('topic', TOPIC)
  await dialog.press('Apply', `${markup('key')} is not a key`)
  await tab.check('configure')
  await dialog.fill({ Key: 'segment.bytes', Value: '256MiB' })
  await dialog.press('Apply', 'Changed retention.ms, segment.bytes')
  await tab.page.keyboard.press('Escape')
  await tab.shows('268435456')
  await tab.page.getByText('172800000').waitFor({ state: 'detached' })
}

async function extendEmptyAndDelete(tab) {
  await tab.visit('topic', { name: TOPIC })
  let dialog = await Dialog.open(tab, 'Add partitions')
  await tab.check('add-partitions')
  await dialog.press('Add partitions', 'The topic has 3 partitions')
  await dialog.press('Close')
  await tab.hasColumn(6, ['2', '0', '0'])

  dialog = await Dialog.open(tab, 'Empty')
  await dialog.confirm('topic', TOPIC)
  await tab.check('empty-topic')
  await dialog.press('Empty the topic', 'Emptied 3 partitions')
  await dialog.press('Close')
  await tab.hasColumn(6, ['0', '0', '0'])

  dialog = await Dialog.open(tab, 'Delete')
  await dialog.confirm('topic', TOPIC)
  await dialog.press('Delete the topic', 'Deleted the topic')
  await tab.check('delete-topic')
  await dialog.press('Close')
  await tab.page.getByRole('link', { name: COPIES }).waitFor()
  assert.equal(await tab.page.getByRole('link', { name: TOPIC, exact: true }).count(), 0)
}

test(async (tab) => {
  tab.expectedFailures = /status of 40[04]/
  await Promise.all([create(tab), run(['topic', 'create', COPIES, '--partitions', '1'])])
  for (const step of [produce, resend, resetOffsets, deleteGroup, configure, extendEmptyAndDelete]) await step(tab)
})
