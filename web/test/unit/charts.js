import '../../js/charts/series.js'
import '../../js/charts/sheet.js'
import { strength } from '../../js/charts/heat.js'
import { stepFor, ticks, times } from '../../js/charts/scale.js'
import { parts } from '../../js/charts/canvas.js'
import { pile } from '../../js/charts/series.js'
import { spanOf } from '../../js/charts/timeline.js'
import { describe, endOf, rowsOf } from '../../js/charts/waterfall.js'
import { linesOf } from '../../js/views/device-values.js'
import { equal } from './equal.js'

const hour = 3600e3

/** A run that waited in vain for the answer to CONNECT, beside the usual phases. */
const silent = {
  class: 'timeout',
  phase: 'connect',
  phases_ms: { tcp: 4 },
  phase_begins_ms: { tcp: 1 },
  usual_ms: { tcp: 5, tls: 9, connect: 3, publish: 2, total: 20 },
  trace: [{ at_ms: 5.2, sent: true, size: 20, connection: 1, phase: 'connect', text: 'CONNECT 5.0 "x"' }],
}

export default {
  'the line of a value does not cross a gap'() {
    const points = [1, 2, 5, 6, 9].map((at) => [at, 0])
    const cut = linesOf(points, [{ from: 2 }, { from: 7 }, { from: 8.2 }])
    equal(
      cut.map((line) => line.points.map(({ at }) => at)),
      [[1, 2], [5, 6], [9]],
    )
  },

  'the line of a value lasts until the device goes offline'() {
    const points = [1, 4, 9].map((at) => [at, 0])
    const ends = linesOf(points, [
      { from: 2, to: 5 },
      { from: 7, to: 8 },
    ]).map((line) => line.until ?? 'now')
    equal(ends, [2, 4, 'now'])
  },

  'the period of runs grows with the results'() {
    const day = { from: new Date(0).toISOString(), step_ms: hour / 4 }
    const now = new Date(24 * hour)
    /** @param {number} steps how many have results */
    const label = (steps) => spanOf(day, [...Array(96 - steps).fill(-1), ...Array(steps).fill(0)], now).label
    equal([0, 1, 2, 5, 13, 25, 49, 96].map(label), [
      '24 h',
      '20 min',
      '1 h',
      '3 h',
      '6 h',
      '12 h',
      '24 h',
      '24 h',
    ])
  },

  'a scale has round numbers'() {
    equal(ticks(100, 4), [50])
    equal(ticks(108, 4), [50, 100])
    equal(ticks(0.9, 4), [0.5])
    equal(ticks(0, 4), [])
    equal(ticks(NaN, 4), [])
  },
  'an axis of time has round local times'() {
    const from = new Date(2026, 11, 22, 17, 50).getTime()
    const day = times(from, from + 24 * hour, 7)
    equal(day.length <= 7 && day.every(({ share }) => share >= 0 && share <= 1), true)
    equal(
      day.map(({ text }) => text),
      ['18:00', '23 Dec', '06:00', '12:00'],
    )
  },
  'a chart has at most 180 steps'() {
    equal(
      [1, 3, 24, 168, 720].map((n) => stepFor(n * hour)),
      ['1m', '1m', '15m', '1h', '6h'],
    )
  },
  'what was not measured is a gap'() {
    equal(parts([undefined, 1, 2, undefined, 0, undefined]), [
      [1, 3],
      [4, 5],
    ])
    equal(
      pile([
        [1, undefined, undefined],
        [2, 3, undefined],
      ]),
      [
        [1, 0, undefined],
        [3, 3, undefined],
      ],
    )
  },
  'a single run is visible beside a thousand'() {
    equal([strength(1, 1000), strength(1000, 1000)], [0.25, 1])
  },
  'a waterfall shows where a run ended'() {
    const rows = rowsOf(/** @type {any} */ (silent))
    equal(
      rows.map(({ phase, begin, took, failed }) => [phase, begin, took, failed]),
      [
        ['tcp', 1, 4, false],
        ['connect', 5, undefined, true],
        ['publish', undefined, undefined, false],
      ],
    )
    equal(rows[1].packets.length, 1)
    equal(endOf(rows) > 8, true)
  },
  'a waterfall grows while its run is in progress'() {
    const run = { ...silent, class: 'running', usual_ms: undefined }
    const rows = rowsOf(/** @type {any} */ (run), 505)
    equal(
      rows.map(({ phase, begin, took, failed, runs }) => [phase, begin, took, failed, runs]),
      [
        ['tcp', 1, 4, false, undefined],
        ['connect', 5, 500, false, true],
      ],
    )
    equal(rows[1].packets.length, 1)
  },
  'packets are described for people, and names in them stay'() {
    const of = (/** @type {string} */ text) => describe({ text, sent: true, size: 4 })
    equal(of('PUBLISH q1 r0 d0 m2 "a q1 r0" 12 B "myelin-probe"="abc1"'), ['PUBLISH', 'QoS 1 "a q1 r0" 12 B'])
    equal(of('CONNECT 5.0 "id" clean'), ['CONNECT', 'MQTT 5.0 "id" clean'])
    equal(of('PINGREQ'), ['PINGREQ', '4 bytes'])
    equal(of('connection closed'), ['closed', 'by the probe'])
  },
  'dragging chooses a period, and a click a step'() {
    const sheet = /** @type {any} */ (document.createElement('m-sheet'))
    const plot = document.createElement('div')
    plot.className = 'plot'
    plot.style.cssText = 'width: 100px; height: 20px'
    sheet.append(plot)
    document.body.append(sheet)
    sheet.data = { from: 1000, step: 10, steps: 10, rows: [{ name: 'a', read: String }] }
    /** @type {any[]} */
    const seen = []
    for (const type of ['zoom', 'pick'])
      sheet.addEventListener(type, (/** @type {any} */ e) => seen.push(e.detail))
    const { left } = plot.getBoundingClientRect()
    const point = (/** @type {string} */ type, /** @type {number} */ x) =>
      plot.dispatchEvent(new PointerEvent(type, { clientX: left + x, bubbles: true }))
    for (const [type, x] of /** @type {[string, number][]} */ ([
      ['pointerdown', 75],
      ['pointermove', 50],
      ['pointerup', 25],
      ['pointerdown', 95],
      ['pointerup', 95],
    ]))
      point(type, x)
    equal(seen, [
      { from: 1020, to: 1080 },
      { row: 0, step: 9 },
    ])
    sheet.remove()
  },
}
