import { Chart } from './canvas.js'
import { writeScale } from './series.js'

/** @import { Surface } from './canvas.js' */

/**
 * A heat map of probe durations: a column for each time step, a row for each range of durations, and a stronger
 * colour for more runs. `limits` holds the upper bound of each row.
 *
 * @typedef {{ columns: number[][], limits: number[], format: (value: number) => string }} HeatData
 * @extends {Chart<HeatData>}
 */
class Heat extends Chart {
  /** @param {HeatData} data @param {Surface} surface */
  draw({ columns, limits, format }, surface) {
    const { pen, width, height, color } = surface
    const gutter = parseFloat(color('gutter')) || 0
    const step = (width - gutter) / columns.length
    const tall = height / limits.length
    const most = Math.max(1, ...columns.flat())
    pen.fillStyle = color('data')
    columns.forEach((column, i) => {
      column.forEach((runs, row) => {
        if (!runs) return
        pen.globalAlpha = strength(runs, most)
        const left = Math.round(gutter + i * step)
        const up = Math.round(height - (row + 1) * tall)
        const wide = Math.round(gutter + (i + 1) * step) - left
        pen.fillRect(
          left,
          up,
          Math.max(1, wide - (step > 5 ? 1 : 0)),
          Math.max(1, Math.round(height - row * tall) - up - 1),
        )
      })
    })
    pen.globalAlpha = 1
    const every = Math.max(1, Math.round(limits.length / 3))
    const marks = limits
      .map((limit, row) => ({ text: format(limit), y: height - (row + 1) * tall, row }))
      .filter(({ row }) => (row + 1) % every === 0 && row < limits.length - 1)
    writeScale(surface, gutter, marks)
  }
}

/**
 * Returns the opacity of a cell. The scale is logarithmic, so that one run stays visible beside a thousand.
 *
 * @param {number} runs
 * @param {number} most
 */
export const strength = (runs, most) =>
  0.25 + (0.75 * Math.log1p(runs - 1)) / Math.max(1, Math.log1p(most - 1))

customElements.define('m-heat', Heat)
