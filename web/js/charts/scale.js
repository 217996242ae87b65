// Scales of charts: round numbers, and times that people recognize.
import { clock, day } from '../format.js'

/**
 * Returns roughly `about` round tick values between 0 and `top`, excluding both ends.
 *
 * @param {number} top
 * @param {number} about
 */
export function ticks(top, about) {
  if (!(top > 0)) return []
  const rough = top / about
  const ten = 10 ** Math.floor(Math.log10(rough))
  const step = [1, 2, 5, 10].map((k) => k * ten).find((s) => s >= rough * 0.999) ?? rough
  const all = []
  for (let i = 1; i * step < top * 0.97; i++) all.push(i * step)
  return all
}

/**
 * Whether all values are 0 or 1, as for a door or a switch. Such series are drawn as steps.
 *
 * @param {number[]} values
 */
export const isBinary = (values) => values.length > 0 && values.every((it) => it === 0 || it === 1)

const minute = 60e3
const hour = 60 * minute
const lengths = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 10_080].map((n) => n * minute)

/**
 * Labels for an axis of time, at round local times.
 *
 * @param {number} from in milliseconds
 * @param {number} to
 * @param {number} most
 * @returns {{ share: number, text: string }[]}
 */
export function times(from, to, most) {
  const long = to - from
  const hasSeconds = long < 1.5 * minute
  const step = hasSeconds ? minute / 2 : (lengths.find((length) => long / length <= most) ?? long)
  const offset = new Date(from).getTimezoneOffset() * minute // so that days begin at midnight here
  const all = []
  for (let at = Math.ceil((from - offset) / step) * step + offset; at <= to; at += step) {
    const date = new Date(at)
    const midnight = !hasSeconds && date.getHours() + date.getMinutes() === 0
    all.push({
      share: (at - from) / long,
      text: step >= 24 * hour || midnight ? day(date) : clock(date, hasSeconds),
    })
  }
  return all
}

/**
 * Chooses the API's step, such as "5m", so that a chart of the period has at most 180 points.
 *
 * @param {number} long in milliseconds
 */
export function stepFor(long) {
  const minutes = [1, 2, 5, 15, 60, 120, 360].find((n) => long / (n * minute) <= 180) ?? 1440
  return minutes < 60 ? `${minutes}m` : `${minutes / 60}h`
}
