// The dialog that deletes a group.

/** @import { GroupDetail } from '../responses' */
import { count } from '../format.js'
import { href } from '../route.js'
import { name, notice } from '../widgets.js'
import { done, openDialog, post, replacePage } from './dialog.js'
import { confirmation } from './fields.js'

/** @param {GroupDetail<unknown>['group']} group */
export function deleteGroup(group) {
  const confirmed = confirmation('group', group.id)
  const run = async () => {
    await post('delete-group', { group: group.id, confirm: confirmed.read() })
    replacePage(href('groups'))
    return done('Deleted the group.')
  }

  const resetKey = group.type === 'share' ? 'share.auto.offset.reset' : 'auto.offset.reset'
  openDialog(['Delete ', name(group.id)], {
    content: [
      group.members > 0 && notice('warning', `The group has ${count(group.members, 'member')}. Stop its consumers first.`),
      notice('warning', `This deletes the group with its offsets. A consumer that joins it later starts where ${resetKey} says.`),
      confirmed.element,
    ],
    submit: { label: 'Delete the group', isDestructive: true, run },
  })
}
