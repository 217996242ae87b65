import '../charts/late.js'
import { get, later } from '../api.js'
import { h } from '../dom.js'
import { age, count, name, plural, secondsSince, span } from '../format.js'
import { linkButton } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { tabHead } from '../parts/head.js'
import { clientLink, probeLink } from '../parts/links.js'
import { searchField } from '../parts/search.js'
import { state } from '../parts/state.js'
import { column, table, tableRow } from '../parts/table.js'
import { ago, time } from '../parts/time.js'
import { view } from '../view.js'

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
        tabHead('', {
          lead: 'No probe has found a device here. Other locations report only missing ones.',
        }),
        first(),
        h('div.search', { key: 'search' }, clients && searchField(page, { label: 'Search devices' })),
        clients,
      ]
    return [
      tabHead(title(late.devices, late.silent), {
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
          linkButton('Show all', () => page.choose({ probe: undefined })),
        ],
      ),
      late.devices > 0 ? deviceTable(late.latest, page) : h('p.empty', 'No device has such a name.'),
      late.devices > late.latest.length &&
        h(
          'p.rest.soft',
          `${count(late.devices - late.latest.length)} more. `,
          !page.at.get('all') && linkButton('Show up to 1,000', () => page.choose({ all: 1 })),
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
  const long = since && it.limit ? secondsSince(since, page.now) / it.limit : Infinity
  return missing(it) ? Math.max(1.01, long) : Math.min(1, long)
}

const columns = [
  'Device',
  'Last heard',
  column('Usually every', 'number roomy'),
  column('May be silent for', 'number roomy'),
  column('Probe', 'roomy'),
  column('Topic', 'roomy'),
]

/** @param {Device[]} all @param {Page} page */
const deviceTable = (all, page) =>
  table('devices', columns, all.toSorted(order), (it) =>
    tableRow(
      { key: JSON.stringify([it.probe, it.location, it.device]), class: missing(it) ? 'failing' : '' },
      h(missing(it) ? 'b.name' : 'span.name', name(it.device, 60)),
      h(
        'td',
        heard(it, page),
        // A device without a topic is known only to an agent.
        missing(it) && it.topic && page.may('operate') && [' ', linkButton('Forget', () => forget(it, page))],
      ),
      h('td.number.roomy', it.usual_period ? span(it.usual_period) : ''),
      h('td.number.roomy', it.limit ? span(it.limit) : ''),
      h('td.roomy', probeLink(page, it.probe, 60)),
      h(
        'td.roomy',
        it.topic && h('a.name.mono', { href: page.link('topics', { topic: it.topic }) }, name(it.topic, 60)),
      ),
    ),
  )

/** @param {Device} it @param {Page} page */
const forget = (it, page) =>
  dialog({
    title: `Forget ${name(it.device, 60)}?`,
    action: 'Forget',
    content: () => h('p', 'The probe no longer reports this device. It counts again if it returns.'),
    async run() {
      const query = new URLSearchParams({ device: it.device })
      const done = await page.act(
        'DELETE',
        `/monitor/probes/${encodeURIComponent(it.probe)}/devices?${query}`,
      )
      if (done) page.say('The device is forgotten.')
      return done !== undefined
    },
  })

/** @param {Device} it @param {Page} page */
function heard(it, page) {
  const since = it.state === 'offline' ? it.offline_since : it.heard
  const long = since && age(since, page.now)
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
      table('', ['Client', 'Last heard', column('Usually every', 'number')], all.items, (it) =>
        tableRow(
          { key: it.client_id },
          clientLink(page, it.client_id),
          h(
            'td',
            it.silent ? state('warning', `silent for ${age(it.heard, page.now)}`) : ago(it.heard, page.now),
          ),
          h('td.number', it.usual_period <= 1 ? '1 s or less' : span(it.usual_period)),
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
