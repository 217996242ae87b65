import { get, maybe } from '../api.js'
import { h } from '../dom.js'
import { age, brief, bytes, count, name, plural, rate } from '../format.js'
import { openListeners } from '../parts/broker-faults.js'
import { button, choice, field, linkButton, onSubmit, select } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { options, tabHead } from '../parts/head.js'
import { searchField } from '../parts/search.js'
import { state } from '../parts/state.js'
import { table, tableRow } from '../parts/table.js'
import { attention, losesNow } from '../parts/trouble.js'
import { whyAnyClient } from '../parts/why.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/clients'>['items'][number]} Client */
/** @typedef {Answer<'/trouble'>['items'][number]} Trouble */

const perPage = 50

/** The orders, with their names in the list of choices. */
const orders = {
  queued: 'waiting messages',
  rate_in: 'messages from it',
  rate_out: 'messages to it',
  inflight: 'unacknowledged',
  bytes: 'held bytes',
  subscriptions: 'subscriptions',
  newest: 'latest change',
  oldest: 'longest unchanged',
  client_id: 'name',
}

export default view({
  title: 'Clients',
  style: true,
  needs: (at) => ({
    stats: get('/stats'),
    troubles: maybe(get('/trouble')),
    listeners: maybe(get('/listeners')),
    clients: get('/clients', {
      match: at.get('match'),
      state: at.get('state'),
      sort: at.get('sort') ?? 'queued',
      cursor: at.get('cursor'),
      limit: perPage,
    }),
  }),
  draw({ stats, troubles, listeners, clients }, page) {
    const away = Math.max(0, stats.sessions - stats.connected)
    if (!stats.sessions && !stats.connected)
      return [
        tabHead('No client is connected'),
        attention(troubles?.items ?? [], page),
        first(listeners, page),
        whyAnyClient(page),
      ]
    return [
      tabHead(plural(stats.connected + away, 'client'), {
        lead: [h('span', `${count(stats.connected)} connected`), h('span', `${count(away)} away`)],
        actions: page.may('operate') && away > 0 && button('End old sessions…', () => purge(page)),
      }),
      attention(troubles?.items ?? [], page),
      search(page),
      clients.items.length ? clientTable(clients.items, troubles?.items ?? [], page) : noMatch(page),
      pages(clients, page),
      whyAnyClient(page),
    ]
  },
})

/** @param {Answer<'/listeners'> | undefined} listeners @param {Page} page */
const first = (listeners, page) =>
  h(
    'div.empty',
    listeners && h('p', openListeners(listeners)),
    page.may('admin') &&
      h('p', h('a', { href: page.link('add') }, 'Add a device'), ' to get its settings and its password.'),
    h('p', 'If the broker asks for no password, this connects a client on its machine:'),
    h('pre', "myelin sub -t 'home/#' -v"),
  )

/** @param {Page} page */
const noMatch = (page) =>
  h(
    'p.empty',
    'No client matches. ',
    linkButton('Show all', () => page.choose({ match: '', state: '', cursor: '', from: '' })),
  )

/** @param {Page} page */
const search = (page) =>
  h(
    'form.search',
    { role: 'search', key: 'search', submit: onSubmit() },
    searchField(page, {
      label: 'Search clients',
      placeholder: 'Name, user or address',
      also: { cursor: '', from: '' },
    }),
    options('State', page.at.get('state') ?? 'all', ['all', 'connected', 'away'], (value) =>
      page.choose({ state: value === 'all' ? '' : value, cursor: '', from: '' }),
    ),
    choice('Most first', page.at.get('sort') ?? 'queued', orders, (order) => sortBy(page, order)),
  )

/** @param {Page} page @param {string} order */
const sortBy = (page, order) => page.choose({ sort: order === 'queued' ? '' : order, cursor: '', from: '' })

/** @type {[string, string, string?][]} text, class and order of each column */
const columns = [
  ['Client', '', 'client_id'],
  ['State', '', 'newest'],
  ['User', 'roomy'],
  ['Address', 'roomy'],
  ['Subscriptions', 'number roomy', 'subscriptions'],
  ['From it', 'number roomy', 'rate_in'],
  ['in all', 'number wide'],
  ['To it', 'number roomy', 'rate_out'],
  ['in all', 'number wide'],
  ['Waiting', 'number', 'queued'],
  ['Holds', 'number roomy', 'bytes'],
]

/** @param {Client[]} all @param {Trouble[]} troubles @param {Page} page */
function clientTable(all, troubles, page) {
  const sort = page.at.get('sort') ?? 'queued'
  const most = Math.max(...all.map((client) => client.queued), 1)
  const losing = new Set(troubles.filter((it) => losesNow(it, page.now)).map((it) => it.client_id))
  const direction = sort === 'client_id' ? 'ascending' : 'descending'
  const headings = columns.map(([text, kind, order]) =>
    h(
      'th',
      { scope: 'col', class: kind, ariaSort: order === sort ? direction : undefined },
      order ? linkButton(text, () => sortBy(page, order)) : text,
    ),
  )
  return table('clients', headings, all, (it) => row(it, losing.has(it.client_id), most, page))
}

/** @param {Client} it @param {boolean} losing @param {number} most @param {Page} page */
const row = (it, losing, most, page) =>
  tableRow(
    { key: it.client_id, class: losing ? 'failing' : '' },
    h('a.name.mono', { href: page.link('client', { id: it.client_id }) }, name(it.client_id, 60)),
    h('td', stateOf(it, losing, page.now)),
    h('td.name.roomy', name(it.user ?? '', 40)),
    h('td.roomy.mono.soft', host(it.address)),
    h('td.number.roomy', count(it.subscriptions)),
    h('td.number.roomy', it.rate_in ? rate(it.rate_in) : ''),
    h('td.number.wide.soft', it.publish_in ? brief(it.publish_in) : ''),
    h('td.number.roomy', it.rate_out ? rate(it.rate_out) : ''),
    h('td.number.wide.soft', it.publish_out ? brief(it.publish_out) : ''),
    h(
      'td.number.queue',
      it.queued > 0 && [
        it.queued > most / 50 &&
          h('meter', { class: losing ? 'fail' : '', max: most, value: it.queued, ariaLabel: 'Waiting' }),
        count(it.queued),
      ],
    ),
    h('td.number.roomy', it.bytes ? bytes(it.bytes) : ''),
  )

/** @param {Client} it @param {boolean} losing @param {Date} now */
function stateOf(it, losing, now) {
  const time = age(it.since, now)
  if (losing) return state('failing', 'loses messages')
  return it.connected ? state('ok', time) : state('silent', `away ${time}`)
}

/** An address without its port, which says nothing. @param {string} [address] */
export const host = (address = '') => address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')

/** @param {Answer<'/clients'>} clients @param {Page} page */
function pages(clients, page) {
  const from = Number(page.at.get('from')) || 0
  if (!from && !clients.next) return null
  /** @type {string[]} cursors of the pages before this one */
  const before = page.memory.before ?? []
  return h(
    'p.pages',
    { key: 'pages' },
    h('span', `${count(from + 1)} to ${count(from + clients.items.length)}`),
    from > 0 &&
      button(before.length || from <= perPage ? 'Back' : 'First page', () => {
        const cursor = before.pop() ?? ''
        page.choose({ cursor, from: cursor ? from - perPage : '' })
      }),
    clients.next &&
      button('Next', () => {
        page.memory.before = [...before, page.at.get('cursor') ?? '']
        page.choose({ cursor: clients.next, from: from + clients.items.length })
      }),
  )
}

const ages = { '2160h': '90 days', '720h': '30 days', '168h': '7 days', '24h': '1 day' }

/** Ends sessions of clients that have been away for long. It counts them first. @param {Page} page */
function purge(page) {
  let age = '720h'
  /** @type {{ count: number, bytes: number } | undefined} */
  let gone
  const look = async (/** @type {() => void} */ redraw) => {
    gone = undefined
    const asked = age
    const answer = await page.act('DELETE', `/sessions?away_for=${age}&dry_run=true`)
    if (asked === age) gone = answer
    redraw()
  }
  let asked = false
  dialog({
    title: 'End old sessions',
    action: 'End them',
    danger: true,
    content(redraw) {
      if (!asked) {
        asked = true
        look(redraw)
      }
      return [
        field(
          'Of clients that have been away for',
          select(ages, { value: age }, (value) => {
            age = value
            look(redraw)
          }),
        ),
        h(
          'p',
          { role: 'status' },
          !gone
            ? 'Counting…'
            : gone.count
              ? [
                  h('b', `${plural(gone.count, 'session')} with ${bytes(gone.bytes)} of waiting messages`),
                  ' will be deleted, with their subscriptions. You cannot undo this.',
                ]
              : 'There are none.',
        ),
      ]
    },
    async run() {
      if (!gone) return false // it still counts
      if (!gone.count) return true
      const done = await page.act('DELETE', `/sessions?away_for=${age}`)
      if (done) page.say(`${plural(done.count, 'session')} ended.`)
      return done !== undefined
    },
  })
}
