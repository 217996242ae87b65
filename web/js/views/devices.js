import '../charts/late.js'
import { h } from '../dom.js'
import { get, later } from '../api.js'
import { count, name, plural, span } from '../format.js'
import { view } from '../view.js'
import { head } from '../parts/head.js'
import { searchField } from '../parts/search.js'
import { state } from '../parts/state.js'
import { ago, time } from '../parts/time.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/devices/late'>['latest'][number]} Device */

export default view({
  title: 'Devices',
  style: true,
  needs: (at) => ({
    late: get('/monitor/devices/late', {
      match: at.get('match'),
      probe: at.get('probe'),
      limit: at.get('all') ? 1000 : 50,
    }),
    publishers: later(get('/publishers', { match: at.get('match'), limit: 50 })),
  }),
  draw({ late, publishers }, page) {
    const filtered = page.at.has('match') || page.at.has('probe')
    const clients = publishers && !page.at.has('probe') && publishing(publishers, page)
    if (!late.devices && !filtered)
      return [
        head('Devices', {
          lead: 'No probe has found a device here. Other locations report only missing ones.',
        }),
        first(),
        h('div.search', { key: 'search' }, clients && searchField(page, { label: 'Search devices' })),
        clients,
      ]
    return [
      head(title(late.devices, late.silent), {
        lead: late.devices > 0 && [
          late.spread ? 'Columns count devices' : 'Each dot is a device',
          ': the further right, the longer it has been silent.',
        ],
      }),
      shared(late, page),
      late.devices > 0 &&
        h('m-late', {
          ariaLabel: `${count(late.silent)} of ${plural(late.devices, 'device')} silent for longer than allowed`,
          data: {
            late: late.silent,
            all: late.devices,
            columns: late.spread,
            dots: late.latest.map((it) => ({ name: name(it.device, 24), share: share(it, page) })),
          },
        }),
      h(
        'div.search',
        { key: 'search' },
        searchField(page, { label: 'Search devices' }),
        page.at.get('probe') && [
          h('span', 'Only those of ', h('span.name', name(page.at.get('probe') ?? ''))),
          h('button.link', { click: () => page.choose({ probe: undefined }) }, 'Show all'),
        ],
      ),
      late.devices > 0 ? table(late.latest, page) : h('p.empty', 'No device has such a name.'),
      late.devices > late.latest.length &&
        h(
          'p.rest.soft',
          `${count(late.devices - late.latest.length)} more. `,
          !page.at.get('all') &&
            h('button.link', { click: () => page.choose({ all: 1 }) }, 'Show up to 1,000'),
        ),
      clients,
    ]
  },
})

/** @param {number} devices @param {number} silent */
function title(devices, silent) {
  if (!devices) return 'No device found'
  if (!silent)
    return devices === 1 ? 'The device is in contact' : `All ${count(devices)} devices are in contact`
  return `${count(silent)} of ${plural(devices, 'device')} ${silent === 1 ? 'is' : 'are'} silent`
}

/** What the silent devices have in common, to follow "they". @type {Record<string, string>} */
const traits = {
  location: 'are heard at',
  broker: 'use',
  topic: 'publish below',
  network: 'are in the network',
  user: 'log in as',
  since: 'fell silent together at',
}

/** A part of some devices. @param {number} part percent @param {number} all */
const some = (part, all) =>
  part === 100 ? `All ${count(all)}` : `${count(Math.round((part / 100) * all))} of ${count(all)}`

/** Hints at a common cause. @param {Answer<'/monitor/devices/late'>} late @param {Page} page */
const shared = ({ shared, silent, devices }, page) =>
  shared?.length &&
  h(
    'section.shared',
    { key: 'shared' },
    h('h2', 'What the silent devices have in common'),
    h(
      'ul',
      shared.map((it) =>
        h(
          'li',
          { key: it.kind },
          h(
            'span',
            `${some(it.silent_percent, silent)} ${traits[it.kind] ?? it.kind} `,
            it.kind === 'since' ? h('b', time(it.value, page.now)) : h('b.name', name(it.value, 100)),
          ),
          it.kind !== 'since' &&
            h(
              'small.soft',
              it.others_percent > 0
                ? `and ${some(it.others_percent, devices - silent)} others`
                : 'and none of the others',
            ),
        ),
      ),
    ),
  )

/** @param {Device} it */
const missing = (it) => it.state === 'silent' || it.state === 'offline'

/** Missing devices stay as they come, the most overdue first. The others would change places with each message. */
const order = (/** @type {Device} */ a, /** @type {Device} */ b) =>
  Number(missing(b)) - Number(missing(a)) || (missing(a) ? 0 : a.device < b.device ? -1 : 1)

/** How long a device has been silent, divided by how long it may be. @param {Device} it @param {Page} page */
function share(it, page) {
  if (it.state === 'online') return 0
  const since = it.state === 'offline' ? it.offline_since : it.heard
  const long = since && it.limit ? (page.now.getTime() - Date.parse(since)) / 1000 / it.limit : Infinity
  return missing(it) ? Math.max(1.01, long) : Math.min(1, long)
}

/** @param {Device[]} all @param {Page} page */
const table = (all, page) =>
  h(
    'table.rows.devices',
    h(
      'thead',
      h(
        'tr',
        h('th', { scope: 'col' }, 'Device'),
        h('th', { scope: 'col' }, 'Last heard'),
        h('th.number.roomy', { scope: 'col' }, 'Usually every'),
        h('th.number.roomy', { scope: 'col' }, 'May be silent for'),
        h('th.roomy', { scope: 'col' }, 'Probe'),
        h('th.roomy', { scope: 'col' }, 'Topic'),
      ),
    ),
    h(
      'tbody',
      all.toSorted(order).map((it) =>
        h(
          'tr',
          {
            key: JSON.stringify([it.probe, it.location, it.device]),
            class: missing(it) ? 'failing' : '',
          },
          h('th', { scope: 'row' }, h(missing(it) ? 'b.name' : 'span.name', name(it.device, 60))),
          h('td', heard(it, page)),
          h('td.number.roomy', it.usual_period ? span(it.usual_period) : ''),
          h('td.number.roomy', it.limit ? span(it.limit) : ''),
          h('td.roomy', h('a.name', { href: page.link('probe', { probe: it.probe }) }, name(it.probe, 60))),
          h(
            'td.roomy',
            it.topic &&
              h('a.name.mono', { href: page.link('topics', { topic: it.topic }) }, name(it.topic, 60)),
          ),
        ),
      ),
    ),
  )

/** @param {Device} it @param {Page} page */
function heard(it, page) {
  const since = it.state === 'offline' ? it.offline_since : it.heard
  const long = since && span((page.now.getTime() - Date.parse(since)) / 1000)
  if (it.state === 'online') return state('ok', 'online')
  if (it.state === 'heard') return long ? state('ok', `${long} ago`) : state('silent', 'not heard yet')
  if (!since) return state('failing', it.state === 'offline' ? 'offline' : 'never heard')
  return [
    state('failing', it.state === 'offline' ? `offline for ${long}` : `${long} ago`),
    h('small.soft', 'since ', time(since, page.now)),
  ]
}

/** What the broker itself sees, without a probe. @param {Answer<'/publishers'>} all @param {Page} page */
const publishing = (all, page) =>
  h(
    'section.publishers',
    { key: 'publishers' },
    h('h2', 'Clients that publish'),
    h(
      'p.soft',
      all.sampled > 1
        ? 'There are too many messages to follow each client.'
        : [
            'Those that have published repeatedly since ',
            time(all.collected_since, page.now),
            '. They are followed only while this view is open.',
          ],
    ),
    all.items.length > 0 &&
      h(
        'table.rows',
        h(
          'thead',
          h(
            'tr',
            h('th', { scope: 'col' }, 'Client'),
            h('th', { scope: 'col' }, 'Last heard'),
            h('th.number', { scope: 'col' }, 'Usually every'),
          ),
        ),
        h(
          'tbody',
          all.items.map((it) =>
            h(
              'tr',
              { key: it.client_id },
              h(
                'th',
                { scope: 'row' },
                h('a.name', { href: page.link('client', { id: it.client_id }) }, name(it.client_id, 60)),
              ),
              h(
                'td',
                it.silent
                  ? state('warning', `silent for ${span((page.now.getTime() - Date.parse(it.heard)) / 1000)}`)
                  : ago(it.heard, page.now),
              ),
              h('td.number', it.usual_period <= 1 ? '1 s or less' : span(it.usual_period)),
            ),
          ),
        ),
      ),
    all.next && h('p.rest.soft', 'There are more. Search to find them.'),
  )

/** What to do when nothing is watched. */
const first = () =>
  h(
    'div.empty',
    h(
      'p',
      'Probes of the kinds silence and online watch devices: whether each sends something in time, and what its state message says. Add one to the file of the monitor:',
    ),
    h(
      'pre',
      'probes:\n  - name: sensors\n    kind: silence\n    target: mqtt://localhost:1883\n    subscribe: sensors/+/state\n    silent: 10m',
    ),
  )
