// with_node.js SCRIPT: runs a script with the address of the stock module's container.

const { execFileSync } = require('node:child_process')
const { KafkaContainer } = require('@testcontainers/kafka')

async function main() {
  // With podman, the module waits until each port that the image exposes is published.
  const kafka = await new KafkaContainer('ottla:8.0.0').withExposedPorts(9092, 9093, 9644).start()
  const bootstrap = `${kafka.getHost()}:${kafka.getMappedPort(9093)}`
  execFileSync('sh', ['-c', process.argv[2], bootstrap], { stdio: 'inherit' })
  await kafka.stop()
}

main()
