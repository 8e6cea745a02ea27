// The dialogs that create ACLs and delete one. Each says in words what it changes.

/** @import { Acl, Acls } from '../responses' */
/** @import { Step } from './dialog.js' */
import { h } from '../dom.js'
import { count } from '../format.js'
import { notice } from '../widgets.js'
import { openDialog, post, reported } from './dialog.js'
import { checkboxes, confirmation, field, input, row, select, setShown } from './fields.js'

/** The ACLs that differ only in their operation. @typedef {Omit<Acl, 'operation'> & { operations: string[] }} Change */

/** The name of the only resource of the type Cluster. */
const CLUSTER_NAME = 'kafka-cluster'

/** @param {Acls} list @param {string} [startPrincipal] */
export function createAcls(list, startPrincipal) {
  const principal = input({ required: true, pattern: '.+:.+', placeholder: 'User:alice', title: 'Such as User:alice', value: startPrincipal })
  const permission = select({ allow: 'Allow', deny: 'Deny' })
  const host = input({ required: true, value: '*' })
  const type = select(Object.fromEntries(list.operations.map(([type]) => [type, type])), { onchange: update })
  const pattern = select({ literal: 'Literal', prefixed: 'Prefixed' })
  const resourceName = input({ required: true })
  const naming = row(field('Pattern', pattern), field('Name', resourceName, 'The literal name * means all.'))
  const operations = checkboxes('Operations')
  function update() {
    setShown(naming, type.value !== 'Cluster')
    operations.offer(Object.fromEntries(list.operations)[type.value])
  }
  update()

  const run = async () => {
    const isCluster = type.value === 'Cluster'
    const change = {
      principal: principal.value.trim(),
      host: host.value.trim(),
      operations: operations.read(),
      is_allowed: permission.value === 'allow',
      resource_type: type.value,
      is_prefixed: !isCluster && pattern.value === 'prefixed',
      resource_name: isCluster ? CLUSTER_NAME : resourceName.value.trim(),
    }
    if (change.operations.length === 0) throw new Error('select at least one operation')
    return creationStep(change, list)
  }
  openDialog('Add ACLs', {
    content: [
      row(field('Principal', principal), field('Permission', permission)),
      row(field('Resource', type), field('Host', host, 'An address, a range such as 10.0.0.0/8, or *.')),
      naming,
      operations.element,
    ],
    submit: { label: 'Preview', run },
  })
}

/** @param {Change} change @param {Acls} list @returns {Step} */
function creationStep(change, list) {
  const confirmed = confirmation('principal', change.principal)
  const run = async () => reported('Added', await post('create-acls', { ...change, confirm: confirmed.read() }), 'ACL')
  return {
    content: [
      inWords(change),
      !change.is_allowed && notice('warning', 'A Deny overrides every Allow, also your own. Only super users are exempt.'),
      defaultWarning(list, "a resource's first ACL closes it to everyone else"),
      confirmed.element,
    ],
    submit: { label: `Add ${count(change.operations.length, 'ACL')}`, isDestructive: !change.is_allowed, run },
    back: 'Back',
  }
}

/** @param {Acl} acl @param {Acls} list */
export function deleteAcl({ operation, ...fields }, list) {
  const change = { ...fields, operations: [operation] }
  const confirmed = confirmation('principal', change.principal)
  const run = async () => reported('Deleted', await post('delete-acls', { ...change, confirm: confirmed.read() }), 'ACL')
  const effect = change.is_allowed
    ? 'Clients that have this right only by this ACL lose it at once.'
    : 'Clients that an Allow covers get this right at once.'
  openDialog('Delete an ACL', {
    content: [inWords(change), notice('warning', effect), defaultWarning(list, "deleting a resource's last ACL opens it to everyone"), confirmed.element],
    submit: { label: 'Delete the ACL', isDestructive: true, run },
  })
}

/** @param {Change} change */
function inWords({ principal, host, operations, is_allowed, resource_type, is_prefixed, resource_name }) {
  /** @param {string} text */
  const code = (text) => h('code', {}, text)
  let resource = [`${resource_type} `, code(resource_name)]
  if (is_prefixed) resource = [`every ${resource_type} that starts with `, code(resource_name)]
  else if (resource_type === 'Cluster') resource = ['the cluster']
  else if (resource_name === '*') resource = [`every ${resource_type}`]

  return h('p.summary', {}, h('strong', {}, is_allowed ? 'Allow ' : 'Deny '), code(principal),
    ` ${operations.join(', ')} on `, resource, ', from ', host === '*' ? 'any host' : code(host), '.')
}

/** A user who may not see the authorizer's settings gets the warning too. @param {Acls} list @param {string} effect */
function defaultWarning({ authorizer }, effect) {
  const setting = h('code', {}, 'allow.everyone.if.no.acl.found')
  return authorizer?.allows_without_acls !== false && notice('warning', [authorizer ? 'Because ' : 'If ', setting, ` is true, ${effect}.`])
}
