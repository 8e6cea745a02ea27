// The form that selects, filters and decodes the records of a topic.

/** @import { Attributes } from '../dom.js' */
/** @import { Params } from '../route.js' */
import { h } from '../dom.js'
import { localIso } from '../format.js'

/** The parameters that are on the form's second level. */
const ADVANCED = ['key', 'header', 'field', 'since', 'until', 'key_format', 'value_format']
const TIMES = ['time', 'since', 'until']

const FORMATS = {
  auto: 'Automatic',
  raw: 'As stored',
  int16: '16-bit integer',
  int32: '32-bit integer',
  int64: '64-bit integer',
  float: 'Float',
  double: 'Double',
  uuid: 'UUID',
}

const FIELD_HINT = 'A path, alone or with = != < <= > >= or ~ (contains) and a value. Start with $key for the key. Join conditions with &&.'

/** The number of filters and formats that are hidden while the form is folded. @param {Params} params */
export function advancedCount(params) {
  return ADVANCED.filter((name) => params[name]).length
}

/**
 * @param {Params} params The current selection.
 * @param {{ allPartitions: string, isUnfolded: boolean, toggle: () => void, apply: (changes: Params) => void }} options
 */
export function filterForm(params, { allPartitions, isUnfolded, toggle, apply }) {
  /** @param {string} label @param {string} name @param {Attributes} attributes */
  const field = (label, name, attributes = {}) => {
    const value = params[name] ?? ''
    const typed = TIMES.includes(name) ? { type: 'datetime-local', step: 'any', value: value && localIso(Number(value)) } : { value }
    const input = h('input', { name, autocomplete: 'off', spellcheck: 'false', ...typed, ...attributes })
    return h(`label.field.${name}-field`, {}, label, input)
  }
  /** The key replaces the list when the URL changes, as by the Back button. @param {string} label @param {string} name */
  const format = (label, name) =>
    h('label.field', { 'data-key': `${name} ${params[name]}` }, label,
      h('select', { name, 'aria-label': label, 'onchange': ({ target }) => target.form.requestSubmit() },
        Object.entries(FORMATS).map(([value, text]) =>
          h('option', { value: value === 'auto' ? '' : value, selected: value === (params[name] ?? 'auto') }, text)),
      ),
    )
  /** @param {SubmitEvent & { currentTarget: HTMLFormElement }} event */
  const onsubmit = (event) => {
    event.preventDefault()
    const fields = [...new FormData(event.currentTarget)]
    apply(Object.fromEntries(fields.map(([name, text]) => [name, parameter(name, String(text))])))
  }
  const hidden = advancedCount(params)
  return h('form.record-form', { onsubmit },
    h('div.toolbar', {},
      field('Partitions', 'partitions', { placeholder: allPartitions, size: 8, title: 'Numbers and ranges, such as 0-3,7' }),
      params.from === 'offset' && field('Offset', 'offset', { inputmode: 'numeric', size: 16 }),
      params.from === 'time' && field('Time', 'time'),
      h('input.grow', {
        'type': 'search',
        'name': 'q',
        'value': params.q ?? '',
        'placeholder': 'Search keys, values and headers',
        'aria-label': 'Search',
      }),
      h('button', { 'type': 'button', 'aria-expanded': String(isUnfolded), 'onclick': toggle },
        hidden > 0 ? `Filters (${hidden})` : 'Filters'),
      h('button.primary', {}, 'Read'),
    ),
    h('div.card.record-filters', { hidden: !isUnfolded },
      field('Key', 'key', { placeholder: 'the whole key' }),
      field('Header', 'header', { placeholder: 'name or name=value', title: 'Join conditions with &&.' }),
      field('JSON field', 'field', { placeholder: 'customer.id=7 && items.price>10', title: FIELD_HINT }),
      field('Since', 'since'),
      field('Before', 'until'),
      format('Key format', 'key_format'),
      format('Value format', 'value_format'),
    ),
  )
}

/** @param {string} name @param {string} text */
function parameter(name, text) {
  if (text === '') return null
  if (TIMES.includes(name)) return Math.max(0, new Date(text).getTime())
  return name === 'offset' ? text.replace(/[,\s]/g, '') : text
}
