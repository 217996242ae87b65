import { address, get, ifAvailable } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { change, remove, unavailable } from '../parts/access.js'
import { arrival, arrivalNeeds } from '../parts/arrival.js'
import { button, checkbox, field } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { head, section } from '../parts/head.js'
import { deviceSettings } from '../parts/secret.js'
import { view } from '../view.js'
import { userState } from './users.js'

/** @import { Page } from '../view.js' */
/** @import { User } from './users.js' */

export default view({
  title: 'User',
  style: ['access'],
  needs(at) {
    const user = at.get('name') ?? ''
    return { users: ifAvailable(get('/access/users', { name: user, limit: 1 })), ...arrivalNeeds(user) }
  },
  draw(answers, page) {
    const wanted = page.at.get('name') ?? ''
    const path = /** @type {[string, string][]} */ ([['Users', page.link('users')]])
    const user = answers.users?.items.find((it) => it.name === wanted)
    if (!user)
      return [
        head(name(wanted) || 'User', { path }),
        answers.users ? h('p.empty', 'There is no such user.') : unavailable(page),
      ]
    const { renewed } = page.memory
    return [
      head(name(user.name), { path, lead: userState(user), actions: user.stored && actions(user, page) }),
      facts(user, page),
      !user.stored && h('p.soft.after', 'To change this user, edit the password file or the file of rules.'),
      renewed?.user === user.name && section('New password', deviceSettings(renewed, page)),
      section('Connection', arrival(user.name, answers, page, Boolean(user.stored))),
    ]
  },
})

/** @param {User} it */
const attributesOf = (it) => Object.entries(it.attributes ?? {}).map(([key, value]) => `${key}=${value}`)

/** @param {User} it @param {Page} page */
function facts(it, page) {
  const roles = it.roles?.map((role, i) => [
    i > 0 && ', ',
    h('a.name', { href: page.link('roles', { match: role }) }, name(role)),
  ])
  const all = {
    Roles: roles?.length ? roles : 'none',
    Kind: name(it.kind ?? ''),
    'Client identifier': name(it.client_id ?? ''),
    Attributes: name(attributesOf(it).join(', '), 1000),
  }
  return h(
    'dl.facts',
    Object.entries(all).map(([label, value]) => value && h('div', h('dt', label), h('dd.name', value))),
  )
}

/** @param {User} it @param {string} [operation] */
const pathOf = (it, operation = '') => address(`/access/users/{user}${operation}`, { user: it.name })

/** @param {User} it @param {Page} page */
const actions = (it, page) => [
  button('Roles…', () => edit(it, page)),
  button('New password…', () => renew(it, page)),
  it.disabled
    ? button('Enable', () =>
        change(page, `${name(it.name)} may connect again.`, 'POST', pathOf(it, '/enable')),
      )
    : button('Disable…', () => disable(it, page)),
  button(
    'Remove…',
    () =>
      remove(page, {
        what: `the user ${name(it.name)}`,
        effect: 'Its connections end, and its sessions and waiting messages are deleted.',
        path: pathOf(it),
        then: () => (location.hash = page.link('users')),
      }),
    { class: 'danger' },
  ),
]

/** @param {User} it @param {Page} page */
const disable = (it, page) =>
  dialog({
    title: `Disable ${name(it.name)}?`,
    action: 'Disable',
    content: () =>
      h('p', 'Its connections end, and it cannot connect until you enable it. Its sessions stay.'),
    run: () => change(page, `${name(it.name)} is disabled.`, 'POST', pathOf(it, '/disable')),
  })

/** @param {User} it @param {Page} page */
const renew = (it, page) =>
  dialog({
    title: `New password for ${name(it.name)}`,
    action: 'Create it',
    content: () => [
      h('p', 'The old password works until the device first uses the new one.'),
      checkbox('Revoke the old password now, and end its connections', { name: 'revoke' }),
    ],
    async run(form) {
      const answer = await page.act('POST', pathOf(it, '/password'), { revoke: form.has('revoke') })
      if (answer) page.remember({ renewed: { ...answer, user: it.name } })
      return answer !== undefined
    },
  })

/** @param {User} it @param {Page} page */
const edit = (it, page) =>
  dialog({
    title: `Roles of ${name(it.name)}`,
    action: 'Save',
    content: () => [
      field(
        'Roles',
        h('input', {
          name: 'roles',
          value: it.roles?.join(', ') ?? '',
          autocomplete: 'off',
          spellcheck: false,
        }),
      ),
      h('p.soft', 'Separate them by commas. Their rules are checked in this order.'),
      field(
        'Attributes',
        h('textarea.mono', {
          name: 'attributes',
          value: attributesOf(it).join('\n'),
          placeholder: 'site=oslo',
          spellcheck: false,
        }),
      ),
      h('p.soft', 'One in each line. A rule can use them in its topics, as in sites/%{site}/#.'),
    ],
    run(form) {
      /** @param {string} key @param {RegExp} separator */
      const items = (key, separator) =>
        String(form.get(key))
          .split(separator)
          .map((text) => text.trim())
          .filter(Boolean)
      // An attribute without a value is removed, unless a later one sets it again.
      const removed = Object.keys(it.attributes ?? {}).map((key) => `${key}=`)
      const body = {
        role: items('roles', /,/),
        attribute: [...removed, ...items('attributes', /\n/)],
        version: it.version,
      }
      return change(page, 'Saved.', 'POST', pathOf(it), body)
    },
  })
