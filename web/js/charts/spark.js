import { Chart, parts, tintedLine } from './canvas.js'

/** @import { Surface } from './canvas.js' */

/**
 * A sparkline: a small chart of one value over time, without a scale. NaN is a gap.
 *
 * @typedef {{ values: number[], bad?: boolean }} SparkData
 * @extends {Chart<SparkData>}
 */
class Spark extends Chart {
  /** @param {SparkData} data @param {Surface} surface */
  draw({ values, bad }, surface) {
    const { width, height } = surface
    const top = Math.max(1e-9, ...values.filter(Number.isFinite)) * 1.2
    const x = (/** @type {number} */ i) => (i / Math.max(1, values.length - 1)) * width
    const y = (/** @type {number} */ v) => height - 1 - (v / top) * (height - 2)
    const points = values.map((value, i) => [x(i), y(value)])
    for (const [from, to] of parts(values)) {
      const line = points.slice(from, to)
      // A single value gets a length, so that it can be seen.
      if (line.length === 1) line.unshift([x(from ? from - 1 : 1), y(values[from])])
      tintedLine(surface, bad ? 'fail' : 'data', line)
    }
  }
}

customElements.define('m-spark', Spark)
