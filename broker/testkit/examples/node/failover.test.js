// Records that were acknowledged survive the loss of their partition's leader.

const assert = require('node:assert/strict')
const { spawn } = require('node:child_process')
const { createInterface } = require('node:readline')
const test = require('node:test')
const { Kafka, logLevel } = require('kafkajs')

// Starts three nodes, which are removed when the test ends.
async function startCluster(t) {
  const flags = ['dev', '--ephemeral', '-n', '3', '-o', 'json']
  const child = spawn('ottla', flags, { stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => child.kill())
  for await (const line of createInterface(child.stdout)) return JSON.parse(line)
  throw new Error('the cluster did not start')
}

async function call(ottla, method, route) {
  const body = await (await fetch(ottla.control + route, { method })).json()
  if (body.error) throw new Error(body.error)
  return body
}

test('records survive a killed leader', async (t) => {
  const ottla = await startCluster(t)
  const brokers = ottla.bootstrap.split(',')
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer()
  const produce = async (value) => (await producer.send({ topic: 'orders', messages: [{ value }] }))[0]
  await producer.connect()
  try {
    await produce('before')
    const { node } = await call(ottla, 'GET', '/leader?topic=orders&partition=0')
    await call(ottla, 'POST', `/nodes/${node}/kill`)
    // The new leader has the first record at offset 0.
    assert.equal((await produce('after')).baseOffset, '1')
  } finally {
    await producer.disconnect()
  }
})
