import { Chart } from './canvas.js'

/** @import { Surface } from './canvas.js' */

/** Special slot values. All other values are a fraction of failed runs. */
export const nothing = -1
export const maintenance = -2

/**
 * A timeline of probe runs: a thin line, with a low band where runs succeeded and a tall mark for failures. Where
 * nothing ran there is only the line.
 *
 * Each entry of `slots` is the fraction of failed runs in one time step (0 to 1), or the constant `nothing` or
 * `maintenance`. The band has a gap after each `every` slots, which serves as a scale: an hour in a day, ten minutes
 * in an hour.
 *
 * @typedef {{ slots: number[], every: number }} MarksData
 * @extends {Chart<MarksData>}
 */
class Marks extends Chart {
  /** @param {MarksData} data @param {Surface} surface */
  draw(data, { pen, width, height, color }) {
    const { slots, every } = fit(data, Math.max(1, Math.floor(width / 3)))
    const step = width / slots.length
    const middle = Math.round(height / 2)
    pen.fillStyle = color('line')
    pen.fillRect(0, middle - 0.5, width, 1)
    for (const { from, to, value } of pieces(slots, every)) {
      if (value === nothing) continue
      const tall = value > 0.5 ? height : value > 0 ? height * 0.7 : Math.max(4, Math.round(height * 0.34))
      const left = Math.round(from * step)
      const long = Math.max(1.5, Math.round(to * step) - left - (value > 0 ? 1 : 2))
      pen.beginPath()
      pen.roundRect(left, middle - tall / 2, long, tall, Math.min(2, long / 3))
      if (value === maintenance) {
        pen.strokeStyle = color('edge')
        pen.stroke()
      } else {
        pen.fillStyle = color(value > 0.5 ? 'fail' : value > 0 ? 'warn' : 'calm')
        pen.fill()
      }
    }
  }
}

/**
 * Groups slots into the shapes to draw. Equal slots without failures merge up to the next gap; each failure stays
 * separate.
 *
 * @param {number[]} slots
 * @param {number} every
 */
function pieces(slots, every) {
  /** @type {{ from: number, to: number, value: number }[]} */
  const all = []
  slots.forEach((value, i) => {
    const last = all.at(-1)
    if (last && last.value === value && value <= 0 && i % every !== 0) last.to = i + 1
    else all.push({ from: i, to: i + 1, value })
  })
  return all
}

/**
 * Merges adjacent slots so that their number does not exceed `most`. A merged slot takes the worst value, so that no
 * failure disappears.
 *
 * @param {MarksData} data
 * @param {number} most
 * @returns {MarksData}
 */
function fit({ slots, every }, most) {
  const size = Math.ceil(slots.length / most)
  if (size <= 1) return { slots, every }
  const joined = []
  for (let i = 0; i < slots.length; i += size) joined.push(Math.max(...slots.slice(i, i + size)))
  return { slots: joined, every: Math.max(1, Math.round(every / size)) }
}

customElements.define('m-marks', Marks)
