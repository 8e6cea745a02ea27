// The dialogs that produce a new record, and that resend a stored one.

/** @import { LogRecord, Produced, Sample } from '../responses' */
/** @import { Step } from './dialog.js' */
import { get } from '../api.js'
import { h } from '../dom.js'
import { integer } from '../format.js'
import { href } from '../route.js'
import { name, notice } from '../widgets.js'
import { done, openDialog, post } from './dialog.js'
import { field, input, numberInput, numberOf, row, rowList, select, setShown, textarea } from './fields.js'

const HEADER_FORMATS = { text: 'Text', hex: 'Hex', null: 'Null' }
const FORMATS = {
  ...HEADER_FORMATS, int16: 'Int16', int32: 'Int32', int64: 'Int64', float: 'Float', double: 'Double', uuid: 'UUID, 16 bytes',
}

/** @type {Record<string, string | undefined>} */
const WARNINGS = {
  aborted: 'This record was aborted, but every consumer will read its copy.',
  unstable: 'The transaction of this record may still abort, but every consumer will read its copy.',
}

/** @param {string} topic @param {boolean} hasRegistry */
export function produce(topic, hasRegistry) {
  const key = payloadEditor('Key', topic, hasRegistry)
  const value = payloadEditor('Value', topic, hasRegistry)
  const headers = rowList('Headers', 'header', headerRow)
  const partition = partitionField(null)
  const run = async () => {
    const fields = { topic, partition: partition.read(), key: key.read(), value: value.read(), headers: headers.read() }
    return { ...produced(topic, await post('produce', fields)), back: 'Produce another' }
  }
  const problem = h('div')
  if (hasRegistry) {
    get('samples', { topic }, new AbortController().signal).then((samples) => {
      key.preselect(samples.key)
      value.preselect(samples.value)
    }, (error) => problem.append(notice('warning', `It is unknown whether the topic has a schema: ${error.message}.`)))
  }
  openDialog(['Produce to ', name(topic)], {
    content: [problem, key.element, value.element, headers.element, partition.element],
    submit: { label: 'Produce', run },
  })
}

/** @param {string} source @param {LogRecord} record */
export function resend(source, { partition, offset, kind }) {
  const target = partitionField(partition)
  // The record's partition says nothing about another topic.
  const topic = input({ value: source, required: true, oninput: target.clearDefault })
  const run = async () => {
    const to = topic.value.trim()
    const from = { topic: source, partition, offset }
    return produced(to, await post('resend', { from, topic: to, partition: target.read() }))
  }
  const warning = WARNINGS[kind]
  openDialog(`Resend offset ${integer(offset)} of partition ${partition}`, {
    content: [
      h('p', {}, 'The copy has the same key, value and headers, byte for byte, and a new timestamp.'),
      warning && notice('warning', warning),
      row(field('Topic', topic), target.element),
    ],
    submit: { label: 'Resend', run },
  })
}

/** @param {string} topic @param {Produced} result @returns {Step} */
function produced(topic, { partition, offset }) {
  const link = href('topic', { name: topic, tab: 'records', record: `${partition}:${offset}` })
  return done(`Produced to partition ${partition} at offset ${integer(offset)}. `, h('a', { href: link }, 'Open the record'))
}

/** @param {number | null} initial */
function partitionField(initial) {
  let isEdited = false
  const control = numberInput(0, { value: initial, placeholder: 'automatic', oninput: () => isEdited = true })
  return {
    element: field('Partition', control, "Automatic: by the key's hash, or at random without a key."),
    read: () => numberOf(control),
    clearDefault() {
      if (!isEdited) control.value = ''
    },
  }
}

/** @param {'Key' | 'Value'} part @param {string} topic @param {boolean} hasRegistry */
function payloadEditor(part, topic, hasRegistry) {
  const isKey = part === 'Key'
  const formats = hasRegistry ? { ...FORMATS, schema: 'JSON for a schema' } : FORMATS
  const format = select(formats, { 'aria-label': `${part} format`, 'onchange': update })
  const data = textarea({ 'aria-label': part, 'rows': isKey ? 1 : 7, 'data-focus': !isKey })
  const subject = input({ value: `${topic}-${part.toLowerCase()}`, required: true })
  const version = numberInput(1, { placeholder: 'latest' })
  const message = input({ placeholder: 'first' })
  const schema = row(field(`${part} subject`, subject), field('Version', version), field('Protobuf message', message))
  function update() {
    setShown(data, format.value !== 'null')
    setShown(schema, format.value === 'schema')
    data.placeholder = isKey && format.value === 'text' ? 'Empty for a record without a key' : ''
  }
  update()
  return {
    element: h('div.form-field', {}, h('div.payload-title', {}, h('span', {}, part), format), schema, data),
    /** It keeps a choice or a text that the user has entered meanwhile. @param {Sample | null} sample */
    preselect(sample) {
      if (!sample || format.value !== 'text') return
      format.value = 'schema'
      subject.value = sample.subject
      data.value ||= sample.json
      update()
    },
    read() {
      if (format.value === 'null' || (isKey && format.value === 'text' && data.value === '')) return null
      const payload = { format: format.value, data: data.value }
      if (format.value !== 'schema') return payload
      return { ...payload, subject: subject.value, version: numberOf(version), message: message.value || null }
    },
  }
}

function headerRow() {
  const key = input({ 'aria-label': 'Header name', 'placeholder': 'Name', 'required': true })
  const data = input({ 'aria-label': 'Header value', 'placeholder': 'Value' })
  const format = select(HEADER_FORMATS, { 'aria-label': 'Header format', 'onchange': () => data.disabled = format.value === 'null' })
  const read = () => ({ name: key.value, value: data.disabled ? null : { format: format.value, data: data.value } })
  return { controls: [key, data, format], read }
}
