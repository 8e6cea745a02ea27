// Confluent's JavaScript serializer, as a client of built_in_registry.py.

const assert = require('node:assert/strict')
const readline = require('node:readline')
const { AvroDeserializer, AvroSerializer, SchemaRegistryClient, SerdeType } = require('@confluentinc/schemaregistry')

const connect = (baseURLs) => new SchemaRegistryClient({ baseURLs, retriesWaitMs: 50 })
const urls = process.argv[2].split(',')

async function main() {
  const [writer, reader] = [connect(urls), connect([...urls].reverse())]
  const serializer = new AvroSerializer(writer, SerdeType.VALUE, { useLatestVersion: true })
  const deserializer = new AvroDeserializer(reader, SerdeType.VALUE, {})
  for await (const name of readline.createInterface({ input: process.stdin })) {
    const schema = JSON.stringify({ type: 'record', name, fields: [{ name: 'text', type: 'string' }] })
    const id = await writer.register(`${name}-value`, { schemaType: 'AVRO', schema })
    const read = await deserializer.deserialize(name, await serializer.serialize(name, { text: name }))
    assert.equal(read.text, name)
    console.log(String(id))
  }
}

main()
