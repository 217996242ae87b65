// What a device may do, what it was denied, and the settings with which it connects.
import { h } from '../dom.js'
import { count, name } from '../format.js'
import { deniedTopics } from '../parts/allow.js'
import { linkButton } from '../parts/controls.js'
import { withPassword } from '../parts/password.js'
import { copyButton, loginFields, pasteText } from '../parts/secret.js'
import { attributesOf, editRoles, renewPassword } from './device-actions.js'
import { block } from './device-block.js'

/** @import { Page } from '../view.js' */
/** @import { Device, User } from './device.js' */

const fewRights = 3

/** @param {Device} it @param {User | undefined} user @param {Page} page */
export function rights(it, user, page) {
  if (!page.may('admin')) return null
  const { publish = [], subscribe = [], except = [] } = it.settings ?? {}
  const all = [
    ...publish.map((filter) => [subscribe.includes(filter) ? 'Publish and subscribe' : 'Publish', filter]),
    ...subscribe.filter((filter) => !publish.includes(filter)).map((filter) => ['Subscribe', filter]),
  ]
  const shown = page.memory.rights === it.id ? all : all.slice(0, fewRights)
  const check = page.link('access', { client: it.client_id, user: it.user })
  return block(
    'rights',
    'Permissions',
    user?.stored && linkButton('Change', () => editRoles(user, page)),
    it.parent &&
      it.stored &&
      h(
        'p.note',
        'These permissions are shared by all clients of ',
        h('b.name', name(it.user ?? '', 60)),
        '.',
      ),
    h(
      'ul',
      [...shown, ...except.map((filter) => ['Except', filter])].map(([verb, filter]) =>
        h('li', h('p', `${verb} `, h('code.name', name(filter, 200)))),
      ),
    ),
    h(
      'p.note.links',
      it.settings && !all.length && h('span', 'No rule grants access to any topic.'),
      all.length > shown.length &&
        linkButton(`${count(all.length - shown.length)} more`, () => page.remember({ rights: it.id })),
      !it.settings && h('a', { href: check }, 'Check a topic against the rules'),
    ),
    user && userFacts(user, page),
    deniedTopics(it, page),
  )
}

/** @param {User} it @param {Page} page */
export function userFacts(it, page) {
  const roles = it.roles?.map((role, i) => [
    i > 0 && ', ',
    h('a.name', { href: page.link('access', { match: role }) }, name(role)),
  ])
  const all = {
    Roles: roles?.length ? roles : 'none',
    Attributes: name(attributesOf(it).join(', '), 1000),
    'Required client ID': name(it.client_id ?? ''),
    Login: it.stored
      ? it.plain && 'also without TLS'
      : `from a file${it.password ? '' : ', without a password'}`,
    Password: it.old_password && 'The old password still works, until the device first uses the new one.',
  }
  return h(
    'dl.facts',
    Object.entries(all).map(([label, value]) => value && h('div', h('dt', label), h('dd.name', value))),
  )
}

/**
 * Shows a device's connection settings. The broker cannot recover a password, so the complete settings can be copied
 * only after a new password is created.
 *
 * @param {Device} it
 * @param {User | undefined} user
 * @param {Page} page
 */
export function settings({ settings: login, kind_title: kind }, user, page) {
  if (!login) return null
  const renewed =
    page.memory.renewed?.user === login.user ? withPassword(login, page.memory.renewed) : undefined
  return block(
    'login-settings',
    'Device settings',
    renewed?.settings && copyButton(renewed.settings, page, kind ? `Copy for ${kind}` : 'Copy all'),
    loginFields(login, page, user?.stored && linkButton('Replace…', () => renewPassword(user, page))),
    login.settings &&
      h(
        'details',
        h('summary', 'As text to paste'),
        !renewed &&
          h(
            'p.note',
            'Replace PASSWORD with the device’s password, or click Replace… to generate a new one.',
          ),
        pasteText(renewed ?? login, page),
      ),
  )
}
