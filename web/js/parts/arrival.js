// Whether the clients of a user have connected, and why not.
import { get, later } from '../api.js'
import { h } from '../dom.js'
import { age, name } from '../format.js'
import { openListeners } from './broker-faults.js'
import { clientLink } from './links.js'
import { plainOffer } from './plain.js'
import { mark } from './state.js'
import { ago } from './time.js'
import { cause } from './trouble.js'

/** @import { Answer } from '../api.js' */
/** @import { Answers, Page } from '../view.js' */
/** @typedef {Answer<'/ends'>['items'][number]} End */

const mostShown = 5 // clients
const recent = 10 * 60_000 // ms for which another refused client is suggested as possibly this device

/** The queries that the function `arrival` needs. @param {string} user */
export const arrivalNeeds = (user) => ({
  clients: later(get('/clients', { user, state: 'connected', limit: mostShown })),
  ends: later(get('/ends', { limit: 200 })),
  listeners: later(get('/listeners')),
  seen: later(get('/access/seen', { user })),
})

/**
 * @param {string} user
 * @param {Partial<Answers<ReturnType<typeof arrivalNeeds>>>} answers
 * @param {Page} page
 */
export function arrival(user, answers, page) {
  const { clients, ends, listeners, seen } = answers
  if (!clients || !ends) return h('p.soft', '…')
  const since = seen?.at ? Date.parse(seen.at) : 0 // ignore failures before the last successful login
  const own = ends.items.find((it) => it.user === user && Date.parse(it.at) >= since)
  const other = ends.items.find(
    (it) =>
      it.refused &&
      Date.parse(it.at) >= since &&
      it.user !== user &&
      page.now.getTime() - Date.parse(it.at) < recent,
  )
  return h(
    'div.arrival',
    { role: 'status', key: 'arrival' },
    clients.items.length
      ? [clients.items.map((it) => connected(it, page)), clients.next && h('p.soft', 'And more.')]
      : [
          own
            ? ended(own, page)
            : seen?.at
              ? visited(seen.at, seen, page)
              : h(
                  'p',
                  mark('silent'),
                  h('b', 'Not connected yet.'),
                  ' This updates as soon as the device connects.',
                ),
          other && (!own || Date.parse(other.at) > Date.parse(own.at)) && stranger(other, page),
          !own &&
            !since &&
            listeners &&
            h(
              'p.soft',
              'If nothing happens, check the address and port on the device. ',
              openListeners(listeners),
            ),
        ],
  )
}

/** @param {Answer<'/clients'>['items'][number]} it @param {Page} page */
const connected = (it, page) =>
  h(
    'p',
    mark('ok'),
    h('b', 'Online'),
    ` for ${age(it.since, page.now)} as `,
    clientLink(page, it.client_id),
    ' from ',
    h('code.name', name(it.address ?? '')),
  )

/** @param {string} at @param {Answer<'/access/seen'>} it @param {Page} page */
const visited = (at, it, page) =>
  h(
    'p',
    mark('ok'),
    h('b', 'Connected'),
    ' ',
    ago(at, page.now),
    ' as ',
    h('b.name', name(it.client_id ?? '')),
    ' from ',
    h('code.name', name(it.address ?? '')),
    ', then disconnected.',
  )

/** @param {End} it @param {Page} page */
const ended = (it, page) =>
  h(
    'p',
    mark('warning'),
    h('b', it.refused ? 'Connection refused' : 'Connection closed'),
    ' ',
    attempt(it, page),
  )

/**
 * Shows a refused connection that may be this device, although its user name is different or unknown.
 *
 * @param {End} it
 * @param {Page} page
 */
const stranger = (it, page) =>
  h(
    'p',
    mark('warning'),
    h('b', 'Is this the device?'),
    ' A client ',
    it.user && ['with username ', h('b.name', name(it.user, 60)), ' '],
    'was refused ',
    attempt(it, page),
  )

/** Shows the time, the address and the cause of a failed connection. @param {End} it @param {Page} page */
const attempt = (it, page) => [
  ago(it.at, page.now),
  ', at ',
  h('code.name', name(it.address)),
  ': ',
  h('span.name', name(cause(it), 300)),
  ' ',
  plainOffer(cause(it), it.user, page),
]
