// The security check of kafkajs. `real_clients.py` describes the variables and the output.

const { readFileSync } = require('node:fs')
const { Kafka, Partitioners, logLevel } = require('kafkajs')

const { env } = process

function security() {
  const ssl = { ca: [readFileSync(env.CA)] }
  if (!env.MECHANISM) {
    return { ssl: { ...ssl, cert: readFileSync(env.CERTIFICATE), key: readFileSync(env.KEY) } }
  }
  const mechanism = env.MECHANISM.toLowerCase()
  if (mechanism === 'oauthbearer') {
    return { ssl, sasl: { mechanism, oauthBearerProvider: async () => ({ value: env.SECRET }) } }
  }
  return { ssl, sasl: { mechanism, username: env.USERNAME, password: env.SECRET } }
}

async function consume(kafka, count) {
  const consumer = kafka.consumer({ groupId: env.GROUP, maxWaitTimeInMs: 200 })
  await consumer.connect()
  await consumer.subscribe({ topics: [env.TOPIC], fromBeginning: true })
  let left = count
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error))
    // A batch's offsets are committed before its end is reported.
    consumer.on(consumer.events.END_BATCH_PROCESS, () => left <= 0 && resolve())
    const eachMessage = async ({ message }) => {
      console.log(`consumed ${message.value}`)
      left -= 1
    }
    consumer.run({ eachMessage }).catch(reject)
  })
  await consumer.disconnect()
}

async function main() {
  const brokers = env.BOOTSTRAP.split(',')
  // The default of one second is too short for a TLS handshake on a loaded machine.
  const options = { brokers, connectionTimeout: 30_000, logLevel: logLevel.NOTHING }
  const kafka = new Kafka({ ...options, ...security() })
  const messages = env.VALUES.split(' ').map((value) => ({ key: value, value }))
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  await producer.send({ topic: env.TOPIC, messages })
  await consume(kafka, messages.length)
  try {
    await producer.send({ topic: env.FORBIDDEN, messages })
  } catch (error) {
    if ((error.cause ?? error).type !== 'TOPIC_AUTHORIZATION_FAILED') throw error
    console.log('refused')
  }
  await producer.disconnect()
}

main().catch((error) => {
  console.error(error)
  process.exit(1)
})
