// The alarms among the values of a few devices. Now shows them even if no rule watches them.
import { address } from '../api.js'
import { age, count, name } from '../format.js'
import { alarmsOf, alarmText, isOld } from '../parts/device.js'
import { ask, every } from '../parts/question.js'

/** @import { Row, Value } from '../parts/device.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Map<string, string>} Alarms what each device reports, by its ID */

/** @param {Row[]} devices all of them @param {Page} page @returns {Alarms} */
export function alarmsAmong(devices, page) {
  if (!devices.length) return new Map()
  const path = address('/devices', { flat: true, limit: devices.length, values: true })
  /** @type {Row[]} */
  const rows = ask(page, path, every(30, page), 'values').answer?.items ?? []
  const alarmed = rows.filter((it) => alarmsOf(it).length)
  /** @param {Value} it */
  const words = (it) => alarmText(it) + (isOld(it, page.now) ? ` (${age(it.at, page.now)} ago)` : '')
  return new Map(alarmed.map((it) => [it.id, alarmsOf(it).map(words).join(', ')]))
}

/**
 * Puts an alarm before the headline and its second line. An alarm that a rule has found is a concern already.
 *
 * @param {[string, string]} verdict
 * @param {boolean} troubled whether the verdict names a problem
 * @param {Row[]} devices
 * @param {Alarms} alarms
 * @returns {[string, string]}
 */
export function withAlarms(verdict, troubled, devices, alarms) {
  const [first, ...others] = devices.filter((it) => alarms.has(it.id) && it.attention !== 'value')
  if (!first) return verdict
  const title = others.length
    ? `${name(first.name, 60)} and ${count(others.length)} more report an alarm.`
    : `${name(first.name, 60)} reports an alarm: ${alarms.get(first.id)}.`
  return [title, troubled ? verdict.join(' ') : 'The broker itself is working.']
}
