import { scale } from '../../js/charts/lines.js'
import { draw } from '../../js/dom.js'
import { concerns } from '../../js/concerns.js'
import { valueList } from '../../js/parts/device.js'
import { withCode } from '../../js/parts/code.js'
import { join } from '../../js/parts/probe-list.js'
import { brokerVerdict, verdict } from '../../js/views/now-verdict.js'
import { placesRow } from '../../js/views/probe.js'
import { lastOf, predatesOpening } from '../../js/views/topics-last.js'
import { message } from '../../js/views/topics-message.js'
import wire from '../../js/views/wire.js'
import { equal } from './equal.js'

export default {
  'a list shows the age of a value from one hour on'() {
    const value = { name: 'power', label: 'Power', value: '0', unit: 'W', topic: 't', filter: 't' }
    const all = ['2026-12-20T07:01:00Z', '2026-12-20T05:00:00Z'].map((at) => ({ ...value, at }))
    const place = document.createElement('div')
    draw(place, valueList(all, new Date('2026-12-20T08:00:00Z')))
    equal(place.textContent, 'Power 0 W · Power 0 W (3 h ago)')
    draw(place, valueList([all[1], all[1]], new Date('2026-12-20T08:00:00Z')))
    equal(place.textContent, 'Power 0 W · Power 0 W · 3 h ago')
  },

  'a broker without an open listener says so'() {
    const [{ urgency, fault }] = concerns({ listeners: { items: [] } }, new Date()).shown
    equal([urgency, fault?.title], ['critical', 'No listener is open'])
  },

  'a changed address gets a row that says what to do'() {
    const reach = { hosts: ['192.0.2.2'], authority: true, problem: 'It has changed.', hint: 'Set it back.' }
    const listeners = { items: [{ url: 'tls://:8883', connections: 0 }], reach }
    const [{ urgency, fault }] = concerns({ listeners }, new Date()).shown
    equal([urgency, fault?.causes, fault?.advice], ['warning', [reach.problem], [reach.hint]])
  },

  'the names and commands of a cause keep all their characters'() {
    const place = document.createElement('div')
    draw(place, withCode(`it has "<b>\`a\\"  \`"; \`myelin sub -t 'it'\\''s "\`"'\` shows it`))
    equal(
      [...place.children].map((it) => it.textContent),
      ['"<b>`a\\"  `"', `myelin sub -t 'it'\\''s "\`"'`],
    )
  },

  'a broker says "probe" only of one that the user has made'() {
    /** @param {string} probe */
    function title(probe) {
      /** @type {any} */
      const problems = { items: [{ probe, state: 'alert' }] }
      return brokerVerdict(concerns({ problems }, new Date()), new Set(['device zigbee:leak']), undefined)[0]
    }
    equal(title('device zigbee:leak'), 'leak needs attention.')
    equal(title('round trip by tcp://:1883'), 'The broker needs attention.')
    equal(title('device count'), 'The probe device count needs attention.')
  },
  'the next alarm ends a dismissal, and a reconnect does not'() {
    /** @param {string} newest @param {string} [hazard] */
    function dismissal(newest, hazard) {
      /** @type {any} */
      const devices = { causes: [{ hazard, newest, count: 1, names: ['cellar'], first: {} }] }
      return concerns({ devices }, new Date()).shown[0].dismissal
    }
    equal(dismissal('08:00', 'smoke') === dismissal('09:00', 'smoke'), false)
    equal(dismissal('08:00'), dismissal('09:00'))
  },
  'a later message with the payload of the retained one is not retained'() {
    const retained = { payload: 'ON', size: 2, qos: 0, since: '2026-12-20T08:00:00Z' }
    const later = { ...retained, since: '2026-12-20T09:00:00Z' }
    equal(lastOf(retained, retained, retained).isRetained, true)
    equal(lastOf(later, undefined, retained), { last: later, isRetained: false })
    equal(lastOf(retained, later, retained), { last: later, isRetained: false })
  },
  'the history knows better than a sample which message ended a burst'() {
    const sample = { payload: '998', size: 3, qos: 0, since: '2026-12-20T08:00:00.050Z' }
    const recorded = { ...sample, payload: '999', since: '2026-12-20T08:00:00.040Z' }
    const later = { ...sample, since: '2026-12-20T09:00:00Z' }
    equal(lastOf(sample, recorded, undefined, { mayBeSample: true }).last, recorded)
    equal(lastOf(later, recorded, undefined, { mayBeSample: true }).last, later)
    equal(lastOf(sample, recorded, undefined).last, sample)
  },
  'a message that arrives while its topic is open is no sample'() {
    const memory = {}
    equal(predatesOpening('door', undefined, memory), true)
    equal(predatesOpening('door', [], memory), true)
    equal(predatesOpening('door', ['closed'], memory), false)
    equal(predatesOpening('meter', ['998'], memory), true)
    equal(predatesOpening('meter', ['1000', '998'], memory), false)
  },
  'the axis of a door has two values'() {
    equal(scale([0, 1].map((value) => ({ at: value, value, low: value, high: value }))).ticks, [0, 1])
  },
  'the verdict counts a silent location once, and not each of its probes'() {
    /** @param {string[]} places probe, location and state */
    const of = (...places) => {
      /** @type {any[]} */
      const items = places
        .map((it) => it.split(' '))
        .map(([probe, location, state]) => ({ probe, location, state }))
      return verdict(join(items), [])
    }
    equal(
      of('a attic failing', 'b attic ok', 'a barn stale', 'b barn stale'),
      '1 of 2 probes is failing, 1 location is silent.',
    )
    equal(of('a attic stale', 'b attic ok'), '1 probe is not reporting.')
    equal(of('a attic ok', 'b barn paused'), 'No probes are failing.')
  },
  'the chart by location has the slowest one, also if most steps have no run'() {
    /** @type {any} */
    const timeline = {
      steps: 3,
      groups: [10, 20, 30, 40, 50].map((ms) => ({ of: `${ms}`, p50: [ms, 0, 0] })),
    }
    equal(placesRow(timeline).read(0), '20 ms to 50 ms')
  },
  async 'a watch can be stopped before its first packet'() {
    const root = document.createElement('div')
    const show = () => draw(root, wire.draw({}, page))
    /** @type {any} */
    const page = { at: new URLSearchParams(), memory: {}, may: () => true, choose: show, draw: show }
    const real = globalThis.fetch
    /** @type {(AbortSignal | null | undefined)[]} */
    const signals = []
    globalThis.fetch = (_url, init) => new Promise(() => signals.push(init?.signal))
    try {
      show()
      root.querySelector('form')?.dispatchEvent(new Event('submit'))
      await new Promise((resolve) => setTimeout(resolve)) // it looks the names up first
      equal(root.querySelector('.empty')?.textContent, 'Waiting for the first packet.')
      const stop = [...root.querySelectorAll('button')].find((it) => it.textContent === 'Stop')
      stop?.click()
      equal(
        signals.map((it) => it?.aborted),
        [true, true],
      )
    } finally {
      globalThis.fetch = real
    }
  },
  'a retained message does not hide a later one of the same size'() {
    /** @param {string} retained @param {string} last */
    const shown = (retained, last) => {
      const answers = {
        top: {},
        'retained t': { items: [{ payload: retained, size: retained.length }] },
        'chosen t': { items: [{ payload: last.slice(0, 1024), size: last.length }] },
      }
      /** @type {any} */
      const page = { at: new URLSearchParams(), now: new Date(), memory: {}, may: () => false }
      const parent = document.createElement('div')
      draw(parent, message('t', answers, page))
      return parent.querySelector('.payload')?.textContent
    }
    equal(shown('21.5', '22.5'), '22.5')
    equal(shown('a'.repeat(2000), 'b'.repeat(2000)), 'b'.repeat(1024))
    equal(shown('a'.repeat(2000), 'a'.repeat(2000)), 'a'.repeat(2000))
  },
}
