// A user without rights, and one who may only read a single topic: neither receives a forbidden name,
// and each of their actions fails and changes nothing. settings.js runs this on its cluster.

const assert = require('node:assert/strict')
const { run } = require('./harness')

const PASSWORD = 'not-much-to-guard'
const [TOPIC, GROUP] = ['open-topic', 'open-group']
/** Every other name in the cluster, those of settings.js included. */
const FORBIDDEN = /forbidden-|\bmoving|bulk|example\.com|__consumer|CN=node/

async function fillCluster() {
  const fill = async (topic, group) => {
    await run(['topic', 'create', topic, '--partitions', '1'])
    await run(['produce', topic], `a record of ${topic}\n`)
    await run(['group', 'reset-offsets', group, '--topic', topic, '--to-earliest', '--execute'])
  }
  await Promise.all([
    fill(TOPIC, GROUP),
    fill('forbidden-topic', 'forbidden-group'),
    ...['nobody', 'reader'].map((user) => run(['user', 'set', user, '--mechanism', 'SCRAM-SHA-256'], `${PASSWORD}\n`)),
    run(['acl', 'add', '--allow', 'reader', '--operation', 'read,describe-configs', '--topic', TOPIC]),
    run(['acl', 'add', '--allow', 'reader', '--operation', 'describe', '--group', GROUP]),
  ])
  await run(['group', 'reset-offsets', GROUP, '--topic', 'forbidden-topic', '--to-earliest', '--execute'])
}

/** Opens the console as a user. A forbidden name in any response is a fault, and so is a denial. */
async function logIn(admin, user) {
  const tab = await admin.logIn(user, PASSWORD)
  tab.page.on('response', async (response) => {
    if (!response.url().includes('/api/') || FORBIDDEN.test(response.url())) return
    // A cancelled request has no body.
    const body = await response.text().catch(() => '')
    if (FORBIDDEN.test(body)) tab.faults.push(`a forbidden name from ${response.url()}: ${body}`)
  })
  await tab.visit('')
  await tab.shows(`User:${user} lacks Describe on the cluster`)
  const sections = tab.page.getByRole('navigation', { name: 'Sections' }).getByRole('link')
  assert.deepEqual(await sections.allTextContents(), ['Overview', 'Topics', 'Schemas', 'Groups', 'Transactions'])
  await tab.click('Transactions')
  await tab.shows('No transactions to show')
  return tab
}

/** Submits the dialog of an action, after filling in these fields. */
async function isRefused(tab, [button, submit], fields, message) {
  await tab.click(button, 'button')
  const dialog = tab.page.locator('.action-dialog')
  for (const [label, text] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(text)
  await dialog.getByRole('button', { name: submit, exact: true }).click()
  await dialog.getByRole('alert').getByText(message).waitFor()
  await dialog.getByRole('button', { name: 'Cancel' }).click()
}

async function withoutRights(admin) {
  const tab = await logIn(admin, 'nobody')
  await tab.click('Groups')
  await tab.shows('No groups to show')
  await tab.click('Topics')
  await tab.shows('No topics to show', 'only the topics that you may describe')
  await tab.check('no-rights')

  tab.expectedFailures = /status of 403/
  await isRefused(tab, ['Create topic', 'Create'], { Name: 'new' }, 'User:nobody lacks Create on Topic new')
  for (const [route, params, right] of [
    ['configuration', {}, 'DescribeConfigs on the cluster'],
    ['acls', {}, 'Describe on the cluster'],
    ['quotas', {}, 'DescribeConfigs on the cluster'],
    ['users', {}, 'Describe on the cluster'],
    ['topic', { name: TOPIC }, `Describe on Topic ${TOPIC}`],
    ['reassignments', {}, 'Describe on the cluster'],
    ['topic', { name: TOPIC, tab: 'records' }, `Read on Topic ${TOPIC}`],
    ['events', {}, 'Describe on the cluster'],
    ['group', { id: GROUP }, `Describe on Group ${GROUP}`],
    ['rehearsal', {}, 'Describe on the cluster'],
  ]) {
    await tab.visit(route, params)
    await tab.shows(`User:nobody lacks ${right}.`)
  }
  await tab.check('not-allowed')
  await tab.page.close()
}

async function browseOneTopic(tab) {
  await tab.click('Groups')
  await tab.hasColumn(0, [GROUP])
  await tab.click(GROUP)
  await tab.hasColumn(0, [TOPIC])
  // The lag of 1 in the forbidden topic is left out.
  await tab.page.locator('.history .legend b').getByText('1', { exact: true }).waitFor()
  await tab.check('reader-group')
  await tab.click('Topics')
  await tab.hasColumn(0, [TOPIC])
  await tab.click(TOPIC)
  await tab.shows('Throughput')
  await tab.check('reader-topic')
  await tab.click('Configuration')
  await tab.shows('retention.ms')
  await tab.click('Records')
  await tab.shows(`a record of ${TOPIC}`)
  await tab.check('reader-records')
}

async function actOnOneTopic(tab) {
  tab.expectedFailures = /status of 403/
  const lacks = (right) => `User:reader lacks ${right} on Topic ${TOPIC}`
  const confirm = { "Type the topic's name to confirm": TOPIC }
  await tab.visit('topic', { name: TOPIC, tab: 'records', record: '0:0' })
  await isRefused(tab, ['Resend', 'Resend'], {}, lacks('Write'))
  await tab.visit('topic', { name: TOPIC })
  await isRefused(tab, ['Produce', 'Produce'], { Value: 'more' }, lacks('Write'))
  await isRefused(tab, ['Add partitions', 'Add partitions'], {}, lacks('Alter'))
  await isRefused(tab, ['Empty', 'Empty the topic'], confirm, lacks('Delete'))
  await isRefused(tab, ['Delete', 'Delete the topic'], confirm, lacks('Delete'))
  await tab.click('Configuration')
  await isRefused(tab, ['Change keys', 'Apply'], { Key: 'segment.ms', Value: '1h' }, lacks('AlterConfigs'))

  await tab.visit('group', { id: GROUP })
  await tab.click('Reset offsets', 'button')
  await tab.page.getByLabel('Reset to').selectOption('latest')
  await tab.click('Preview', 'button')
  await tab.page.getByLabel("Type the group's name to confirm").fill(GROUP)
  await tab.click('Reset 1 offset', 'button')
  await tab.shows(`User:reader lacks Read on Group ${GROUP}`)
  await tab.check('refused-reset-offsets')
  await tab.click('Cancel', 'button')

  const groupName = { "Type the group's name to confirm": GROUP }
  await isRefused(tab, ['Delete', 'Delete the group'], groupName, `User:reader lacks Delete on Group ${GROUP}`)
}

/** The topics, configuration and offsets that the actions would change. */
function state(admin) {
  const routes = ['topics?q=new', `topic?name=${TOPIC}`, `configs?name=${TOPIC}&show=changed`, `group?id=${GROUP}`]
  const read = (routes) => Promise.all(routes.map(async (it) => (await (await fetch(`api/${it}`)).json()).rows.map(
    ({ name, value, topic, partition, start, end, committed }) => [name, value, topic, partition, start, end, committed])))
  return admin.page.evaluate(read, routes)
}

async function limitedUsers(admin) {
  await fillCluster()
  await admin.visit('group', { id: GROUP })
  await admin.hasColumn(0, ['forbidden-topic', TOPIC])
  await admin.visit('reassignments')
  const before = await state(admin)
  await withoutRights(admin)
  const reader = await logIn(admin, 'reader')
  await browseOneTopic(reader)
  await actOnOneTopic(reader)
  await reader.page.close()
  assert.deepEqual(await state(admin), before)
}

module.exports = { isRefused, limitedUsers }
