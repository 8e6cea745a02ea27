// The parts of a schema that its page and the dialog for registering share.

import { h } from './dom.js'

/** The label of each type. @type {Record<string, string>} */
export const SCHEMA_TYPES = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' }

/** The element of a line, by its first character. @type {Record<string, string | undefined>} */
const CHANGES = { '+': 'ins', '-': 'del' }

/** @param {string} line */
export function isChanged(line) {
  return line[0] in CHANGES
}

/** @param {string} label @param {string[]} lines Each starts with +, - or a space. */
export function schemaLines(label, lines) {
  const attributes = { 'tabindex': 0, 'role': 'region', 'aria-label': label }
  return h('pre.schema', attributes, lines.map((line) => h(CHANGES[line[0]] ?? 'span', {}, line)))
}

/** The text of the newer schema in a difference. @param {string[]} lines */
export function newText(lines) {
  return lines.filter((line) => line[0] !== '-').map((line) => line.slice('+ '.length)).join('\n')
}
