// Whether the clients of a user are connected, why not, and which topics they are denied.
import { address, get, later } from '../api.js'
import { h } from '../dom.js'
import { age, name } from '../format.js'
import { change } from './access.js'
import { openListeners } from './broker-faults.js'
import { button } from './controls.js'
import { dialog } from './dialog.js'
import { clientLink } from './links.js'
import { visible } from './payload.js'
import { rulesText } from './rules.js'
import { mark } from './state.js'
import { watching, watchingNeeds } from './stored.js'
import { plainTable, tableRow } from './table.js'
import { ago } from './time.js'
import { cause } from './trouble.js'

/** @import { Answer } from '../api.js' */
/** @import { Answers, Page } from '../view.js' */
/** @typedef {Answer<'/access/denied'>['items'][number]} Denied */
/** @typedef {Answer<'/ends'>['items'][number]} End */

const mostShown = 5 // clients
const recent = 10 * 60_000 // ms in which the failure of another client may be that of this device

/** The queries whose answers arrival takes. @param {string} user */
export const arrivalNeeds = (user) => ({
  clients: later(get('/clients', { user, state: 'connected', limit: mostShown })),
  ends: later(get('/ends', { limit: 200 })),
  denied: later(get('/access/denied', { user })),
  listeners: later(get('/listeners')),
  seen: later(get('/access/seen', { user })),
  ...watchingNeeds(),
})

/**
 * @param {string} user
 * @param {Partial<Answers<ReturnType<typeof arrivalNeeds>>>} answers
 * @param {Page} page
 * @param {boolean} stored whether the page can give the user further rules
 */
export function arrival(user, answers, page, stored) {
  const { clients, ends, denied, listeners, seen } = answers
  if (!clients || !ends) return h('p.soft', '…')
  const since = seen?.at ? Date.parse(seen.at) : 0 // what went wrong before a success is over
  const own = ends.items.find((it) => it.user === user && Date.parse(it.at) >= since)
  const other = ends.items.find(
    (it) =>
      it.refused &&
      Date.parse(it.at) >= since &&
      it.user !== user &&
      page.now.getTime() - Date.parse(it.at) < recent,
  )
  return [
    h(
      'div.arrival',
      { role: 'status' },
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
                    ' This changes as soon as it connects.',
                  ),
            other && (!own || Date.parse(other.at) > Date.parse(own.at)) && stranger(other, page),
            !own &&
              !since &&
              listeners &&
              h(
                'p.soft',
                'If nothing happens, check the address and the port in the device. ',
                openListeners(listeners),
              ),
          ],
    ),
    stored && watching(user, answers, page),
    denied &&
      denied.items.length > 0 && [
        h('h3', 'Denied topics'),
        // The order stays while the device repeats them, so that no button moves under the pointer.
        plainTable(
          denied.items.toSorted((a, b) => a.topic.localeCompare(b.topic) || a.action.localeCompare(b.action)),
          (it) =>
            tableRow(
              { key: `${it.action} ${it.topic}` },
              [
                `${it.action} `,
                h('code.name', name(it.topic)),
                it.rule !== 'no rule' && h('p.small.soft.name', `by ${name(it.rule)}`),
              ],
              h('td.soft.number.roomy', ago(it.last, page.now)),
              h(
                'td.number',
                stored && it.rule === 'no rule' && button('Allow…', () => allow(user, it, page)),
              ),
            ),
        ),
      ],
  ]
}

/** @param {Answer<'/clients'>['items'][number]} it @param {Page} page */
const connected = (it, page) =>
  h(
    'p',
    mark('ok'),
    h('b', 'Connected'),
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
    h('b', 'It connected'),
    ' ',
    ago(at, page.now),
    ' as ',
    h('b.name', name(it.client_id ?? '')),
    ' from ',
    h('code.name', name(it.address ?? '')),
    ', and has disconnected.',
  )

/** @param {End} it @param {Page} page */
const ended = (it, page) =>
  h(
    'p',
    mark('warning'),
    h('b', it.refused ? 'It was refused' : 'Its connection ended'),
    ' ',
    attempt(it, page),
  )

/** A connection that failed before its user name was known, or with another one. @param {End} it @param {Page} page */
const stranger = (it, page) =>
  h(
    'p',
    mark('warning'),
    h('b', 'Is this the device?'),
    ' A client ',
    it.user && ['with the user name ', h('b.name', name(it.user, 60)), ' '],
    'was refused ',
    attempt(it, page),
  )

/** When, from where, and why. @param {End} it @param {Page} page */
const attempt = (it, page) => [
  ago(it.at, page.now),
  ', at ',
  h('code.name', name(it.address)),
  ': ',
  h('span.name', name(cause(it), 300)),
]

/** Shows the rule that would allow a topic, and saves it if the visitor agrees. @param {string} user @param {Denied} it @param {Page} page */
async function allow(user, { action, topic }, page) {
  const path = address('/access/users/{user}/allow', { user })
  const proposal = await page.act('POST', path, { action, topic, dry_run: true })
  if (!proposal) return
  dialog({
    title: `Allow ${name(user, 60)} to ${action}?`,
    action: 'Save the rule',
    content: () => [
      h('p', 'This rule is added to the role ', h('b.name', name(proposal.role)), ':'),
      h('pre.name', visible(rulesText(proposal.rule))),
      action === 'subscribe' && h('p.soft', 'The device must subscribe again. Most do when they reconnect.'),
    ],
    run: () => change(page, 'The rule is saved.', 'POST', path, { action, topic }),
  })
}
