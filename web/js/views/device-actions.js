// The actions on a device's page, for its client and for its stored user.
import { address } from '../api.js'
import { h } from '../dom.js'
import { bytes, name, plural } from '../format.js'
import { change, remove } from '../parts/access.js'
import { button, checkbox, field } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { menu } from '../parts/menu.js'
import { allowPlain, requireTLS } from '../parts/plain.js'
import { publish } from '../parts/publish.js'
import { keepPassword } from '../parts/unsaved.js'
import { removeDevice } from './device-removal.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @import { Device, User } from './device.js' */

/**
 * @param {object} it
 * @param {Device} [it.device]
 * @param {{ client_id: string, connected?: boolean }} [it.client] if it is connected or has a session
 * @param {string} [it.id] the client ID, even if there is no session
 * @param {User} [it.user]
 * @param {Page} page
 */
export function actions({ device, client, id, user }, page) {
  const operate = page.may('operate')
  const watched = device?.type === 'user' ? { user: device.name } : id !== undefined && { client: id }
  return [
    operate &&
      device &&
      button('Send a message…', () => publish(page, commandTopic(device), device.id), { key: 'send' }),
    menu('More', [
      device && id !== undefined && ['Connection details', () => page.choose({ details: 1 })],
      page.may('admin') && watched && ['Watch packets', () => (location.hash = page.link('wire', watched))],
      operate && client?.connected && ['Disconnect', () => disconnect(client.client_id, page)],
      operate && client && ['End session…', () => end(client.client_id, page)],
      ...(user?.stored ? ofUser(user, device, page) : []),
      device?.removal && ['Remove…', () => removeDevice(device, page)],
    ]),
  ]
}

/** What all devices of a kind subscribe to. A message there would reach every one of them. */
const sharedFilters =
  /^(esphome\/(discover|ping\/)|cmnd\/tasmotas\/|shellies\/command$|homeassistant\/status$)/

/** Suggests a topic, or a topic prefix, for sending a command to the device. @param {Device} it */
function commandTopic(it) {
  if (it.type === 'zigbee') return `${it.topic}/set`
  const own = it.subscriptions.filter(({ filter }) => !sharedFilters.test(filter))
  const filter = own[0]?.filter ?? it.settings?.subscribe?.[0] ?? `${it.name}/`
  return filter.replace(/^\$share\/[^/]+\//, '').replace(/[+#].*/s, '')
}

/** @param {string} id @param {Page} page */
const disconnect = (id, page) =>
  change(
    page,
    'Disconnected. The client may reconnect.',
    'POST',
    address('/clients/{client_id}/disconnect', { client_id: id }),
    {},
  )

/** @param {string} id @param {Page} page */
async function end(id, page) {
  /** @type {Answer<'/clients/{client_id}'> | undefined} */
  const it = await page.act('GET', address('/clients/{client_id}', { client_id: id }))
  if (!it) return
  const held = it.queued + it.inflight
  dialog({
    title: 'End this session?',
    action: 'End session',
    danger: true,
    content: () => [
      h('p.name.mono', name(id)),
      h(
        'p',
        'This deletes the session with all that it holds, currently ',
        h(
          'b',
          held > 0 ? `${plural(held, 'message')} (${bytes(it.bytes)}) not yet delivered` : 'no messages',
        ),
        ', and ',
        h('b', plural(it.subscriptions, 'subscription')),
        '. You cannot undo this.',
      ),
      it.connected && h('p', 'The client will be disconnected. If it reconnects, it starts a new session.'),
    ],
    async run() {
      const path = address('/sessions/{client_id}', { client_id: id, disconnect: it.connected })
      const done = await change(page, 'Session ended.', 'DELETE', path)
      if (done) location.hash = page.link('devices')
      return done
    },
  })
}

/** @param {User} it @param {string} [operation] */
const pathOf = (it, operation = '') => address(`/access/users/{user}${operation}`, { user: it.name })

/** @param {User} it */
export const attributesOf = (it) =>
  Object.entries(it.attributes ?? {}).map(([key, value]) => `${key}=${value}`)

/** @param {User} it @param {Device | undefined} device @param {Page} page @returns {[string, () => unknown][]} */
const ofUser = (it, device, page) => [
  ['Roles…', () => editRoles(it, page)],
  ['New password…', () => renewPassword(it, page)],
  it.plain
    ? ['Require TLS…', () => requireTLS(it.name, page)]
    : ['Allow without TLS…', () => allowPlain(it.name, page)],
  it.disabled
    ? ['Enable', () => change(page, `${name(it.name)} may connect again.`, 'POST', pathOf(it, '/enable'))]
    : ['Disable…', () => disable(it, device, page)],
  ['Remove only the user…', () => removeUser(it, page)],
]

/** @param {User} it @param {Device | undefined} device @param {Page} page */
const disable = (it, device, page) =>
  dialog({
    title: `Disable ${name(it.name)}?`,
    action: 'Disable',
    content: () => [
      h(
        'p',
        'The user will be disconnected and cannot connect until you enable it again. Its sessions are kept.',
      ),
      device && stayingProbes(device),
    ],
    run: () => change(page, `${name(it.name)} is disabled.`, 'POST', pathOf(it, '/disable')),
  })

/** A gateway may only be getting another user. @param {User} it @param {Page} page */
const removeUser = (it, page) =>
  remove(page, {
    what: `the user ${name(it.name)}`,
    effect:
      'The user’s connections will be closed, and its sessions and queued messages deleted. ' +
      'Unless it is a gateway, so are its values, watch and rules for stale values. Retained messages stay.',
    path: pathOf(it),
    then: () => (location.hash = page.link('devices')),
  })

/** @param {Device} it */
function stayingProbes(it) {
  const own = [it.alert?.probe, ...(it.rules ?? []).map((rule) => rule.probe)].flatMap((one) => one ?? [])
  if (own.length === 0 && !it.children) return undefined
  return h(
    'p.name',
    it.children ? 'Its watches and rules, and those of its devices,' : 'Its watches and rules',
    ' stay and may send alerts',
    own.length > 0 && `: ${own.map((one) => name(one)).join(', ')}`,
    '. To delete them too, remove the device.',
  )
}

/** @param {User} it @param {Page} page */
export const renewPassword = (it, page) =>
  dialog({
    title: `New password for ${name(it.name)}`,
    action: 'Create password',
    content: () =>
      it.disabled
        ? h('p', 'The user is disabled, so the old password ends now.')
        : [
            h('p', 'The old password works until the device first uses the new one.'),
            checkbox('Revoke the old password now and close its connections', { name: 'revoke' }),
          ],
    async run(form) {
      const answer = await page.act('POST', pathOf(it, '/password'), { revoke: form.has('revoke') })
      if (!answer) return false
      keepPassword(it.name, answer.password)
      page.remember({ renewed: { ...answer, user: it.name } })
      setTimeout(() => scrollTo(0, 0)) // after the dialog has returned the focus
      return true
    },
  })

/** @param {User} it @param {Page} page */
export const editRoles = (it, page) =>
  dialog({
    title: `Roles for ${name(it.name)}`,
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
      h('p.soft', 'Separate roles with commas. Their rules are checked in this order.'),
      field(
        'Attributes',
        h('textarea.mono', {
          name: 'attributes',
          value: attributesOf(it).join('\n'),
          placeholder: 'site=oslo',
          spellcheck: false,
        }),
      ),
      h('p.soft', 'One per line. Rules can use attributes in topics, as in sites/%{site}/#.'),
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
