// Uses the console with 10,000 partitions, first in one topic and then in 5,000.

const assert = require('node:assert/strict')
const { run, test } = require('./harness')

/** No response may grow with the number of partitions. */
const RESPONSE_BYTES_MAX = 64 << 10

async function oneTopic(tab) {
  await run(['topic', 'create', 'wide', '--partitions', '10000', '--timeout', '300'])
  await run(['produce', 'wide', '-p', '9876', '--timeout', '300'], 'needle\n')
  await run(['group', 'reset-offsets', 'readers', '--topic', 'wide', '--to-earliest', '--execute', '--timeout', '300'])
  await tab.visit('topic', { name: 'wide', page: 200 })
  await tab.shows('9,951–10,000 of 10,000')
  await tab.click('Records', 'link')
  await tab.shows('the first 64 of 10,000 partitions')
  await tab.visit('topic', { name: 'wide', tab: 'records', q: 'needle' })
  await tab.shows('found 1. Reached the start of the log.')
  await tab.visit('topic', { name: 'wide', sort: 'records', order: 'desc' })
  await tab.hasColumn(0, ['9876', '0'], 50)
  await tab.check('partitions')
  await tab.click('9876')
  await tab.hasColumn(4, ['needle'])
  await tab.visit('group', { id: 'readers', sort: 'lag', order: 'desc' })
  await tab.hasColumn(1, ['9876', '0'], 50)
  await tab.check('group')
  await tab.visit('groups')
  await tab.hasColumn(6, ['1'])
  await run(['topic', 'delete', 'wide', '--timeout', '300'])
}

async function manyTopics(tab) {
  const names = Array.from({ length: 5000 }, (_, it) => `topic-${String(it).padStart(4, '0')}`)
  await run(['topic', 'create', ...names, '--partitions', '2', '--timeout', '300'])
  await run(['produce', 'topic-4321', '--timeout', '300'], 'needle\n')
  await tab.visit('topics', { sort: 'size', order: 'desc' })
  await tab.hasColumn(0, ['topic-4321', 'topic-0000'], 50)
  await tab.click('Next', 'button')
  await tab.shows('51–100 of 5,000')
  await tab.check('topics')
  await tab.page.getByRole('searchbox').fill('-499')
  await tab.hasColumn(0, ['topic-4990'], 10)
  await tab.click('Overview')
  await tab.shows('10,001', 'in 5,001 topics')
  await tab.check('overview')
}

test(async (tab) => {
  let largest = 0
  tab.page.on('response', (it) => largest = Math.max(largest, Number(it.headers()['content-length'] ?? 0)))
  // A node that is opening thousands of logs may be slow, and the page then retries.
  tab.expectedFailures = /status of 503/
  await oneTopic(tab)
  await manyTopics(tab)
  assert.ok(largest > 0 && largest < RESPONSE_BYTES_MAX, `a response has ${largest} bytes`)
})
