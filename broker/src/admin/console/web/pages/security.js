// The ACLs, the SCRAM users and the client quotas.

/** @import { Acl, Acls, OwnNode, Paged, Quota, User } from '../responses' */
/** @import { Child } from '../dom.js' */
/** @import { Column, Layout } from '../table.js' */
/** @import { Page } from '../widgets.js' */
import {
  createAclsButton, createQuotasButton, createUserButton, withAclButtons, withQuotaButtons, withUserButtons,
} from '../actions.js'
import { Resource } from '../api.js'
import { h } from '../dom.js'
import { count, integer } from '../format.js'
import { QUOTA_KEYS, entityName } from '../quota.js'
import { mayOpen } from '../rights.js'
import { href, hrefWith, route } from '../route.js'
import { pagedTable, tableParams } from '../table.js'
import {
  badge, choices, empty, filterField, heading, loaded, muted, name, notice, tabs, toolbar,
} from '../widgets.js'

/** @typedef {Omit<Page, 'title'> & { button: () => Child }} Tab */

/** @type {Record<string, [string, (node: Resource<OwnNode>) => Tab]>} */
const TABS = { acls: ['ACLs', aclList], users: ['Users', userList], quotas: ['Quotas', quotaList] }

/** @type {Layout<Acl>} */
const ACLS = {
  label: 'ACLs',
  key: (acl) => JSON.stringify(acl),
  defaultSort: 'principal',
  rowClass: () => 'acl',
  columns: [
    { label: 'Principal', sort: 'principal', cell: (it) => name(it.principal, href('acls', { principal: it.principal })) },
    { label: 'Permission', sort: 'permission', cell: (it) => it.is_allowed ? badge('good', 'Allow') : badge('critical', 'Deny') },
    { label: 'Operation', sort: 'operation', cell: (it) => it.operation },
    { label: 'Resource', sort: 'type', cell: (it) => it.resource_type },
    { label: 'Pattern', cell: (it) => it.is_prefixed ? 'prefixed' : muted('literal') },
    {
      label: 'Name',
      sort: 'name',
      kind: 'wide',
      cell: (it) => [name(it.resource_name), !it.is_prefixed && it.resource_name === '*' && muted(' all')],
    },
    { label: 'Host', sort: 'host', cell: (it) => [name(it.host), it.host === '*' && muted(' any')] },
  ],
}

/** @type {Layout<Quota>} */
const QUOTAS = {
  label: 'Quotas',
  key: (quota) => JSON.stringify(quota.entity),
  defaultSort: 'entity',
  columns: [
    { label: 'Entity', sort: 'entity', kind: 'wide', cell: entityName },
    ...Object.entries(QUOTA_KEYS).map(([key, [label, format]]) => /** @type {Column<Quota>} */ ({
      label,
      sort: key,
      kind: 'number',
      hint: key,
      cell: ({ values }) => key in values ? h('span', { title: `${key}=${values[key]}` }, format(values[key])) : muted(),
    })),
  ],
}

/** @param {string} path @param {Resource<OwnNode>} node @returns {Page} */
export function securityPage(path, node) {
  const [title, open] = TABS[path]
  const content = open(node)
  const offered = () => Object.keys(TABS).filter((it) => it === path || mayOpen(it, node.data))
  return {
    title,
    load: content.load,
    view: () => [
      heading('Security', null, content.button()),
      tabs(offered().map((it) => [TABS[it][0], href(it), it === path])),
      content.view(),
    ],
  }
}

/** @param {Resource<OwnNode>} node @returns {Tab} */
function aclList(node) {
  /** @type {Resource<Acls>} */
  const acls = new Resource('acls')
  const none = () => empty('No ACLs', ['Add one with ', h('code', {}, 'ottla acl add')])
  const off = () => empty('This node has no authorizer', [
    'Every client may do everything, and no ACL applies. To turn ACLs on, set ', h('code', {}, 'authorizer.class.name'), '.',
  ])
  return {
    load: () => acls.load({ principal: route().params.principal, ...tableParams() }),
    button: () => acls.data?.has_authorizer && createAclsButton(acls.data, route().params.principal),
    view: () => acls.data?.has_authorizer === false ? h('div.card', {}, off()) : [
      acls.data?.authorizer && authorizer(acls.data.authorizer, node.data),
      toolbar(
        filterField('Filter by name, host or operation'),
        choices('show', 'Show', { all: 'All', allow: 'Allow', deny: 'Deny' }),
        acls.data && muted(count(acls.data.total, 'ACL')),
      ),
      scope('principal', (it) => ['The ACLs of ', name(it), ', with those of User:*.']),
      loaded(acls, (data) => pagedTable(withAclButtons(ACLS, data), data, none())),
    ],
  }
}

/** The settings that decide an access without an ACL. @param {NonNullable<Acls['authorizer']>} settings @param {OwnNode | null} own */
function authorizer({ super_users, allows_without_acls }, own) {
  return h('dl.card.facts', { title: own && `The settings of node ${own.id}` },
    h('dt', {}, 'Super users'),
    h('dd', {}, h('span.partition-set', {}, super_users.map((it) => name(it)), super_users.length === 0 && muted('none'))),
    h('dt', {}, 'A resource without ACLs'),
    h('dd', {},
      allows_without_acls ? badge('warning', 'Open to everyone') : 'Only for super users', ' ',
      h('code.muted', {}, `allow.everyone.if.no.acl.found=${allows_without_acls}`)),
  )
}

/** @param {Resource<OwnNode>} node @returns {Tab} */
function userList(node) {
  /** @type {Resource<Paged<User>>} */
  const users = new Resource('users')
  /** @type {Layout<User>} */
  const layout = {
    label: 'Users',
    key: (user) => user.name,
    defaultSort: 'name',
    columns: [
      { label: 'User', sort: 'name', kind: 'wide', cell: (user) => name(user.name) },
      ...['SCRAM-SHA-256', 'SCRAM-SHA-512'].map((label) => /** @type {Column<User>} */ ({
        label,
        cell: ({ iterations }) => label in iterations ? [integer(iterations[label]), muted(' iterations')] : muted(),
      })),
      {
        label: 'Rules',
        cell: (user) => [
          h('a.name', { href: href('acls', { principal: `User:${user.name}` }) }, 'ACLs'),
          mayOpen('quotas', node.data) && [muted(' · '), h('a.name', { href: href('quotas', { user: user.name }) }, 'Quotas')],
        ],
      },
    ],
  }
  const none = () => empty('No SCRAM users', ['Create one with ', h('code', {}, 'ottla user set NAME')])
  return {
    load: () => users.load(tableParams()),
    button: () => users.data && createUserButton(),
    view: () => [
      toolbar(filterField('Filter by name'), muted('Only SCRAM users are stored in the cluster, not those of PLAIN, OAuth or certificates.')),
      loaded(users, (data) => pagedTable(withUserButtons(layout), data, none())),
    ],
  }
}

/** @returns {Tab} */
function quotaList() {
  /** @type {Resource<Paged<Quota>>} */
  const quotas = new Resource('quotas')
  const none = () => empty('No quotas', ['Set one with ', h('code', {}, 'ottla quota set')])
  return {
    load: () => quotas.load({ user: route().params.user, ...tableParams() }),
    button: () => quotas.data && createQuotasButton(route().params.user),
    view: () => [
      toolbar(filterField('Filter by name'), muted('The most specific entity applies. Rates are per broker, except for mutations.')),
      scope('user', (it) => ['The quotas that can apply to user ', name(it), '.']),
      loaded(quotas, (data) => pagedTable(withQuotaButtons(QUOTAS), data, none())),
    ],
  }
}

/** A notice that a parameter narrows the list. @param {string} param @param {(value: string) => Child} describe */
function scope(param, describe) {
  const value = route().params[param]
  const reset = h('a', { href: hrefWith({ [param]: null, page: null }) }, 'Show all')
  return value ? notice('info', [describe(value), ' ', reset]) : null
}
