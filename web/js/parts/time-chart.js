// A line chart over time, with a legend that has the values under the pointer.
import { number, valueAt } from '../charts/lines.js'
import { h } from '../dom.js'
import { moment } from '../format.js'

/** @import { Line, LinePoint } from '../charts/lines.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Line & { label?: string }} NamedLine a line without a label is left out of the legend */

/** @param {number} at @param {number} value @returns {LinePoint} */
export const point = (at, value) => ({ at, value, low: value, high: value })

/**
 * @param {string} label for screen readers
 * @param {{ from: number, to: number, lines: NamedLine[], format?: (value: number) => string }} data
 * @param {Page} page
 */
export function timeChart(label, { from, to, lines, format = number }, page) {
  /** @type {number | undefined} */
  const at = page.memory.pointedAt
  const read = (/** @type {number | undefined} */ pointedAt) => page.remember({ pointedAt })
  /** @param {NamedLine} line */
  function entry({ label, color, points }) {
    const value = valueAt(points, at ?? Infinity)
    return h(
      'li',
      { '--color': `var(--${color})` },
      h('span.name', label),
      h('b', value === undefined ? '–' : format(value)),
    )
  }
  return h(
    'figure.time-chart',
    { key: 'chart' },
    h('ul', lines.filter((line) => line.label).map(entry)),
    h('m-lines', { data: { from, to, lines, format, read }, ariaLabel: label }),
    h(
      'p.soft',
      h('span', moment(new Date(from), page.now)),
      at !== undefined && h('b', moment(new Date(at), page.now)),
      h('span', to < page.now.getTime() ? moment(new Date(to), page.now) : 'now'),
    ),
  )
}
