// Removes a device, after a dialog that lists what goes and what stays.
import { address } from '../api.js'
import { h } from '../dom.js'
import { count, name, plural } from '../format.js'
import { change } from '../parts/access.js'
import { dialog } from '../parts/dialog.js'

/** @import { Page } from '../view.js' */
/** @import { Device } from './device.js' */

/**
 * @typedef {object} Removal
 * @property {string} digest
 * @property {string} [user]
 * @property {string[]} [lose_login]
 * @property {string[]} [devices]
 * @property {string[]} [sessions]
 * @property {string[]} [watches]
 * @property {string[]} [rules]
 * @property {string[]} [public]
 * @property {number} [values]
 * @property {string[]} [retained]
 * @property {string[]} [discovery]
 * @property {string} [kept_user]
 * @property {string[]} [kept_rules]
 * @property {string[]} [kept_topics]
 * @property {string} [note]
 */

/** A longer list is folded. */
const fewNames = 3

/** @param {Device} it @param {Page} page */
export async function removeDevice(it, page) {
  /** @param {Record<string, string | boolean>} params */
  const path = (params) => address('/devices/{device}', { device: it.id, ...params })
  /** @type {Removal | undefined} */
  const plan = await page.act('DELETE', path({ dry_run: true }))
  if (!plan) return
  dialog({
    title: `Remove ${name(it.name)}?`,
    action: 'Remove',
    danger: true,
    content: () => h('div.removal', loseLogin(plan.lose_login), deleted(plan), kept(plan), notes(plan)),
    async run() {
      const done = await change(page, `Removed ${name(it.name)}.`, 'DELETE', path({ expect: plan.digest }))
      if (done) location.hash = page.link('devices')
      else await removeDevice(it, page) // the list may have changed
    },
  })
}

/** @param {string[] | undefined} clients */
const loseLogin = (clients) =>
  clients &&
  h('section', h('h3', `${plural(clients.length, 'client')} will lose their login`), names(clients))

/** @param {Removal} it */
function deleted(it) {
  const items = [
    it.user && h('li', 'The user ', h('span.name', name(it.user))),
    group(
      it.devices?.map((id) => id.replace(/^\w+:/, '')),
      (n) => `${plural(n, 'device')} behind it`,
    ),
    group(it.sessions, (n) => `${plural(n, 'session')}, with any queued messages`),
    group(it.watches, (n) => (n === 1 ? '1 watch' : `${count(n)} watches`)),
    group(it.rules, (n) => plural(n, 'rule')),
    group(it.public, (n) => `${plural(n, 'entry', 'entries')} on the status page`),
    it.values && h('li', plural(it.values, 'current value')),
    group(it.retained, (n) => plural(n, 'retained message')),
    group(it.discovery, (n) => `${plural(n, 'discovery message')}, so Home Assistant forgets it too`),
  ].filter(Boolean)
  return items.length > 0 && h('section', h('h3', 'This deletes'), h('ul', items))
}

/** @param {Removal} it */
const kept = (it) =>
  h(
    'section',
    h('h3', 'This keeps'),
    h(
      'ul',
      it.kept_user && h('li', 'The shared user ', h('span.name', name(it.kept_user))),
      group(it.kept_rules, (n) => `${plural(n, 'rule')} for several devices`),
      group(it.kept_topics, (n) => `${plural(n, 'topic')} that other devices use`),
      h('li', 'Its messages in the history'),
    ),
  )

/** @param {Removal} it */
const notes = (it) => h('p', it.note && `${it.note} `, 'You cannot undo this.')

/** @param {string[] | undefined} all @param {(count: number) => string} title */
const group = (all, title) =>
  all &&
  h(
    'li',
    all.length > fewNames
      ? h('details', h('summary', title(all.length)), names(all))
      : [title(all.length), names(all)],
  )

/** @param {string[]} all */
const names = (all) => h('p.name.soft', all.map((one) => name(one)).join(', '))
