// The dialog that registers a schema: a form, then its difference and the registry's verdict.

/** @import { SchemaPreview, SchemaReference, SubjectVersion } from '../responses' */
/** @import { Step } from './dialog.js' */
import { h } from '../dom.js'
import { count } from '../format.js'
import { href } from '../route.js'
import { SCHEMA_TYPES, isChanged, newText, schemaLines } from '../schema.js'
import { name, notice } from '../widgets.js'
import { done, openDialog, post } from './dialog.js'
import { field, input, numberInput, numberOf, row, rowList, select, textarea } from './fields.js'

/** @typedef {{ subject: string, type: string, schema: string, references: SchemaReference[] }} Offer */

/** The unchanged lines that a preview shows before and after each change. */
const CONTEXT_LINES = 3

/** The registry takes this version for a subject's latest. */
const LATEST = -1

/** @param {{ subject: string, shown: SubjectVersion }} [start] The version that the user edits. */
export function registerSchema(start) {
  const subject = input({ required: true, placeholder: 'orders-value' })
  const type = select(SCHEMA_TYPES)
  const schema = textarea({ 'rows': 14, 'required': true, 'data-focus': Boolean(start) })
  const inherited = [...start?.shown.references ?? []]
  const references = rowList('References', 'reference', () => referenceRow(inherited.shift()))
  while (inherited.length > 0) references.add()
  if (start) {
    type.value = start.shown.type
    schema.value = newText(start.shown.lines)
  }

  const run = async () => {
    const offer = { subject: start?.subject ?? subject.value.trim(), type: type.value, schema: schema.value, references: references.read() }
    return previewStep(offer, await post('preview-schema', offer))
  }
  openDialog(start ? ['Register a version of ', name(start.subject)] : 'Register a schema', {
    content: [
      row(!start && field('Subject', subject), field('Type', type)),
      field('Schema', schema),
      references.element,
      h('p.hint', {}, 'Nothing changes until you have confirmed the preview.'),
    ],
    submit: { label: 'Preview', run },
  })
}

/** @param {SchemaReference} [reference] */
function referenceRow(reference) {
  const imported = input({ 'aria-label': 'Reference name', 'placeholder': 'Type or file', 'required': true, 'value': reference?.name })
  const subject = input({ 'aria-label': 'Reference subject', 'placeholder': 'Subject', 'required': true, 'value': reference?.subject })
  const version = numberInput(1, { 'aria-label': 'Reference version', 'placeholder': 'Latest version', 'value': reference?.version })
  const read = () => ({ name: imported.value.trim(), subject: subject.value.trim(), version: numberOf(version) ?? LATEST })
  return { controls: [imported, subject, version], read }
}

/** @param {Offer} offer @param {SchemaPreview} preview @returns {Step} */
function previewStep(offer, preview) {
  const { latest, lines, is_compatible, registered_as } = preview
  const run = async () => {
    const { version, id } = await post('register-schema', { ...offer, latest })
    const link = href('subject', { name: offer.subject, version, base: latest })
    return done(`Registered version ${version}, with id ${id}. `, h('a', { href: link }, 'Open the version'))
  }

  const title = latest === null ? 'The first version' : `Changes since version ${latest}`
  const difference = lines.some(isChanged)
    ? h('div.form-field', {}, h('p.hint', {}, title), schemaLines('Difference', folded(lines)))
    : h('p', {}, `The text is that of version ${latest}.`)
  return {
    content: [verdict(preview), difference],
    submit: is_compatible && registered_as === null && !isRefusedByMode(preview) ? { label: 'Register', run } : undefined,
    back: 'Back',
  }
}

/** The mode IMPORT needs an id, which the dialog does not send. @param {SchemaPreview} preview */
function isRefusedByMode({ mode }) {
  return mode !== null && mode !== 'READWRITE'
}

/** @param {SchemaPreview} preview */
function verdict(preview) {
  const { latest, registered_as, is_compatible, problems, level, mode } = preview
  if (registered_as !== null) return notice('info', `The subject already has this schema, as version ${registered_as}.`)
  if (!is_compatible) {
    return notice('critical', [h('strong', {}, 'The registry refuses this schema'), problems.map((problem) => h('p', {}, problem))])
  }
  if (isRefusedByMode(preview)) return notice('critical', `The subject's mode is ${mode}. Registering this schema needs the mode READWRITE.`)

  if (latest === null) return notice('good', 'The schema is valid, and the subject is new.')
  if (level === 'NONE') return notice('warning', "The schema is valid. Its compatibility is not checked, because the subject's level is NONE.")
  if (level === null) return notice('info', "The schema passes the subject's compatibility level. You may not see that level, which may be NONE, or the subject's mode, which may be READONLY.")
  return notice('good', `The schema is compatible at the subject's level, ${level}.`)
}

/** Replaces the lines that are far from any change by their number. @param {string[]} lines */
function folded(lines) {
  const shown = []
  let hidden = 0
  const endFold = () => {
    if (hidden > 0) shown.push(`  … ${count(hidden, 'unchanged line')}`)
    hidden = 0
  }

  for (const [index, line] of lines.entries()) {
    if (lines.slice(Math.max(index - CONTEXT_LINES, 0), index + CONTEXT_LINES + 1).some(isChanged)) {
      endFold()
      shown.push(line)
    } else {
      hidden++
    }
  }
  endFold()
  return shown
}
