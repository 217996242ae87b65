import { Chart, parts, path } from './canvas.js'
import { ticks } from './scale.js'

/** @import { Surface } from './canvas.js' */
/** @typedef {(number | undefined)[]} Values a missing one is a gap */

/**
 * A time chart whose scale begins at zero. It draws bands between two series, stacked areas, and lines. Colours are
 * token names from tokens.css. The scale's labels go into a left margin of the width --gutter, or inside the chart if
 * that CSS property is not set.
 *
 * @typedef {object} SeriesData
 * @property {{ low: Values, high: Values, strength: number }[]} [bands]
 * @property {{ values: Values, color: string }[]} [stack]
 * @property {{ values: Values, color: string, dashed?: boolean }[]} [lines]
 * @property {(value: number) => string} format
 * @extends {Chart<SeriesData>}
 */
class Series extends Chart {
  /** @param {SeriesData} data @param {Surface} surface */
  draw({ bands = [], stack = [], lines = [], format }, surface) {
    const { pen, height, color } = surface
    const gutter = parseFloat(color('gutter')) || 0
    const layers = pile(stack.map(({ values }) => values))
    const top = highest([...bands.map(({ high }) => high), ...layers, ...lines.map(({ values }) => values)])
    const width = surface.width - gutter
    const x = (/** @type {number} */ i, /** @type {number} */ n) => gutter + (i / n) * width
    const y = (/** @type {number} */ v) => height - 1 - (v / top) * (height - 2)
    const marks = ticks(top, gutter && height > 90 ? 4 : 2)
    pen.fillStyle = color('line')
    for (const tick of marks) pen.fillRect(gutter, Math.round(y(tick)), width, 1)

    /**
     * The outline of a stretch without gaps. Each value is centred in its step.
     *
     * @param {Values} values
     * @param {[number, number]} part
     */
    const outline = (values, [from, to]) => [
      [x(from, values.length), y(values[from] ?? 0)],
      ...values.slice(from, to).map((v, i) => [x(from + i + 0.5, values.length), y(v ?? 0)]),
      [x(to, values.length), y(values[to - 1] ?? 0)],
    ]
    /** @param {Values} low @param {Values} high */
    const area = (low, high) => {
      for (const part of parts(high))
        pen.fill(path([...outline(high, part), ...outline(low, part).reverse()]))
    }

    for (const { low, high, strength } of bands) {
      pen.globalAlpha = strength
      pen.fillStyle = color('data')
      area(low, high)
    }
    pen.globalAlpha = 1
    layers.forEach((roof, i) => {
      pen.fillStyle = color(stack[i].color)
      area(layers[i - 1] ?? roof.map(() => 0), roof)
    })
    pen.lineJoin = 'round'
    for (const { values, color: name, dashed } of lines) {
      pen.strokeStyle = color(name)
      pen.lineWidth = dashed ? 1.25 : 2
      pen.setLineDash(dashed ? [4, 3] : [])
      const line = new Path2D()
      for (const part of parts(values)) line.addPath(path(outline(values, part)))
      pen.stroke(line)
    }
    pen.setLineDash([])
    const labels = marks.map((tick) => ({ text: format(tick), y: y(tick) }))
    writeScale(surface, gutter, labels)
  }
}

/**
 * Writes the values of a scale beside the chart, or in it.
 *
 * @param {Surface} surface
 * @param {number} gutter
 * @param {{ text: string, y: number }[]} marks
 */
export function writeScale({ pen, color }, gutter, marks) {
  pen.textAlign = gutter ? 'end' : 'start'
  pen.textBaseline = gutter ? 'middle' : 'bottom'
  for (const { text, y } of marks) {
    if (!gutter) {
      pen.fillStyle = color('paper')
      pen.globalAlpha = 0.8
      pen.fillRect(0, y - 13, pen.measureText(text).width + 4, 12)
      pen.globalAlpha = 1
    }
    pen.fillStyle = color('ink-2')
    pen.fillText(text, gutter ? gutter - 8 : 0, gutter ? Math.max(6, y) : y - 1)
  }
}

/**
 * Stacks series by returning their running sums. A step without any value is a gap.
 *
 * @param {Values[]} rows
 * @returns {Values[]}
 */
export function pile(rows) {
  const measured = (rows[0] ?? []).map((_, i) => rows.some((row) => row[i] !== undefined))
  /** @type {Values} */
  let floor = measured.map((is) => (is ? 0 : undefined))
  return rows.map((row) => {
    floor = floor.map((v, i) => (v === undefined ? v : v + (row[i] ?? 0)))
    return floor
  })
}

/** The top of the value axis, slightly above the largest value. @param {Values[]} rows */
const highest = (rows) => {
  let top = 0
  for (const row of rows) for (const v of row) if (v !== undefined && v > top) top = v
  return top * 1.08 || 1
}

customElements.define('m-series', Series)
