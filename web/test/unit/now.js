import { concerns, countOf } from '../../js/concerns.js'
import { draw } from '../../js/dom.js'
import devicesView from '../../js/views/devices.js'
import now from '../../js/views/now.js'
import { equal } from './equal.js'

/** @type {any} */
const page = {
  now: new Date('2026-12-20T12:00:00Z'),
  memory: {},
  has: () => true,
  may: () => true,
  link: () => '#',
  remember() {},
}

/** @param {number} minutes */
const ago = (minutes) => new Date(page.now - minutes * 60_000).toISOString()

/** @param {string} name @param {string} state @param {object} [more] */
const device = (name, state, more) => ({ id: name, name, state, since: ago(12), ...more })

/** @param {string} name @param {string} value @param {object} [more] */
const reading = (name, value, more) => ({ name, label: name, value, at: ago(4), ...more })

/** @param {number} all @param {number} online */
const counts = (all, online, heard = 0) => ({ all, online, heard, offline: all - online })

/** @param {string} attention @param {string} title @param {string[]} names @param {object} [more] */
const cause = (attention, title, names, more) => ({
  attention,
  title,
  names,
  count: names.length,
  first: device(names[0], 'online'),
  ...more,
})

/** Draws Now, and returns the texts of some elements. @param {string} selector @param {any} answers */
function texts(selector, answers) {
  const place = document.createElement('div')
  draw(place, now.draw(answers, page))
  return [...place.querySelectorAll(selector)].map((it) =>
    it instanceof HTMLTableRowElement
      ? [...it.cells].map((cell) => cell.textContent).join('|')
      : it.textContent,
  )
}

/** @param {object} [devices] */
const headline = (devices) => texts('h1, .lead', { devices })

export default {
  'the headline counts, and those that are only heard apart'() {
    equal(headline({ counts: counts(9, 9) }), ['All 9 devices are online.', 'The broker is healthy.'])
    equal(headline({ counts: counts(32, 32, 9) }), [
      '23 of 32 devices are online.',
      '9 more were heard (connection state unknown). The broker is healthy.',
    ])
    equal(headline({ counts: counts(5, 5, 3), dormant: counts(3, 3, 3) })[0], 'All 2 devices are online.')
    equal(headline({ counts: counts(1, 0) })[0], 'The device is not online.')
  },
  'Devices counts as many online as Now'() {
    /** @type {any} */
    const answers = { list: { counts: { ...counts(32, 32, 9), attention: 0 }, items: [], total: 0 } }
    const place = document.createElement('div')
    draw(place, devicesView.draw(answers, { ...page, at: new URLSearchParams(), has: () => false }))
    equal(place.querySelector('label:has([value=online])')?.textContent, 'Online 23 + 9 heard')
  },
  'a reason for the drops of today is given only if it covers all of them'() {
    /** @param {number} denied since the broker started */
    function dropped(denied) {
      const received = { now: 0, past: Array(144).fill(0) }
      const history = {
        from: ago(1),
        step_ms: 60_000,
        received,
        dropped: { past: [10] },
        dropped_by: { denied },
      }
      const all = texts('dd', { devices: { counts: counts(3, 3) }, history })
      return all.find((it) => it?.includes('today'))
    }
    equal([dropped(10), dropped(3)], ['10 today, all denied', '10 today'])
  },
  'gateways and detectors without an alert are sorted by name'() {
    const all = ['shed', 'Hall', 'attic'].map((name) => ({ id: name, name, detectors: 1 }))
    const devices = { counts: counts(3, 3), unguarded: all, unwatched: all }
    equal(texts('.offer a', { devices }), ['attic', 'attic', 'Hall', 'shed'])
  },
  'a muted detector is named apart from those that may stop unnoticed'() {
    const unwatched = [
      { id: 'hall', name: 'hall', deaf: 'muted' },
      { id: 'attic', name: 'attic' },
    ]
    const [muted, other] = texts('.unwatched p', { devices: { counts: counts(2, 2), unwatched } })
    equal(/not be alerted to an alarm from hall\. .*muted/.test(muted), true)
    equal(/stops working: attic\./.test(other), true)
  },
  'the count of an incomplete list is no headline'() {
    const unknown = 'The state of some devices is unknown.'
    equal(headline({ counts: counts(9, 9), incomplete: 'there is no answer from n2' })[0], unknown)
    equal(headline()[0], unknown)
  },
  'above 60 devices, only red findings count'() {
    const causes = [cause('unstable', 'disconnect frequently', ['a', 'b'])]
    equal(headline({ counts: counts(60, 58), causes })[0], 'a and 1 more need attention.')
    /** @type {any} */
    const devices = { counts: counts(61, 58), causes }
    equal(headline(devices), ['58 of 61 devices are online.', '2 need attention. The broker is healthy.'])
    causes.push(cause('alert', 'is missing', ['pump']))
    equal(headline(devices)[0], 'pump needs attention.')
    equal(countOf(concerns({ devices }, page.now).pressing), 1)
  },
  'devices behind one gateway have a line each, and a rule says that it cannot check all'() {
    const matches = ['freezer-20', 'freezer-21'].map((device) => ({
      device,
      device_id: 'user:gateway',
      text: 'temp is -4',
      since: ago(3),
    }))
    const problems = {
      items: [{ probe: 'warm', state: 'failing', severity: 'critical', matching: 2, matches }],
    }
    const [row] = texts('.problem', { devices: { counts: counts(3, 3) }, problems })
    const wanted = ['freezer-20: temp is -4', 'freezer-21: temp is -4', '“warm” cannot check all devices.']
    equal(
      wanted.filter((it) => row.includes(it)),
      wanted,
    )
  },
  'each kind of hazard has one surface and no row, also with a silenced rule'() {
    const first = device('hall', 'online', {
      problem: { text: 'smoke is true', probe: 'detectors' },
      matches: [{ probe: 'detectors', text: 'smoke is true' }],
    })
    const causes = [
      cause('value', 'reports smoke', ['hall'], { hazard: 'smoke', first, probes: ['detectors'] }),
      cause('alarm', 'report smoke', ['attic', 'shed'], { hazard: 'smoke' }),
      cause('alarm', 'reports a leak', ['<b>bath'], { hazard: 'a leak' }),
    ]
    const problems = { items: [{ probe: 'detectors', state: 'failing', quiet: true }] }
    equal(texts('h1, .problem', { devices: { counts: counts(4, 4), causes }, problems }), [
      'hall and 2 more report smoke.',
      '<b>bath reports a leak.',
    ])
  },
  'the title of a cause does not decide whether it is a hazard'() {
    /** @type {any} */
    const devices = {
      causes: [
        cause('alarm', 'detects smoke', ['hall'], { hazard: 'smoke' }),
        cause('unstable', 'reports too often', ['plug']),
      ],
    }
    const hazards = concerns({ devices }, page.now).shown.map((it) => it.hazard ?? 'none')
    equal(hazards, ['smoke', 'none'])
  },
  'a gateway that is offline says what cannot report'() {
    const problem = { detail: 'Closed without a DISCONNECT', detectors: 1 }
    const first = device('zigbee', 'offline', { children: 9, problem })
    const devices = { counts: counts(10, 0), causes: [cause('alert', 'is offline', ['zigbee'], { first })] }
    equal(texts('.problem.critical :is(h2, p)', { devices }), [
      'zigbee is offline',
      'Its 9 devices cannot report, including 1 detector. Closed without a DISCONNECT.',
    ])
  },
  'those that are not online have findings first, then the newest'() {
    const zigbee = device('zigbee', 'offline', {
      cause: 'connection lost',
      attention: 'alert',
      problem: { text: '', critical: true },
      children: 2,
    })
    const others = [
      device('garage', 'never'),
      device('lights', 'offline', { cause: 'disconnected', since: ago(3 * 1440) }),
      device('script', 'offline', { cause: 'disconnected', since: ago(310) }),
      device('pond', 'offline', { probably_asleep: true, since: ago(4) }),
    ]
    const behind = ['hall', 'bath'].map((name) => device(name, 'unknown', { parent: 'zigbee' }))
    const rows = [
      'zigbee|Connection lost|12 min',
      '2 behind it|Unknown|12 min',
      'pond|Probably asleep|4 min',
      'script|Disconnected|5 h',
      'lights|Offline|3 days',
      'garage|Never online|',
    ]
    equal(
      texts('.absent tr', {
        devices: { counts: counts(7, 0) },
        named: { items: [...others, ...behind, zigbee] },
      }),
      rows,
    )
    const causes = [cause('alert', 'is offline', ['zigbee'], { first: zigbee })]
    equal(
      texts('.absent tr', { devices: { counts: counts(300, 100), causes }, absent: { items: others } }),
      rows.slice(0, 5),
    )
  },
  'a sleeper keeps its value, and a dead detector does not'() {
    const items = [
      device('app', 'online', { latest: [reading('status', 'online')] }),
      device('Soil', 'heard', { latest: [reading('moisture', '40', { unit: '%', at: ago(120) })] }),
      device('hall', 'offline', { cause: 'connection lost', latest: [reading('smoke', 'false')] }),
      device('pond', 'offline', { probably_asleep: true, latest: [reading('level', '3')] }),
      device('bath', 'online', {
        latest: [
          reading('temperature', '23', { unit: '°C' }),
          reading('battery', '8', { unit: '%', low: true }),
        ],
      }),
    ]
    const answers = { devices: { counts: counts(5, 3, 1) }, named: { items } }
    equal(texts('.names .value', answers), ['23 °C', '3 4 min ago · level', '40 % 2 h ago · moisture'])
    equal(texts('.others .name', answers), ['app'])
    equal(texts('.lead .warn', answers), [' Low battery: bath.'])
  },
}
