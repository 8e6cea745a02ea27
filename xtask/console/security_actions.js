// Creates, changes and deletes a user, its ACLs and its quotas. In between, that user logs in, may see
// all of them, and may change none. settings.js runs this on its cluster.

const assert = require('node:assert/strict')
const { Dialog } = require('./dialog')
const { isRefused } = require('./rights')

const MARKUP = '<img src=//example.com/managed onerror=alert(1)><script>alert(2)</script>'
const USER = 'managed'
const PRINCIPAL = `User:${USER}`
const [FIRST_PASSWORD, PASSWORD] = ['first-hidden-secret', 'second-hidden-secret']

const row = (tab, text) => tab.page.getByRole('row').filter({ hasText: text })

/** The status of a request with this password. It is sent by the test, so the browser saves no login. */
async function loginStatus(tab, password) {
  const context = await tab.page.context().browser().newContext({ ignoreHTTPSErrors: true })
  const headers = { Authorization: `Basic ${Buffer.from(`${USER}:${password}`).toString('base64')}` }
  const response = await context.request.get(`${tab.url}api/node`, { headers })
  await context.close()
  return response.status()
}

async function createUser(tab) {
  await tab.visit('users', { q: USER })
  let dialog = await Dialog.open(tab, 'Create user')
  await dialog.fill({ 'Name': USER, 'Password': FIRST_PASSWORD, 'Repeat the password': PASSWORD, 'Iterations': '4100' })
  assert.equal(await dialog.root.locator('form').evaluate((form) => form.checkValidity()), false)
  await dialog.fill({ 'Repeat the password': FIRST_PASSWORD })
  await tab.check('create-user')
  await dialog.finish('Create', 'Stored 2 credentials')
  for (const column of [1, 2]) await tab.hasColumn(column, ['4,100 iterations'])
  assert.equal(await loginStatus(tab, FIRST_PASSWORD), 200)

  dialog = await Dialog.open(tab, 'Create user')
  await dialog.fill({ 'Name': USER, 'Password': PASSWORD, 'Repeat the password': PASSWORD })
  await dialog.press('Create', 'exists already')
  await dialog.press('Cancel')
}

async function changePassword(tab) {
  const dialog = await Dialog.open(tab, 'Change password', row(tab, USER))
  await dialog.fill({ 'Password': PASSWORD, 'Repeat the password': PASSWORD })
  await dialog.confirm('user', USER)
  await tab.check('change-password')
  await dialog.finish('Change the password', 'Stored 2 credentials')
  assert.deepEqual([await loginStatus(tab, FIRST_PASSWORD), await loginStatus(tab, PASSWORD)], [401, 200])
  assert.doesNotMatch(await tab.page.content(), /hidden-secret/)
}

async function addAcls(tab) {
  // The list's principal is the form's first.
  await tab.visit('acls', { principal: PRINCIPAL, q: USER, sort: 'type' })
  let dialog = await Dialog.open(tab, 'Add ACLs')
  await dialog.field('Resource').selectOption('Cluster')
  await dialog.press('Preview', 'Select at least one operation')
  for (const operation of ['Describe', 'DescribeConfigs']) await dialog.field(operation).check()
  await dialog.press('Preview', `Allow ${PRINCIPAL} Describe, DescribeConfigs on the cluster, from any host.`)
  await dialog.confirm('principal', PRINCIPAL)
  await dialog.finish('Add 2 ACLs', 'Added 2 ACLs')

  dialog = await Dialog.open(tab, 'Add ACLs')
  await dialog.field('Permission').selectOption('Deny')
  await dialog.field('Resource').selectOption('Group')
  await dialog.field('Pattern').selectOption('Prefixed')
  await dialog.fill({ Name: MARKUP, Host: MARKUP })
  await dialog.field('Read').check()
  await tab.check('add-acls')
  await dialog.press('Preview', `every Group that starts with ${MARKUP}`)
  await dialog.confirm('principal', PRINCIPAL)
  await dialog.press('Add 1 ACL', 'is neither *')
  await tab.check('add-acls-preview')

  await dialog.press('Back')
  await dialog.fill({ Host: '10.8.0.0/16' })
  await dialog.press('Preview', 'A Deny overrides every Allow')
  await dialog.confirm('principal', PRINCIPAL)
  await dialog.finish('Add 1 ACL', 'Added 1 ACL')
  await tab.hasColumn(6, ['* any', '* any', '10.8.0.0/16'])
}

async function setQuotas(tab) {
  await tab.visit('quotas', { user: USER, q: USER })
  let dialog = await Dialog.open(tab, 'Set quotas')
  await dialog.field('Applies to').selectOption("A user's client id")
  await dialog.field('Client id scope').selectOption('The default')
  await dialog.fill({ 'Produce': MARKUP, 'Request time': '50' })
  await dialog.press('Apply', 'expected bytes per second')
  await tab.check('set-quotas')
  await dialog.fill({ Produce: '10MiB' })
  await dialog.finish('Apply', 'Set producer_byte_rate. Set request_percentage.')
  await tab.hasColumn(0, [`User ${USER}Client id default`])
  await tab.hasColumn(1, ['10 MiB/s'])

  dialog = await Dialog.open(tab, 'Edit', row(tab, USER))
  await dialog.fill({ 'Fetch': '2MB', 'Request time': '' })
  await tab.check('edit-quotas')
  await dialog.finish('Apply', 'Set consumer_byte_rate. Deleted request_percentage.')
  for (const [index, cell] of ['10 MiB/s', '2 MB/s', '–'].entries()) await tab.hasColumn(1 + index, [cell])
}

/** The later steps find the user, the ACLs and the quotas unchanged. */
async function refuseChanges(admin) {
  const tab = await admin.logIn(USER, PASSWORD)
  const lacks = (right) => `${PRINCIPAL} lacks ${right} on the cluster`
  tab.expectedFailures = /status of 403/

  await tab.visit('users', { q: USER })
  const password = { 'Password': FIRST_PASSWORD, 'Repeat the password': FIRST_PASSWORD }
  await isRefused(tab, ['Create user', 'Create'], { Name: 'another', ...password }, lacks('Alter'))
  await isRefused(tab, ['Delete', 'Delete the user'], { "Type the user's name to confirm": USER }, lacks('Alter'))

  await tab.visit('acls', { q: USER })
  await tab.hasColumn(0, [PRINCIPAL], 3)
  await isRefused(tab, ['Delete', 'Delete the ACL'], { "Type the principal's name to confirm": PRINCIPAL }, lacks('Alter'))

  await tab.visit('quotas', { q: USER })
  await isRefused(tab, ['Edit', 'Apply'], { Produce: '1GiB' }, lacks('AlterConfigs'))
  await tab.check('refused-security-actions')
  await tab.page.close()
}

async function deleteAll(tab) {
  await tab.hasColumn(1, ['10 MiB/s'])
  let dialog = await Dialog.open(tab, 'Delete', row(tab, USER))
  await tab.check('delete-quotas')
  await dialog.finish('Delete the quotas', 'Deleted producer_byte_rate')
  await tab.shows('Nothing matches')

  await tab.visit('acls', { q: USER })
  for (const left of [3, 2, 1]) {
    await tab.hasColumn(0, [PRINCIPAL], left)
    dialog = await Dialog.open(tab, 'Delete', row(tab, PRINCIPAL))
    await dialog.confirm('principal', PRINCIPAL)
    if (left === 3) await tab.check('delete-acl')
    await dialog.finish('Delete the ACL', 'Deleted 1 ACL')
  }
  await tab.shows('Nothing matches')

  await tab.visit('users', { q: USER })
  await tab.hasColumn(0, [USER])
  dialog = await Dialog.open(tab, 'Delete', row(tab, USER))
  await dialog.confirm('user', USER)
  await tab.check('delete-user')
  await dialog.finish('Delete the user', 'Deleted 2 credentials')
  await tab.shows('Nothing matches')
  assert.equal(await loginStatus(tab, PASSWORD), 401)
}

async function securityActions(tab) {
  tab.expectedFailures = /status of 40[09]/
  for (const step of [createUser, changePassword, addAcls, setQuotas, refuseChanges, deleteAll]) await step(tab)
  tab.expectedFailures = null
}

module.exports = { securityActions }
