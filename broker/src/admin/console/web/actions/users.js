// The dialogs that create a SCRAM user, change its password and delete it.

/** @import { User } from '../responses' */
import { h } from '../dom.js'
import { name, notice } from '../widgets.js'
import { openDialog, post, reported } from './dialog.js'
import { confirmation, field, input, numberInput, numberOf, row, select } from './fields.js'

const MECHANISMS = ['SCRAM-SHA-256', 'SCRAM-SHA-512']

/** The node's limits. The lowest is the default. */
const ITERATIONS = { min: 4096, max: 16_384 }

export function createUser() {
  const user = input({ required: true })
  const credential = credentialFields(null)
  const run = async () => reported('Stored', await post('set-user', { user: user.value.trim(), ...credential.read() }), 'credential')
  openDialog('Create a user', {
    content: [field('Name', user, 'ACLs name this user as User:NAME.'), credential.element],
    submit: { label: 'Create', run },
  })
}

/** @param {User} user */
export function changePassword(user) {
  const credential = credentialFields(user)
  const confirmed = confirmation('user', user.name)
  const run = async () =>
    reported('Stored', await post('set-user', { user: user.name, ...credential.read(), confirm: confirmed.read() }), 'credential')
  openDialog(['Change the password of ', name(user.name)], {
    content: [
      notice('warning', 'Clients with the old password cannot log in again. A mechanism that you leave out keeps its password.'),
      credential.element,
      confirmed.element,
    ],
    submit: { label: 'Change the password', isDestructive: true, run },
  })
}

/** @param {User} user */
export function deleteUser(user) {
  const stored = Object.keys(user.iterations)
  const mechanism = mechanismSelect(stored)
  const confirmed = confirmation('user', user.name)
  const run = async () => {
    const fields = { user: user.name, mechanism: mechanism.value || null, confirm: confirmed.read() }
    return reported('Deleted', await post('delete-user', fields), 'credential')
  }
  openDialog(['Delete ', name(user.name)], {
    content: [
      notice('warning', 'Its connections close, and its delegation tokens are deleted. Its ACLs and quotas remain.'),
      stored.length > 1 && field('Mechanism', mechanism),
      confirmed.element,
    ],
    submit: { label: 'Delete the user', isDestructive: true, run },
  })
}

/** The fields of a password. They start with the mechanisms and the iterations of an existing user. @param {User | null} user */
function credentialFields(user) {
  const validate = () => repeated.setCustomValidity(repeated.value === password.value ? '' : 'The passwords differ.')
  const attributes = { type: 'password', required: true, autocomplete: 'new-password', oninput: validate }
  const password = input(attributes)
  const repeated = input(attributes)

  const stored = Object.entries(user?.iterations ?? {})
  const mechanism = mechanismSelect(MECHANISMS)
  if (stored.length === 1) mechanism.value = stored[0][0]
  const iterations = numberInput(ITERATIONS.min, { max: ITERATIONS.max, value: Math.max(ITERATIONS.min, ...stored.map(([, count]) => count)) })

  return {
    element: h('div.stack', {},
      row(field('Password', password), field('Repeat the password', repeated)),
      row(field('Mechanism', mechanism), field('Iterations', iterations))),
    read: () => ({ password: password.value, mechanism: mechanism.value || null, iterations: numberOf(iterations) }),
  }
}

/** Its value is empty for both. @param {string[]} mechanisms */
function mechanismSelect(mechanisms) {
  return select({ '': 'Both', ...Object.fromEntries(mechanisms.map((mechanism) => [mechanism, mechanism])) })
}
