// The lower half of the Now view on a broker: where devices connect, which are online, and the broker's statistics.
import '../charts/spark.js'
import { h } from '../dom.js'
import { count, name, plural, rate } from '../format.js'
import { linkButton } from '../parts/controls.js'
import { isCritical, isOnline } from '../parts/device.js'
import { save } from '../parts/download.js'
import { deviceAddress, deviceLink, deviceName } from '../parts/links.js'
import { isBuiltIn } from '../parts/probe-name.js'
import { copyButton } from '../parts/secret.js'
import { shape, state } from '../parts/state.js'
import { column, table, tableRow } from '../parts/table.js'
import { time } from '../parts/time.js'
import { sentence, whoIs } from './now-concerns.js'

/** @import { Answer } from '../api.js' */
/** @import { Stranger } from '../concerns.js' */
/** @import { Content } from '../dom.js' */
/** @import { Probe } from '../parts/probe-list.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/devices'>} Devices */
/** @typedef {Answer<'/listeners'>} Listeners */

/** The maximum number of devices that are listed by name. */
export const mostNames = 60

/** @param {string} label @param {Content} value @param {Content} [end] */
const row = (label, value, end) => h('div', { key: label }, h('dt', label), h('dd', value), h('dd', end))

/** @param {string} label @param {string} text @param {Page} page @param {string} [note] */
const copyable = (label, text, page, note) =>
  row(
    label,
    [h('code.name', name(text)), note && [' ', h('span.soft', note)]],
    copyButton(text, page, 'Copy', { ariaLabel: `Copy: ${label}` }),
  )

/** @param {Content} title @param {Content} aside */
const titled = (title, aside) => h('header', h('h2', title), aside)

/**
 * Shows the address, ports and certificate that a device needs to connect.
 *
 * @param {Listeners | undefined} listeners
 * @param {Page} page
 */
export function connectTo(listeners, page) {
  if (!listeners?.items.length) return null
  const { hosts = [], tls_port: tls, plain_port: plain, authority } = listeners.reach ?? {}
  const download = async () => {
    const answer = await page.act('GET', '/access/authority')
    if (answer) save(new Blob([answer.ca]), 'myelin-ca.pem')
  }
  const plainNote = tls ? 'for devices that cannot use TLS' : 'without TLS'
  return h(
    'section.connect',
    { key: 'connect' },
    titled('Devices connect to', null),
    h(
      'dl.lines',
      copyable('Address', hosts[0] ?? listeners.items[0].url, page),
      tls && copyable('Port', String(tls), page, 'with TLS'),
      plain && copyable(tls ? 'Other port' : 'Port', String(plain), page, plainNote),
      authority &&
        tls &&
        row(
          'Certificate',
          h('code', 'myelin-ca.pem'),
          linkButton('Download', download, { ariaLabel: 'Download the certificate' }),
        ),
    ),
  )
}

/**
 * Shows the latest refused connection, or that no device is connected. It is used until the first device
 * exists.
 *
 * @param {Stranger | undefined} last
 * @param {Page} page
 */
export function lastAttempt(last, page) {
  return h(
    'p.attempt.soft',
    { key: 'attempt' },
    shape('offline'),
    last
      ? h(
          'span',
          whoIs(last),
          ' was refused at ',
          time(last.problem.last ?? page.now, page.now),
          '. ',
          sentence(last.problem),
        )
      : 'No device is connected.',
  )
}

/** Counts the devices that are not dormant. @param {Devices} list */
export const counted = ({ counts, dormant }) => ({
  ...counts,
  all: counts.all - (dormant?.all ?? 0),
  online: counts.online - (dormant?.online ?? 0),
  offline: counts.offline - (dormant?.offline ?? 0),
})

/** @param {Devices} all @param {Devices['items']} named all of them, if they are few @param {Page} page */
export function whoIsOnline(all, named, page) {
  const counts = counted(all)
  const title =
    counts.all === 1
      ? `The device is ${counts.online ? 'online' : 'offline'}`
      : counts.online === counts.all
        ? `All ${count(counts.all)} devices are online`
        : `${count(counts.online)} of ${count(counts.all)} devices ${counts.online === 1 ? 'is' : 'are'} online`
  return h(
    'section.online',
    titled(
      counts.all ? title : 'No device was heard recently',
      h('a', { href: page.link('devices') }, 'Show list'),
    ),
    counts.all <= mostNames ? names(named, page) : byRole(all.roles ?? [{ ...counts, role: '' }], page),
  )
}

/** @param {Devices['items']} all @param {Page} page */
const names = (all, page) =>
  h(
    'ul.names',
    all.map((it) => {
      const worry = it.attention && (isCritical(it) ? 'failing' : 'warning')
      const look = worry || (isOnline(it) ? 'ok' : 'offline')
      return h(
        'li',
        { key: it.id },
        h(
          'a',
          { href: deviceAddress(page, it.id), class: `is-${look}` },
          shape(look),
          h('span.name', deviceName(it)),
          h('span.unseen', `, ${it.state}${worry ? ', needs attention' : ''}`),
        ),
      )
    }),
  )

/**
 * A table of device counts by role. Only an administrator sees the roles.
 *
 * @param {NonNullable<Devices['roles']>} all
 * @param {Page} page
 */
const byRole = (all, page) =>
  table('', ['Role', 'Need attention', column('Offline', 'number'), column('Online', 'number')], all, (it) =>
    tableRow(
      { key: it.role ?? '' },
      it.role
        ? h('a.name', { href: page.link('devices', { role: it.role }) }, h('b', name(it.role, 60)))
        : all.length > 1
          ? 'No role'
          : 'All devices',
      h(
        'td',
        it.attention
          ? h(
              'a',
              { href: page.link('devices', { role: it.role, show: 'attention' }) },
              state('warning', count(it.attention)),
            )
          : state('ok', 'None'),
      ),
      h('td.number', count(it.offline ?? 0)),
      h('td.number', count(it.online ?? 0)),
    ),
  )

/**
 * @param {object} answers
 * @param {Listeners} [answers.listeners]
 * @param {Answer<'/history'>} [answers.history]
 * @param {Answer<'/store'>} [answers.state]
 * @param {Answer<'/forwards'>} [answers.forwards]
 * @param {Answer<'/cluster'>} [answers.nodes]
 * @param {Devices} [answers.named]
 * @param {Probe[]} probes
 * @param {Page} page
 */
export function brokerColumn({ listeners, history, state, forwards, nodes, named }, probes, page) {
  const { hosts: [host] = [], tls_port, plain_port } = listeners?.reach ?? {}
  const address = host
    ? `${host.includes(':') ? `[${host}]` : host}:${tls_port ?? plain_port}`
    : listeners?.items[0]?.url
  const { builtIn, custom } = Object.groupBy(probes, (it) => (isBuiltIn(it.name) ? 'builtIn' : 'custom'))
  const outward = forwards?.items.filter((it) => it.kind !== 'history') ?? []
  const current = outward.filter((it) => !it.problem && ['up', 'idle', 'elsewhere'].includes(it.state)).length
  const lost = history && dropped(history, page)
  const ready = nodes?.items.filter((it) => it.state === 'ready').length ?? 0
  /** @param {string} view @param {string} text */
  const link = (view, text) => h('a', { href: page.link(view) }, text)
  return h(
    'section.own',
    titled('Broker', link('settings', 'Settings')),
    h(
      'dl.lines',
      address && copyable('Address', address, page),
      nodes && row('Nodes', link('cluster', share(ready, nodes.items.length, 'ready'))),
      history && row('Messages', messages(history.received), h('small.soft', nodes ? 'this node' : '24 h')),
      state && state.queued > 0 && row('Waiting', waiting(state.queued, named?.items ?? [], page)),
      lost && row('Dropped', lost, nodes && h('small.soft', 'this node')),
      outward.length > 0 && row('Forwards', link('forwards', share(current, outward.length, 'up to date'))),
      builtIn && row('Self-test', link('probes', passing(builtIn))),
      custom && row('Probes', link('probes', passing(custom))),
    ),
  )
}

/** @param {Probe[]} probes */
function passing(probes) {
  const ran = probes.filter((it) => it.state !== 'new')
  return ran.length
    ? share(ran.filter((it) => it.state === 'ok').length, ran.length, 'passing')
    : 'Not run yet'
}

/** "Both passing", "1 of 3 passing". @param {number} good @param {number} all @param {string} word */
function share(good, all, word) {
  if (good < all) return `${count(good)} of ${count(all)} ${word}`
  if (all === 1) return word[0].toUpperCase() + word.slice(1)
  return `${all === 2 ? 'Both' : `All ${count(all)}`} ${word}`
}

/**
 * The message rate with a sparkline. On a quiet broker the current rate is usually 0, so it falls back to the last
 * step's average.
 *
 * @param {Answer<'/history'>['received']} line
 */
const messages = ({ now, past }) =>
  h(
    'span.rate',
    h('b', rate(now > 0 ? now : (past.at(-1) ?? 0))),
    h('m-spark', {
      data: { values: past.map((n) => (n < 0 ? NaN : n)) },
      ariaLabel: 'Messages in the last 24 hours',
    }),
  )

/** @param {number} queued @param {Devices['items']} devices @param {Page} page */
function waiting(queued, devices, page) {
  const holders = devices.filter((it) => it.waiting)
  return [plural(queued, 'message'), holders.length === 1 && [', for ', deviceLink(page, holders[0])]]
}

/** @param {Answer<'/history'>} history @param {Page} page */
function dropped({ dropped, dropped_by, from, step_ms }, page) {
  const midnight = new Date(page.now).setHours(0, 0, 0, 0)
  const today = dropped.past.filter((n, i) => n > 0 && Date.parse(from) + (i + 1) * step_ms > midnight)
  const sum = today.reduce((all, n) => all + n, 0)
  if (!sum) return undefined
  const reasons = Object.keys(dropped_by ?? {})
  const text = `${count(sum)} today${reasons.length === 1 ? `, all ${reasons[0].replaceAll('_', ' ')}` : ''}`
  return h('a', { href: page.link('settings') }, text)
}
