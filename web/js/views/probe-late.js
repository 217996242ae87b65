// The devices that a probe watches: how long each has been silent, and what the silent ones have in common.
import '../charts/late.js'
import { get, later } from '../api.js'
import { h } from '../dom.js'
import { count, name, plural, secondsSince, shortName, span } from '../format.js'
import { linkButton } from '../parts/controls.js'
import { forgetButton, lastHeard, missing } from '../parts/heard.js'
import { column, table, tableRow } from '../parts/table.js'
import { time } from '../parts/time.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/devices/late'>['latest'][number]} Device */

const fewRows = 10

/** @param {string} probe @param {URLSearchParams} at */
export const lateQuery = (probe, at) =>
  later(get('/monitor/devices/late', { probe, limit: at.get('all') ? 1000 : 50 }))

/** @param {Answer<'/monitor/devices/late'> | undefined} late @param {Page} page */
export function lateDevices(late, page) {
  if (!late?.devices) return null
  const listed = late.latest.toSorted(order).slice(0, page.at.get('all') ? undefined : fewRows)
  return h(
    'section.late',
    { key: 'late' },
    h('h2', title(late.devices, late.silent)),
    h(
      'p.soft',
      late.spread ? 'Columns count devices' : 'Each dot is a device',
      ': the further right, the longer it has been silent.',
    ),
    h('m-late', {
      ariaLabel: `${count(late.silent)} of ${plural(late.devices, 'device')} silent for longer than allowed`,
      data: {
        late: late.silent,
        all: late.devices,
        columns: late.spread,
        dots: late.latest.map((it) => ({ name: shortName(it.device, 24), share: share(it, page) })),
      },
    }),
    shared(late, page),
    deviceTable(listed, page),
    late.devices > listed.length &&
      h(
        'p.soft',
        `${count(late.devices - listed.length)} more. `,
        !page.at.get('all') && linkButton('Show up to 1,000', () => page.choose({ all: 1 })),
      ),
  )
}

/** @param {number} devices @param {number} silent */
function title(devices, silent) {
  if (!silent)
    return devices === 1 ? 'The device is reporting' : `All ${count(devices)} devices are reporting`
  if (devices === 1) return 'The device is silent'
  return `${count(silent)} of ${plural(devices, 'device')} ${silent === 1 ? 'is' : 'are'} silent`
}

/** What the silent devices have in common, to follow "they". @type {Record<string, string>} */
const traits = {
  location: 'are heard at',
  broker: 'use',
  topic: 'publish under',
  network: 'are on network',
  user: 'log in as',
  since: 'went silent together at',
}

/** Formats a percentage of devices as "3 of 10" or "All 10". @param {number} part percent @param {number} all */
const some = (part, all) =>
  part === 100 ? `All ${count(all)}` : `${count(Math.round((part / 100) * all))} of ${count(all)}`

/** Hints at a common cause. @param {Answer<'/monitor/devices/late'>} late @param {Page} page */
const shared = ({ shared, silent, devices }, page) =>
  shared?.length &&
  h(
    'div.shared',
    { key: 'shared' },
    h('h3', 'What the silent devices have in common'),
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

/**
 * Sorts missing devices first, in the API's order of most overdue first. The rest are sorted by name, so that they do
 * not move with each message.
 */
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
  column('Usual interval', 'number roomy'),
  column('Silence limit', 'number roomy'),
  column('Topic', 'roomy'),
]

/** @param {Device[]} all @param {Page} page */
const deviceTable = (all, page) =>
  table('', columns, all, (it) =>
    tableRow(
      { key: JSON.stringify([it.probe, it.location, it.device]), class: missing(it) ? 'failing' : '' },
      h(missing(it) ? 'b.name' : 'span.name', shortName(it.device, 60)),
      h('td', lastHeard(it, page), ' ', forgetButton(it, page)),
      h('td.number.roomy', it.usual_period ? span(it.usual_period) : ''),
      h('td.number.roomy', it.limit ? span(it.limit) : ''),
      h(
        'td.roomy',
        it.topic && h('a.name.mono', { href: page.link('topics', { topic: it.topic }) }, name(it.topic, 60)),
      ),
    ),
  )
