import { parts, tintedLine } from './canvas.js'
import { Pointed } from './pointed.js'
import { ticks } from './scale.js'

/** @import { Surface } from './canvas.js' */

/**
 * Values over time with a scale. Pointing at the chart, or the arrow keys, read one value.
 *
 * `at` has the time of each value in milliseconds, and `from` and `to` are the ends of the axis. Each value was
 * measured over the interval since the previous value. NaN is a gap.
 *
 * @typedef {object} RatesData
 * @property {number} from
 * @property {number} to
 * @property {number[]} at
 * @property {number[]} values
 * @property {(value: number) => string} format
 * @property {(at: number) => string} time
 * @property {string} [color] a token of tokens.css
 * @property {number} [limit] drawn as a line, if the values come near it
 *
 * @extends {Pointed<RatesData>}
 */
class Rates extends Pointed {
  /** @param {RatesData} data @param {Surface} surface */
  draw(data, surface) {
    const { pen, width, height, color } = surface
    const { from, to, at, values, format, limit } = data
    const most = Math.max(0, ...values.filter(Number.isFinite))
    const near = limit !== undefined && most > limit / 2
    const top = Math.max(most, near ? limit : 0, 1e-9) * 1.12
    const x = (/** @type {number} */ time) => ((time - from) / (to - from)) * width
    const y = (/** @type {number} */ value) => height - 1 - (value / top) * (height - 2)

    const marks = most > 0 ? ticks(top, height > 110 ? 4 : 2) : []
    pen.fillStyle = color('line')
    for (const tick of [0, ...marks]) pen.fillRect(0, Math.round(y(tick)), width, 1)
    if (near) {
      pen.fillStyle = color('fail')
      pen.fillRect(0, Math.round(y(limit)), width, 1)
    }

    const points = values.map((value, i) => [x(at[i]), y(value)])
    for (const [first, end] of parts(values)) {
      const begin = [x(at[first - 1] ?? from), y(values[first])]
      tintedLine(surface, data.color ?? 'data', [begin, ...points.slice(first, end)])
    }

    pen.textBaseline = 'bottom'
    for (const tick of marks) label(surface, format(tick), 0, Math.max(13, y(tick) - 1))

    const { moment } = this
    if (moment === undefined || !at.length) return
    const next = at.findIndex((end) => end >= moment)
    const i = next < 0 ? at.length - 1 : next
    const text = `${data.time(at[i])}  ${Number.isFinite(values[i]) ? format(values[i]) : 'not measured'}`
    const left = x(at[i])
    pen.fillStyle = color('ink')
    pen.fillRect(Math.round(left) - 0.5, 0, 1, height)
    const wide = pen.measureText(text).width
    label(surface, text, left + wide + 8 > width ? left - wide - 6 : left + 6, 14, 'ink')
  }
}

/** @param {Surface} surface @param {string} text @param {number} x @param {number} y */
function label({ pen, color }, text, x, y, ink = 'ink-2') {
  pen.fillStyle = color('paper')
  pen.globalAlpha = 0.8
  pen.fillRect(x, y - 13, pen.measureText(text).width + 4, 13)
  pen.globalAlpha = 1
  pen.fillStyle = color(ink)
  pen.fillText(text, x, y)
}

customElements.define('m-rates', Rates)
