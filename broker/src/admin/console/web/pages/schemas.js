// The subjects of the cluster's registry, and one subject's versions with their differences.

/** @import { Paged, SubjectVersion } from '../responses' */
/** @import { Layout } from '../table.js' */
/** @import { Page } from '../widgets.js' */
import { newVersionButton, registerSchemaButton } from '../actions.js'
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { href, replaceParams, route } from '../route.js'
import { SCHEMA_TYPES, schemaLines } from '../schema.js'
import { pagedTable, tableParams } from '../table.js'
import { emptyList, figures, filterField, heading, loaded, name, section, toolbar } from '../widgets.js'

/** @type {Layout<string>} */
const SUBJECTS = {
  label: 'Subjects',
  key: (it) => it,
  defaultSort: 'name',
  columns: [{ label: 'Subject', sort: 'name', cell: (it) => name(it, href('subject', { name: it })) }],
}

/** @returns {Page} */
export function subjectsPage() {
  /** @type {Resource<Paged<string>>} */
  const subjects = new Resource('subjects')
  const none = () => emptyList('subjects', 'A subject appears when a serializer or a command registers a schema.')
  return {
    title: 'Schemas',
    load: () => subjects.load(tableParams()),
    view: () => [
      heading('Schemas', null, subjects.data && registerSchemaButton()),
      toolbar(filterField('Filter by subject')),
      loaded(subjects, (data) => pagedTable(SUBJECTS, data, none())),
    ],
  }
}

/** @param {string} subject @returns {Page} */
export function subjectPage(subject) {
  /** @type {Resource<SubjectVersion>} */
  const shown = new Resource('subject')
  return {
    title: subject,
    load: () => shown.load({ name: subject, version: route().params.version, base: route().params.base }),
    view: () => [
      heading(subject, ['Schemas', href('schemas')], shown.data && newVersionButton(subject, shown.data)),
      loaded(shown, (data) => versionView(subject, data)),
    ],
  }
}

/** @param {string} subject @param {SubjectVersion} shown */
function versionView(subject, { version, versions, id, type, references, lines }) {
  // A reference is in its referrer's context, unless it names another.
  const context = /^:\.[^:]*:/.exec(subject)?.[0] ?? ''
  const links = references?.map((it) => h('li', {}, h('code', {}, it.name), ` is version ${it.version} of `,
    name(it.subject, href('subject', { name: it.subject.startsWith(':.') ? it.subject : context + it.subject, version: it.version }))))
  return [
    figures([['Type', SCHEMA_TYPES[type] ?? type], ['Id', id], ['Versions', versions.length]]),
    toolbar(picker('Version', 'version', versions, String(version)), picker('Changes since', 'base', ['', ...versions], route().params.base ?? '')),
    schemaLines('Schema', lines),
    links && section('References', '', h('ul', {}, links)),
  ]
}

/** @param {string} label @param {string} param @param {(number | string)[]} values @param {string} current */
function picker(label, param, values, current) {
  const options = values.map((value) => h('option', { value, selected: String(value) === current }, value || 'none'))
  return h('label.field', { 'data-key': `${param} ${current}` }, label,
    h('select', { 'aria-label': label, 'onchange': ({ target }) => replaceParams({ [param]: target.value || null }) }, options))
}
