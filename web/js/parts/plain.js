// Lets a stored user connect without TLS, and takes that back.
import { address } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { change } from './access.js'
import { linkButton } from './controls.js'
import { dialog } from './dialog.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

/**
 * Offers the remedy if a user was refused for connecting without TLS. The text of that refusal is fixed.
 *
 * @param {string | undefined} refusal
 * @param {string | undefined} user
 * @param {Page} page
 */
export function plainOffer(refusal, user, page) {
  if (!refusal?.toLowerCase().startsWith('the user must connect with tls')) return null
  if (!page.may('admin')) return h('span.soft', 'An administrator can allow connections without TLS.')
  if (!user) return h('span.soft', 'You can allow connections without TLS on each device’s page.')
  return linkButton(`Allow ${name(user, 30)} without TLS…`, () => allowPlain(user, page))
}

/** @param {string} user @param {Page} page */
export const allowPlain = (user, page) =>
  dialog({
    title: `Allow ${name(user, 60)} to connect without TLS?`,
    action: 'Allow without TLS',
    content: () => [
      h(
        'p.caution',
        'Without TLS, others on the network can read this user’s password and messages, and then log in as this user.',
      ),
      h('p', 'Allow this only for a device that does not support TLS, on a network that you trust.'),
      h('p.soft', 'It applies to all clients of this user. To undo it, choose More on the user’s page.'),
    ],
    run: () => save(user, true, `${name(user)} may now connect without TLS.`, page),
  })

/** @param {string} user @param {Page} page */
export async function requireTLS(user, page) {
  /** @type {Answer<'/config'> | undefined} */
  const config = await page.act('GET', '/config')
  if (!config) return
  if (config.items.some((it) => it.key === 'identity.plain' && it.value === 'any'))
    return page.say('All users may connect without TLS. To require it, set identity.plain to marked.')
  dialog({
    title: `Require TLS for ${name(user, 60)}?`,
    action: 'Require TLS',
    content: () => h('p', 'Clients of this user that do not use TLS will be disconnected and refused.'),
    run: () => save(user, false, `${name(user)} must now connect with TLS.`, page),
  })
}

/** @param {string} user @param {boolean} plain @param {string} done @param {Page} page */
const save = (user, plain, done, page) =>
  change(page, done, 'POST', address('/access/users/{user}', { user }), { plain })
