// The transaction adapter of kafkajs. `adapter.py` describes the requests.

const readline = require('node:readline')
const { setTimeout: sleep } = require('node:timers/promises')
const { Kafka, logLevel } = require('kafkajs')

const FENCED = ['INVALID_PRODUCER_EPOCH', 'PRODUCER_FENCED']

const kafka = new Kafka({ brokers: process.argv.at(-1).split(','), logLevel: logLevel.NOTHING })

class Client {
  received = []

  async open({ transactional_id: transactionalId, group, topic, isolation }) {
    if (transactionalId) {
      this.producer = kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 })
      await this.producer.connect()
      // kafkajs sends InitProducerId when the first transaction begins. An empty one sends no more.
      await this.begin()
      await this.abort()
    }
    if (group) {
      this.group = group
      const readUncommitted = isolation === 'read_uncommitted'
      this.consumer = kafka.consumer({ groupId: group, readUncommitted, maxWaitTimeInMs: 500 })
      await this.consumer.connect()
      await this.consumer.subscribe({ topics: [topic], fromBeginning: true })
      await this.consumer.run({
        autoCommit: false,
        eachMessage: async ({ partition, message }) => {
          this.received.push([partition, Number(message.offset), message.value.toString()])
        },
      })
    }
  }

  async begin() {
    this.transaction = await this.producer.transaction()
  }

  async send({ topic, records }) {
    const messages = records.map(([partition, value]) => ({ partition, value }))
    await this.transaction.send({ topic, messages })
  }

  async send_offsets({ topic, offsets }) {
    const partitions = offsets.map(([partition, offset]) => ({ partition, offset: String(offset) }))
    const topics = [{ topic, partitions }]
    await this.transaction.sendOffsets({ consumerGroupId: this.group, topics })
  }

  async commit() {
    await this.transaction.commit()
  }

  async abort() {
    await this.transaction.abort()
  }

  async poll() {
    await sleep(50)
    return this.received.splice(0)
  }

  async close() {
    await this.producer?.disconnect()
    await this.consumer?.disconnect()
  }
}

const clients = new Map()

async function respond({ op, client, ...request }) {
  if (op === 'open') clients.set(client, new Client())
  try {
    return { ok: (await clients.get(client)[op](request)) ?? null }
  } catch (error) {
    return FENCED.includes(error.type) ? { fenced: error.stack } : { error: error.stack }
  }
}

async function serve() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    process.stdout.write(`${JSON.stringify(await respond(JSON.parse(line)))}\n`)
  }
  // After a failed check, open connections would keep the process alive.
  process.exit(0)
}

serve()
