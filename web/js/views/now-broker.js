// The broker on the Now view: where devices connect, and its statistics.
import '../charts/spark.js'
import { address } from '../api.js'
import { spanOf, wholeDay } from '../charts/timeline.js'
import { h } from '../dom.js'
import { count, name, plural, rate } from '../format.js'
import { linkButton } from '../parts/controls.js'
import { save } from '../parts/download.js'
import { deviceLink } from '../parts/links.js'
import { isBuiltIn } from '../parts/probe-name.js'
import { ask, every } from '../parts/question.js'
import { copyButton } from '../parts/secret.js'
import { shape } from '../parts/state.js'
import { time } from '../parts/time.js'
import { sentence, whoIs } from './now-concerns.js'

/** @import { Answer } from '../api.js' */
/** @import { Devices, Stranger } from '../concerns.js' */
/** @import { Content } from '../dom.js' */
/** @import { Probe } from '../parts/probe-list.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/listeners'>} Listeners */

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
export const titled = (title, aside) => h('header', h('h2', title), aside)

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
      : 'No devices are connected.',
  )
}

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
  const endpoint = host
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
    { key: 'broker' },
    titled('Broker', link('settings', 'Settings')),
    h(
      'dl.lines',
      endpoint && copyable('Address', endpoint, page),
      nodes && row('Nodes', link('cluster', share(ready, nodes.items.length, 'ready'))),
      history && messages(history, Boolean(nodes), page),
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
  const known = probes.filter((it) => it.state !== 'new')
  const fine = known.filter(
    (it) => it.state === 'ok' && it.places.every(({ health }) => health !== 'alerting'),
  )
  return known.length ? share(fine.length, known.length, 'passing') : 'No result yet'
}

/** "Both passing", "1 of 3 passing". @param {number} good @param {number} all @param {string} word */
function share(good, all, word) {
  if (good < all) return `${count(good)} of ${count(all)} ${word}`
  if (all === 1) return word[0].toUpperCase() + word.slice(1)
  return `${all === 2 ? 'Both' : `All ${count(all)}`} ${word}`
}

/**
 * The message rate with a sparkline. On a quiet broker the current rate is usually 0, so it falls back to the last
 * step's average. The sparkline shows the last day, or the part of it that was measured.
 *
 * @param {Answer<'/history'>} day
 * @param {boolean} isCluster
 * @param {Page} page
 */
function messages(day, isCluster, page) {
  const { now, past } = day.received
  const span = spanOf(day, past, page.now)
  const path = address('/history', { back: `${span.minutes}m`, step: span.step })
  /** @type {number[]} */
  const shown =
    span === wholeDay ? past : (ask(page, path, every(30, page), 'recentRate').answer?.received?.past ?? [])
  const line = h(
    'span.rate',
    h('b', rate(now > 0 ? now : (past.at(-1) ?? 0))),
    h('m-spark', {
      data: { values: shown.map((n) => (n < 0 ? NaN : n)) },
      ariaLabel: `Messages in the last ${span.words}`,
    }),
  )
  return row('Messages', line, h('small.soft', isCluster ? 'this node' : span.label))
}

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
  // The reasons are counted since the broker started, which may have been today.
  const reasons = Object.entries(dropped_by ?? {})
  const [only] = reasons.length === 1 && reasons[0][1] >= sum ? reasons[0] : []
  const text = `${count(sum)} today${only ? `, all ${only.replaceAll('_', ' ')}` : ''}`
  return h('a', { href: page.link('settings') }, text)
}
