import { Pointed } from './pointed.js'
import { isBinary } from './scale.js'

/** @import { Surface } from './canvas.js' */
/** @typedef {{ at: number, low: number, high: number, value: number }} LinePoint */
/** @typedef {{ points: LinePoint[], color: string, until?: number }} Line color: a token of tokens.css; until: it ends early */

const dot = 2.5 // radius of the mark for a line with a single value

/**
 * A line chart of several series on one scale, which need not begin at zero. The pointer or the arrow keys select a
 * moment at which to read all series. Each value holds until the next point.
 *
 * @typedef {object} LinesData
 * @property {number} from
 * @property {number} to
 * @property {Line[]} lines
 * @property {{ from: number, to: number }[]} [gaps] periods of which values are missing
 * @property {number[]} [marks] moments to mark, such as the changes of a text
 * @property {number} [cursor] the selected moment, if several charts share it
 * @property {(value: number) => string} [format] of the scale; without it there is none, and the lines fill the chart
 * @property {(at: number | undefined) => void} read called with the moment under the pointer
 *
 * @extends {Pointed<LinesData>}
 */
class Lines extends Pointed {
  /** @param {LinesData} data @param {Surface} surface */
  draw(
    { from, to, lines, format, gaps = [], marks = [], cursor = this.moment },
    { pen, width, height, color },
  ) {
    const all = lines.flatMap(({ points }) => points)
    const { low, high, ticks } = format ? scale(all) : extent(all)
    const labels = ticks.map(format ?? number)
    const gutter = Math.max(0, ...labels.map((label) => pen.measureText(label).width + 8))
    this.gutter = gutter
    const x = (/** @type {number} */ at) => gutter + ((at - from) / (to - from)) * (width - gutter)
    const y = (/** @type {number} */ value) => height - 2 - ((value - low) / (high - low)) * (height - 8)

    for (const gap of gaps) {
      const left = Math.min(Math.max(gutter, x(gap.from)), width - 4)
      const wide = Math.max(4, Math.min(width, x(gap.to)) - left)
      pen.fillStyle = color('warn-soft')
      pen.fillRect(left, 0, wide, height)
      pen.fillStyle = color('warn')
      pen.fillRect(left, 0, wide, 3)
    }
    pen.textBaseline = 'middle'
    for (const [i, tick] of ticks.entries()) {
      pen.fillStyle = color('line')
      pen.fillRect(gutter, Math.round(y(tick)), width - gutter, 1)
      pen.fillStyle = color('ink-2')
      pen.fillText(labels[i], 0, Math.max(7, Math.min(height - 6, y(tick))))
    }
    pen.save()
    pen.beginPath()
    pen.rect(gutter, 0, width - gutter, height)
    pen.clip()
    for (const { points, color: token, until = to } of lines) {
      if (!points.length) continue
      pen.strokeStyle = pen.fillStyle = color(token)
      pen.lineWidth = 1.75
      pen.lineJoin = 'round'
      const line = new Path2D()
      const stepped = hasTwoStates(points)
      const band = new Path2D()
      points.forEach((point, i) => {
        const left = Math.min(x(point.at), width - 2)
        const right = i + 1 < points.length ? x(points[i + 1].at) : Math.max(x(until), left + 2)
        line.lineTo(left, y(point.value))
        if (stepped || i === points.length - 1) line.lineTo(right, y(point.value))
        if (point.high > point.low)
          band.rect(left, y(point.high), Math.max(1, right - left), y(point.low) - y(point.high))
      })
      pen.globalAlpha = 0.2
      pen.fill(band)
      pen.globalAlpha = 1
      pen.stroke(line)
      if (points.length === 1) {
        const middle = Math.max(gutter + dot, Math.min(x(points[0].at), width - dot))
        pen.beginPath()
        pen.arc(middle, Math.min(y(points[0].value), height - dot), dot, 0, 2 * Math.PI)
        pen.fill()
      }
    }
    pen.fillStyle = color('data')
    for (const at of marks) pen.fillRect(Math.min(x(at), width - 1.5), height / 2 - 7, 1.5, 14)
    if (cursor !== undefined) {
      pen.fillStyle = color('ink')
      pen.fillRect(Math.round(x(cursor)), 0, 1, height)
    }
    pen.restore()
  }
}

/** @param {LinePoint[]} points */
const hasTwoStates = (points) => isBinary(points.flatMap(({ low, high }) => [low, high]))

/** Returns the range of a chart without a scale. @param {LinePoint[]} points */
function extent(points) {
  const low = Math.min(...points.map((point) => point.low))
  const high = Math.max(...points.map((point) => point.high))
  const margin = high > low ? 0 : Math.abs(low) || 1
  return { low: low - margin, high: high + margin, ticks: /** @type {number[]} */ ([]) }
}

/** Returns the range of the value axis and its tick marks. @param {LinePoint[]} points */
export function scale(points) {
  if (hasTwoStates(points)) return { low: -0.1, high: 1.1, ticks: [0, 1] }
  let low = Math.min(...points.map((point) => point.low))
  let high = Math.max(...points.map((point) => point.high))
  if (!points.length) [low, high] = [0, 1]
  const least = Math.max(Math.abs(high), Math.abs(low)) * 0.02 || 1 // noise does not fill the chart
  if (high - low < least) [low, high] = [low - least / 2, high + least / 2]
  const room = (high - low) * 0.08
  low -= room
  high += room
  const ten = 10 ** Math.floor(Math.log10((high - low) / 3))
  const step = [1, 2, 5, 10].map((k) => k * ten).find((s) => s >= (high - low) / 4) ?? high - low
  const ticks = []
  for (let tick = Math.ceil(low / step) * step; tick <= high; tick += step) ticks.push(+tick.toPrecision(12))
  return { low, high, ticks }
}

/** The value that a line had at a moment. @param {LinePoint[]} points @param {number} at */
export const valueAt = (points, at) => points.findLast((point) => point.at <= at)?.value

/** A value of a line as text. @param {number | undefined} value */
export const number = (value) => (value === undefined ? '' : String(+value.toPrecision(6)))

customElements.define('m-lines', Lines)
