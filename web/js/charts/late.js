import { Chart } from './canvas.js'

/** @import { Surface } from './canvas.js' */
/** @typedef {Surface & { x: (doublings: number) => number, floor: number }} Plot */

/** The ends of the axis, as powers of two: from 1/256 to 32 times the silence that a device is allowed. */
const low = -8
const high = 5
const perDoubling = 4

/**
 * A chart of how long devices have been silent, relative to their allowed silence. Devices to the right of the line
 * are overdue. A few devices are drawn as dots, and many as a histogram with a logarithmic height.
 *
 * @typedef {{ late: number, all: number, dots: { name: string, share: number }[], columns?: number[] }} LateData
 * @extends {Chart<LateData>}
 */
class Late extends Chart {
  /** @param {LateData} data @param {Surface} surface */
  draw(data, surface) {
    const { pen, width, height, color } = surface
    const x = (/** @type {number} */ doublings) =>
      ((Math.min(high, Math.max(low, doublings)) - low) / (high - low)) * (width - 24) + 12
    const floor = height - 22
    const limit = Math.round(x(0))
    pen.fillStyle = color('warn-soft')
    pen.fillRect(limit, 0, width - limit, floor)
    pen.fillStyle = color('line')
    pen.fillRect(0, floor, width, 1)
    pen.fillStyle = color('ink')
    pen.fillRect(limit, 0, 1, floor + 6)

    pen.textBaseline = 'top'
    pen.textAlign = 'center'
    pen.fillStyle = color('ink-2')
    for (const [at, text] of scale(width)) pen.fillText(text, x(at), floor + 8)
    pen.fillStyle = color('ink')
    pen.textAlign = 'end'
    pen.fillText(`${(data.all - data.late).toLocaleString('en')} on time`, limit - 8, 4)
    pen.textAlign = 'start'
    pen.fillText(`${data.late.toLocaleString('en')} overdue`, limit + 8, 4)

    if (data.columns) this.columns(data.columns, { ...surface, x, floor })
    else this.dots(data.dots, { ...surface, x, floor })
  }

  /** @param {number[]} counts @param {Plot} plot */
  columns(counts, { pen, color, x, floor }) {
    const most = Math.log10(Math.max(10, ...counts))
    counts.forEach((count, i) => {
      if (!count) return
      const from = low + i / perDoubling
      const tall = Math.max(3, (Math.log10(count) / most) * (floor - 26))
      pen.fillStyle = color(from >= 0 ? 'fail' : 'calm')
      pen.fillRect(x(from), floor - tall, x(from + 1 / perDoubling) - x(from) - 1, tall)
    })
  }

  /** @param {LateData['dots']} devices the most overdue first @param {Plot} plot */
  dots(devices, { pen, width, color, x, floor }) {
    const size = 13
    const rows = Math.floor((floor - 24) / size)
    /** @type {{ left: number, right: number, row: number }[]} */
    const taken = []
    for (const { name, share } of devices) {
      const late = share > 1
      let at = x(Math.log2(share))
      const before = at > width * 0.8
      const label = late ? pen.measureText(name).width + 14 : 0
      const place = (/** @type {number} */ row) => ({
        left: at - 6 - (before ? label : 0),
        right: at + 6 + (before ? 0 : label),
        row,
      })
      const free = () => {
        for (let row = 0; row < rows; row++) {
          const it = place(row)
          if (!taken.some((x) => x.row === row && x.left < it.right && it.left < x.right)) return it
        }
        return undefined
      }
      let spot = free()
      // When a stack of dots is full, continue in the next column.
      while (!spot && !late && at < x(0) - size) {
        at += size
        spot = free()
      }
      spot ??= place(rows - 1)
      taken.push(spot)
      const y = floor - 10 - spot.row * size
      pen.fillStyle = color(late ? 'fail' : 'calm')
      pen.beginPath()
      if (late) pen.rect(at - 5, y - 5, 10, 10)
      else pen.arc(at, y, 4.5, 0, 7)
      pen.fill()
      if (late) {
        pen.fillStyle = color('ink')
        pen.textAlign = before ? 'end' : 'start'
        pen.fillText(name, at + (before ? -9 : 9), y - 6)
      }
    }
  }
}

/** @param {number} width @returns {[number, string][]} */
const scale = (width) =>
  width < 560
    ? [
        [-4, '1/16'],
        [0, 'allowed'],
        [3, '8 times'],
      ]
    : [
        [-6, '1/64'],
        [-4, '1/16'],
        [-2, '1/4'],
        [0, 'at the limit'],
        [2, '4 times'],
        [4, '16 times'],
      ]

customElements.define('m-late', Late)
