import { tintedLine } from './canvas.js'
import { Pointed } from './pointed.js'
import { isBinary } from './scale.js'

/** @import { Surface } from './canvas.js' */
/** @typedef {{ from: number, to: number }} Gap */

/**
 * A chart of one device value over time, without a scale. A number is drawn as a line, and a text as a mark at each
 * change. Several traces are stacked, and share their time axis and cursor.
 *
 * @typedef {object} TraceData
 * @property {number} from
 * @property {number} to
 * @property {number[][]} points time and value
 * @property {number} low
 * @property {number} high
 * @property {number[]} [changes] when the value changed; set only for a text value
 * @property {Gap[]} gaps in order
 * @property {number} [cursor]
 * @property {(at: number | undefined) => void} read
 *
 * @extends {Pointed<TraceData>}
 */
class Trace extends Pointed {
  /** @param {TraceData} data @param {Surface} surface */
  draw({ from, to, points, low, high, changes, gaps, cursor }, surface) {
    const { pen, width, height, color } = surface
    const x = (/** @type {number} */ at) => ((at - from) / (to - from)) * width
    const y = (/** @type {number} */ value) =>
      3 + (high > low ? (high - value) / (high - low) : 0.5) * (height - 8)
    const stepped = isBinary(points.map(([, value]) => value))
    for (const run of runs(points, gaps)) {
      const line = (stepped ? asSteps(run) : run).map(([at, value]) => [x(at), y(value)])
      tintedLine(surface, 'data', line)
      const [left, top] = line[line.length - 1]
      if (left - line[0][0] < 3) pen.fillRect(Math.min(left - 1.5, width - 3), top - 1.5, 3, 3) // too short to be seen as a line
    }
    if (changes) {
      pen.fillStyle = color('line')
      pen.fillRect(0, Math.round(height / 2), width, 1)
      for (const gap of gaps) pen.clearRect(x(gap.from), 0, x(gap.to) - x(gap.from), height)
      pen.fillStyle = color('data')
      for (const at of changes) pen.fillRect(Math.min(x(at), width - 1.5), height / 2 - 7, 1.5, 14)
    }
    if (cursor === undefined) return
    pen.fillStyle = color('ink')
    pen.fillRect(Math.round(x(cursor)), 0, 1, height)
  }
}

/** Holds each value until the next point. @param {number[][]} points */
const asSteps = (points) =>
  points.flatMap((point, i) => (i ? [[point[0], points[i - 1][1]], point] : [point]))

/** Splits the points into separate lines at each gap. @param {number[][]} points @param {Gap[]} gaps in order */
export function runs(points, gaps) {
  /** @type {number[][][]} */
  const all = []
  let passed = 0 // gaps that begin before the point
  for (const point of points) {
    const before = passed
    while (passed < gaps.length && gaps[passed].from < point[0]) passed++
    if (passed > before || !all.length) all.push([])
    all[all.length - 1].push(point)
  }
  return all
}

customElements.define('m-trace', Trace)
