// The connection of a device in detail: its rates, its limits, its subscriptions, and why connections ended.
import '../charts/rates.js'
import { address, get, later } from '../api.js'
import { h } from '../dom.js'
import { asSentence, brief, bytes, clock, count, name, plural, rate } from '../format.js'
import { remove } from '../parts/access.js'
import { linkButton } from '../parts/controls.js'
import { host } from '../parts/device.js'
import { section } from '../parts/head.js'
import { plainOffer } from '../parts/plain.js'
import { mark } from '../parts/state.js'
import { plainTable, tableRow } from '../parts/table.js'
import { ago, time } from '../parts/time.js'
import { cause } from '../parts/trouble.js'
import { block } from './device-block.js'
import { howLong } from './device-waiting.js'

/** @import { Answer } from '../api.js' */
/** @import { Answers, Page } from '../view.js' */
/** @typedef {Answer<'/clients/{client_id}'>} Client */
/** @typedef {Answer<'/clients/{client_id}/traffic'>} Traffic */
/** @typedef {Answer<'/ends'>['items'][number]} End */

const fewSubscriptions = 20
const shortest = 60_000 // ms that the charts show at least

/**
 * Whether to show the connection details. By default they are open if the URL has a client ID but no topic.
 *
 * @param {URLSearchParams} at
 */
export const showsDetails = (at) =>
  at.has('details') ? at.get('details') === '1' : at.has('id') && !at.has('topic')

/** @param {string} client @param {URLSearchParams} at */
export const detailsNeeds = (client, at) => ({
  client: later(get('/clients/{client_id}', { client_id: client })),
  traffic: later(get('/clients/{client_id}/traffic', { client_id: client })),
  subscriptions: later(get('/subscriptions', { client, limit: at.has('all') ? 1000 : fewSubscriptions })),
  ownEnds: later(get('/ends', { client, limit: 20 })),
})

/** @param {Partial<Answers<ReturnType<typeof detailsNeeds>>>} answers @param {Page} page @param {boolean} closable */
export const details = ({ client, traffic, subscriptions, ownEnds }, page, closable) =>
  block(
    'details',
    'Connection details',
    closable && linkButton('Close', () => page.choose({ details: 0 })),
    client && [h('p.note.links', about(client)), client.trouble.map(trouble)],
    client && traffic && charts(client, traffic, page),
    h(
      'div.beside',
      client && [
        section(
          plural(client.subscriptions, 'subscription'),
          subscriptions && filters(subscriptions, client, page),
        ),
        section('Resource usage', uses(client)),
      ],
      section('Disconnect reasons', ownEnds && ending(ownEnds.items, page)),
    ),
  )

/** @param {Client} it */
const about = (it) => [
  h('span', 'Client ID ', h('code.name', name(it.client_id, 100))),
  it.user ? h('span', 'User ', h('span.name', name(it.user, 60))) : it.connected && h('span', 'No username'),
  it.address && h('code.name', name(it.address)),
  it.node && h('span', 'Node ', h('span.name', name(it.node))),
  it.version && h('span', `MQTT ${it.version}`),
  h(
    'span',
    it.session_expiry ? `Session kept ${howLong(it.session_expiry)}` : 'Session ends with the connection',
  ),
]

/** @param {Client['trouble'][number]} it */
const trouble = (it) =>
  h(
    'p.note',
    { key: `${it.kind} ${it.reason} ${it.text}` },
    mark(it.critical ? 'failing' : 'warning'),
    h('b.name', asSentence(name(cause(it), 300))),
    it.particulars && h('span.name', ' ', asSentence(name(it.particulars, 300))),
  )

/**
 * Returns the named limit of a client, or undefined if there is none or it is unknown.
 * @param {Client} it @param {string} setting @param {number} used
 */
function limitOf(it, setting, used) {
  const found = it.limits.find(({ name }) => name === setting)
  const isUnknown = found?.grows && (used === 0 || used > found.limit)
  return isUnknown ? undefined : found
}

/** @param {Client['limits'][number]} limit @param {(n: number) => string} format */
const ofLimit = (limit, format) => `of ${limit.grows ? 'about ' : ''}${format(limit.limit)}`

/** @param {Client} it @param {Traffic} traffic @param {Page} page */
function charts(it, traffic, page) {
  const from = new Date(traffic.from).getTime()
  const at = traffic.seconds.map((seconds) => from + seconds * 1000)
  const to = Math.max(at.at(-1) ?? from, from + shortest)
  const most = limitOf(it, 'queue.max_messages', it.queued)
  const limit = most?.limit
  /** @param {string} label @param {string} now @param {string | false | undefined} total @param {number[]} values @param {object} [more] */
  const chart = (label, now, total, values, more) =>
    h(
      'div.chart',
      { key: label },
      h('p', h('span.soft', label), h('b', now), total && h('small.soft', total)),
      h('m-rates', {
        ariaLabel: `${label}, ${now}. Use the arrow keys to read values.`,
        data: {
          from,
          to,
          at,
          values,
          time: (/** @type {number} */ time) => clock(new Date(time), true),
          format: (/** @type {number} */ value) => `${brief(value)}/s`,
          ...more,
        },
      }),
    )
  return h(
    'section.traffic',
    { key: 'traffic' },
    h(
      'div.bar',
      h('h2', 'Messages'),
      h('p.soft', at.length ? ['measured since ', time(traffic.from, page.now)] : 'Measuring…'),
    ),
    it.connected && [
      chart(
        'From device',
        rate(traffic.in.at(-1) ?? it.rate_in ?? 0),
        `${count(it.publish_in)} since it connected, ${bytes(it.payload_in)}`,
        traffic.in,
      ),
      chart(
        'To device',
        rate(traffic.out.at(-1) ?? it.rate_out ?? 0),
        `${count(it.publish_out)} since it connected, ${bytes(it.payload_out)}`,
        traffic.out,
      ),
    ],
    chart('Waiting', count(it.queued), most && ofLimit(most, count), traffic.queued, {
      format: brief,
      limit,
      color: limit !== undefined && it.queued >= limit ? 'fail' : 'data',
    }),
    h('p.times', h('span', clock(new Date(from), true)), h('span', clock(new Date(to), true))),
  )
}

/** @param {string} filter @param {Client} client @param {Page} page */
const unsubscribe = (filter, { client_id }, page) =>
  remove(page, {
    what: `the subscription to ${name(filter, 60)}`,
    effect: 'The device will stop receiving these messages unless it subscribes again.',
    path: address('/clients/{client_id}/subscriptions', { client_id, filter }),
  })

/** @param {Answer<'/subscriptions'>} all @param {Client} client @param {Page} page */
const filters = (all, client, page) =>
  all.items.length
    ? [
        plainTable(all.items, (it) =>
          tableRow(
            { key: it.filter },
            h('span.name.mono', name(it.filter, 120)),
            h('td.soft.number', `QoS ${it.qos}`),
            page.may('operate') &&
              client.session_expiry > 0 &&
              h(
                'td.number',
                linkButton('Remove…', () => unsubscribe(it.filter, client, page)),
              ),
          ),
        ),
        all.next &&
          (page.at.has('all')
            ? h('p.soft', 'Only the first 1,000 are shown.')
            : linkButton('Show all', () => page.choose({ all: 1 }))),
      ]
    : h('p.soft', 'The device receives no messages.')

/** @param {Client} it */
function uses(it) {
  const hasDefaultWindow = it.limits.some(({ name }) => name === 'default_inflight')
  /** @type {[string, number, string, (n: number) => string][]} */
  const all = [
    ['Waiting messages', it.queued, 'queue.max_messages', count],
    ['Queue size', it.bytes, 'queue.max_bytes', bytes],
    ['Unacknowledged messages', it.inflight, hasDefaultWindow ? 'default_inflight' : 'max_inflight', count],
    ['Subscriptions', it.subscriptions, 'max_subscriptions', count],
    ['Outbound buffer', it.outbound, '', bytes],
  ]
  return h(
    'dl.uses',
    all.map(([what, used, limit, format]) => {
      const most = limitOf(it, limit, used)
      const quota = it.limits.find(({ name }) => name === limit)?.set_by
      return h(
        'div',
        { key: what },
        h('dt', what),
        h('dd', most ? `${format(used)} ${ofLimit(most, format)}` : format(used)),
        most &&
          h(
            'dd',
            h('meter', {
              class: used >= most.limit ? 'fail' : '',
              max: most.limit,
              value: used,
              ariaLabel: what,
            }),
          ),
        quota && h('dd', h('small.soft.name', `Set by ${name(quota, 200)}`)),
      )
    }),
  )
}

/** Reason codes of connections that were ended on purpose. */
const wanted = [139, 152, 156, 157]

/** @param {End[]} all @param {Page} page */
const ending = (all, page) =>
  all.length
    ? h(
        'ol.ends',
        all.map((it, i) =>
          h(
            'li',
            { key: `${it.at} ${i}` },
            mark(wanted.includes(it.code) ? 'maintenance' : 'warning'),
            h(
              'p.name',
              { title: it.reason },
              it.refused && 'Refused: ',
              name(cause(it), 300),
              i === 0 && [' ', plainOffer(cause(it), it.user, page)],
            ),
            h('p.small.soft', ago(it.at, page.now), h('br'), h('span.mono', host(it.address))),
          ),
        ),
      )
    : h('p.soft', 'No connections were refused or lost recently.')
