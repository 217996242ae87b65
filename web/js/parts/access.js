// What the views of users, roles and tokens have in common.
import { h } from '../dom.js'
import { name } from '../format.js'
import { dialog } from './dialog.js'

/** @import { Page } from '../view.js' */

/** Why a view has no data, and what to do about it. @param {Page} page */
export const unavailable = (page) =>
  page.may('admin')
    ? h(
        'div.empty',
        h(
          'p',
          'This broker does not store users, so you cannot add devices, roles or tokens here, and there is no audit trail.',
        ),
        h(
          'p',
          'To store them, restart it with the setting ',
          h('code', 'identity.enabled'),
          '. Anything that no rule allows will then be denied, so read docs/tasks/users.md first.',
        ),
      )
    : h('p.empty', 'Only administrators can view users and the ACL. Log in with an admin token.')

/**
 * Sends a request, and shows the message `done` on success. Returns whether it succeeded, so that a dialog can close.
 *
 * @param {Page} page
 * @param {string} done
 * @param {[method: string, path: string, body?: unknown]} request
 */
export async function change(page, done, ...request) {
  const answer = await page.act(...request)
  if (answer) page.say(done)
  return answer !== undefined
}

/**
 * Asks before it removes a user, a role or a token.
 *
 * @param {Page} page
 * @param {{ what: string, effect: string, path: string, then?: () => void }} it
 */
export const remove = (page, { what, effect, path, then }) =>
  dialog({
    title: `Remove ${what}?`,
    action: 'Remove',
    danger: true,
    content: () => h('p', `${effect} You cannot undo this.`),
    async run() {
      const done = await change(page, `Removed ${what}.`, 'DELETE', path)
      if (done) then?.()
      return done
    },
  })

/** A further sentence for the removal of a probe, if it is on the status page. @param {{ public?: string }} probe */
export const leavesStatusPage = (probe) =>
  probe.public ? ` “${name(probe.public, 100)}” disappears from the status page.` : ''

/** The properties of a field for the name of a new user, role or token. */
export const nameInput = {
  required: true,
  maxLength: 64,
  autocomplete: 'off',
  autocapitalize: 'none',
  spellcheck: false,
}
