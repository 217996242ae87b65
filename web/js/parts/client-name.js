// A client goes by the name of its device, because many client IDs are random.
import { address } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { clientLink } from './links.js'
import { ask, every } from './question.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

const busiestDevices = address('/devices', { flat: true, sort: 'messages', limit: 1000 })

/** The name of the device with a client ID, or else the ID. @param {Page} page @param {string} id */
export function clientName(page, id) {
  const seconds = page.memory.clientNames?.answer?.total > 100 ? 60 : 10
  /** @type {Partial<Answer<'/devices'>> | undefined} */
  const list = ask(page, busiestDevices, every(seconds, page), 'clientNames').answer
  return list?.items?.find((it) => it.client_id === id)?.name ?? id
}

/** Leads to the device or the forward with a client ID. A caller of the API has no page. @param {Page} page @param {string} id */
export function namedClientLink(page, id) {
  const [, prefix, rest] = /^(\$api\/|\$forward\/|\$(?=leaf$))(.*)$/s.exec(id) ?? []
  if (!prefix) return clientLink(page, id, clientName(page, id))
  if (prefix === '$api/') return h('span.name', `${name(rest)} (API)`)
  return h('a.name', { href: page.link('forwards') }, `${name(rest)} (forward)`)
}
