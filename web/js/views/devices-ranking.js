// The sort orders of the device list that rank clients by traffic, queues or sessions.
import { get } from '../api.js'
import { h } from '../dom.js'
import { age, bytes, count, name, rate } from '../format.js'
import { button } from '../parts/controls.js'
import { host, shortState } from '../parts/device.js'
import { namedClientLink } from '../parts/client-name.js'
import { column, table, tableRow } from '../parts/table.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/clients'>['items'][number]} Client */

/**
 * For each sort order: its label, its column title, and a function that formats a client's value.
 *
 * @type {Record<string, [string, string, (it: Client, now: Date) => string]>}
 */
const rankings = {
  rate_in: ['Sends fastest', 'From device', (it) => rate(it.rate_in ?? 0)],
  rate_out: ['Receives fastest', 'To device', (it) => rate(it.rate_out ?? 0)],
  inflight: ['Most unacknowledged', 'Unacknowledged', (it) => count(it.inflight)],
  bytes: ['Queue size', 'Queue size', (it) => bytes(it.bytes)],
  subscriptions: ['Most subscriptions', 'Subscriptions', (it) => count(it.subscriptions)],
  oldest: ['Longest unchanged', 'Since', (it, now) => age(it.since, now)],
}

export const rankingNames = Object.fromEntries(
  Object.entries(rankings).map(([order, [text]]) => [order, text]),
)

/** @param {{ match: string | null, show: string, limit: number }} selection @param {URLSearchParams} at */
export const rankingQuery = ({ match, show, limit }, at) =>
  get('/clients', {
    match,
    state: { online: 'connected', offline: 'away' }[show],
    sort: at.get('sort'),
    cursor: at.get('cursor'),
    limit,
  })

/** @param {Answer<'/clients'>} clients @param {Page} page */
export function ranking({ items, next }, page) {
  const [, title, number] = rankings[page.at.get('sort') ?? '']
  /** @param {Client} it */
  const row = (it) =>
    tableRow(
      { key: it.client_id },
      namedClientLink(page, it.client_id),
      h('td.how', shortState({ state: it.connected ? 'online' : 'offline', since: it.since }, page.now)),
      h('td.latest.soft.name', name([it.client_id, host(it.address)].filter(Boolean).join(' · '), 100)),
      h('td.number', number(it, page.now)),
    )
  return [
    h('p.only.soft', 'This sort order lists every client that is connected or has a session.'),
    table(
      'listing ranking',
      ['Device', 'State', 'Client ID and address', column(title, 'number')],
      items,
      row,
    ),
    h(
      'p.pages',
      { key: 'pages' },
      page.at.has('cursor') && button('First page', () => page.choose({ cursor: '' }), { key: 'first' }),
      next && button('Next', () => page.choose({ cursor: next }), { key: 'next' }),
    ),
  ]
}
