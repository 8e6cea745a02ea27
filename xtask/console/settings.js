// Uses the pages for configuration, ACLs, users, quotas and reassignments on three nodes of
// `ottla dev --secure`, with markup in every text that a client chooses. It runs rights.js and
// security_actions.js too.

const assert = require('node:assert/strict')
const { kill, run, test } = require('./harness')
const { limitedUsers } = require('./rights')
const { securityActions } = require('./security_actions')

const markup = (name) => `<img src=//example.com/${name} onerror=alert(1)><script>alert(2)</script>`
const [USER, CLIENT, GROUP, VALUE] = ['user', 'client', 'group', 'value'].map(markup)
/** `KEY=VALUE` ends the key at its first `=`. */
const UNKNOWN_KEY = '<script>alert(3)</script>'
const THROTTLE = 'ottla.reassignment.throttle.bytes.per.second'

async function fillCluster() {
  // The balancer's moves would be listed too.
  await run(['config', 'set', 'cluster', 'ottla.balancer.enable=false'])
  const move = async () => {
    await run(['topic', 'create', 'moving', '--replica-assignment', '1:2', '--config', 'preallocate=true'])
    await run(['produce', 'moving'], `${'x'.repeat(100_000)}\n`.repeat(50))
    await run(['config', 'set', 'cluster', `${THROTTLE}=1024`, `${UNKNOWN_KEY}=hidden-secret`, 'log.preallocate=true'])
    await run(['topic', 'reassign', 'moving', '--replicas', '1,3'])
  }
  await Promise.all([
    move(),
    run(['config', 'set', 'broker', '3', 'log.retention.ms=172800000', `metric.reporters=${VALUE}`]),
    run(['user', 'set', USER, '--mechanism', 'SCRAM-SHA-256', '--iterations', '5000'], 'hidden-secret\n'),
    run(['acl', 'add', '--allow', `User:${USER}`, '--operation', 'read', '--group', GROUP, '--pattern', 'prefixed']),
    run(['acl', 'add', '--deny', 'User:*', '--host', '10.9.0.0/16', '--operation', 'all', '--topic', '*']),
    run(['acl', 'add', '--allow', 'bulk', '--operation', 'write', ...Array.from({ length: 60 }, (_, it) => `--topic=bulk-${it}`)]),
    run(['quota', 'set', '--user', USER, '--client-id', CLIENT, 'producer_byte_rate=10MiB', 'request_percentage=50']),
    run(['quota', 'set', '--default-client-id', 'consumer_byte_rate=2GB']),
    run(['quota', 'set', '--client-id', '<default>', 'consumer_byte_rate=5MB']),
    run(['quota', 'set', '--ip', '10.9.0.1', 'connection_creation_rate=20']),
  ])
}

async function checkWithoutSecrets(tab, name) {
  await tab.check(name)
  assert.doesNotMatch(await tab.page.content(), /hidden-secret/)
}

const row = (tab, text) => tab.page.getByRole('row').filter({ hasText: text })

async function configuration(tab) {
  await tab.page.getByRole('table', { name: 'Nodes' }).getByRole('link', { name: '3' }).click()
  await row(tab, '172800000 2 d').getByText('dynamic: broker').waitFor()
  await tab.shows(VALUE, UNKNOWN_KEY, 'Ottla has no such key', '1 KiB/s')
  await checkWithoutSecrets(tab, 'configuration')
  await tab.page.getByRole('searchbox').fill('node.id')
  await tab.hasColumn(1, ['3'])
  await tab.click('Broker 1')
  await tab.hasColumn(1, ['1'])
  await tab.visit('configuration', { broker: 'default', show: 'no-effect' })
  await tab.hasColumn(1, ['hidden', 'truedefault false'])
  await checkWithoutSecrets(tab, 'cluster-defaults')

  await tab.visit('topic', { name: 'moving', tab: 'configuration' })
  await row(tab, 'preallocate').getByText('No effect segment files are never preallocated').waitFor()
  await tab.check('topic-configuration')
}

async function security(tab) {
  await tab.click('Security')
  await tab.hasColumn(0, ['User:*', `User:${USER}`, 'User:bulk'], 50)
  await tab.shows(GROUP, 'prefixed', '10.9.0.0/16', 'User:CN=node', 'Only for super users')
  await tab.check('acls')
  await tab.click('Next', 'button')
  await tab.hasColumn(0, ['User:bulk'], 12)
  await tab.click('Deny')
  await tab.hasColumn(0, ['User:*'])

  await tab.click('Users')
  await tab.hasColumn(1, ['5,000 iterations', '–'])
  await checkWithoutSecrets(tab, 'users')
  await row(tab, USER).getByText('ACLs').click()
  await tab.hasColumn(0, ['User:*', `User:${USER}`])
  await tab.check('acls-of-user')
  await tab.page.goBack()
  await row(tab, USER).getByText('Quotas').click()
  await tab.hasColumn(0, ['Client id default', 'Client id <default>', `User ${USER}Client id ${CLIENT}`])
  await tab.click('Show all')
  await tab.hasColumn(2, ['2 GB/s', '5 MB/s', '–', '–'])
  await tab.shows('10 MiB/s', '50%', '10.9.0.1', '20/s')
  assert.equal(await tab.page.locator('tbody .badge').count(), 1)
  await tab.check('quotas')
}

async function reassignments(tab) {
  await tab.click('Reassignments')
  for (const [column, cell] of ['12', '13', '3', '2', '3'].entries()) await tab.hasColumn(3 + column, [cell])
  await row(tab, 'moving').getByText(/B of 5(\.\d+)? MB/).waitFor()
  await tab.page.getByRole('table', { name: 'Throttles' }).getByText('1 KiB/s').nth(1).waitFor()
  await tab.check('reassignments')
}

async function brokerDown(tab) {
  await kill(3)
  await tab.shows('Broker 3 is unreachable', 'unknown, of 5')
  await tab.check('reassignment-target-down')
  await tab.visit('configuration', { broker: 3 })
  await tab.shows('Broker 3 is unreachable', 'Only the dynamic values are shown', '172800000')
  await tab.check('configuration-broker-down')
  await run(['cluster', 'reassignments', '--cancel'])
  await tab.click('Reassignments')
  await tab.shows('No reassignment is in progress')
}

test(async (tab) => {
  await Promise.all([fillCluster(), tab.visit('')])
  for (const step of [configuration, security, securityActions, reassignments, limitedUsers, brokerDown]) await step(tab)
})
