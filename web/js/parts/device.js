// Displays a device's state, for its row in a list and for its own page.
import { h, svg } from '../dom.js'
import { age, count, name, percent, secondsSince, shortName } from '../format.js'
import { state } from './state.js'
import { ago } from './time.js'

/** @import { Answer } from '../api.js' */
/** @import { State } from './state.js' */
/** @typedef {Answer<'/devices'>['items'][number]} Row */
/** @typedef {Partial<Row> & { state: string }} Condition what decides the words for its state */
/** @typedef {NonNullable<Row['day']>} Line */
/** @typedef {NonNullable<Row['latest']>[number]} Value */

/** @type {Record<string, string>} */
const words = {
  online: 'Online',
  offline: 'Offline',
  heard: 'Heard',
  silent: 'Silent',
  refused: 'Cannot connect',
  never: 'Never online',
  unknown: 'Unknown',
  disabled: 'Disabled',
}

/** @param {Condition} it */
export const isOnline = (it) => it.state === 'online' || it.state === 'heard'

/** @param {Condition} it */
export const isCritical = (it) => Boolean(it.problem?.critical)

/**
 * Chooses a device's state icon. Offline is grey unless an alert is set, because many devices sleep.
 *
 * @param {Condition} it
 * @returns {State}
 */
function shapeOf(it) {
  if (it.attention) return isCritical(it) ? 'failing' : 'warning'
  if (it.state === 'disabled') return 'maintenance'
  return isOnline(it) ? 'ok' : 'offline'
}

/** @param {Condition} it */
export const wordOf = (it) =>
  it.group
    ? `${count(it.children_online ?? 0)} of ${count(it.children ?? 0)} online`
    : (words[it.state] ?? it.state)

/**
 * Formats how long the state has lasted, or returns '' if a duration makes no sense for it.
 *
 * @param {Condition} it
 * @param {Date} now
 */
function lasts(it, now) {
  if (!it.since || it.group || it.state === 'never' || it.state === 'disabled') return ''
  return it.state === 'heard' ? `${age(it.since, now)} ago` : age(it.since, now)
}

/** The state in a row: "Offline", and "42 min" beside it. @param {Condition} it @param {Date} now */
export const shortState = (it, now) => [state(shapeOf(it), wordOf(it)), ' ', h('span.soft', lasts(it, now))]

/** "Offline for 42 min". @param {Condition} it @param {Date} now */
export function longState(it, now) {
  const time = it.state === 'refused' ? '' : lasts(it, now)
  const text = [wordOf(it), time].filter(Boolean).join(it.state === 'heard' ? ' ' : ' for ')
  return state(shapeOf(it), it.probably_asleep ? `${text}, probably asleep` : text)
}

/** The remark that ends the meaning of a value, such as " (outdated)", or ''. @param {Value} it */
export const remarkOf = ({ meaning = '' }) => / \((outdated|last known)\)$/.exec(meaning)?.[0] ?? ''

/** A value with its remark. @param {Value} it */
export const valueText = (it) => bareValue(it) + remarkOf(it)

/** A value with its unit, or the word that it stands for. @param {Value} it */
export function bareValue(it) {
  const { value = '', meaning, unit } = it
  const text = name(meaning?.replace(remarkOf(it), '') ?? [value, unit].filter(Boolean).join(' '), 40)
  if (!meaning && !/^(on|off)$/i.test(text)) return text
  return text.replace(/^[a-z]+/i, (word) =>
    word === 'ok' ? 'OK' : word[0].toUpperCase() + word.slice(1).toLowerCase(),
  )
}

/** "Leak detected". @param {Value} it */
export const alarmText = (it) =>
  /\balarm\b|detected/i.test(it.label) ? name(it.label, 40) : `${name(it.label, 40)} detected`

/** "Battery low: 8 %". @param {Value} it */
export const batteryText = (it) => (isNumber(it) ? `Battery low: ${valueText(it)}` : 'Battery low')

/** @param {Value} it */
const isNumber = ({ value }) => value !== '' && Number.isFinite(Number(value))

/** Payloads that Myelin cannot interpret: those with control characters, objects, and a time followed by numbers. */
const uninterpreted = /\p{Cc}|^\{|^\d{9,}(\.\d+)?:/u

/** @param {Value} it */
export const isReading = (it) => !it.raw && !uninterpreted.test(it.value)

/** The usual last levels of the topic on which a device has its last will. */
const willLevel = /(^|\/)(status|state|lwt|availability|online)$/i

/** The readings that say more than a device's own state, as a router's line that is offline does. @param {Row} it */
export function informativeValues(it) {
  /** @param {Value} value */
  function isOwnState({ value, topic, path, key }) {
    if (/^online$/i.test(value)) return true
    const mayBeWill = !key && !path && willLevel.test(topic)
    return /^offline$/i.test(value) && (!isOnline(it) || mayBeWill)
  }
  return (it.latest ?? []).filter((value) => isReading(value) && !isOwnState(value))
}

/** Whether a list must show the age of a value. @param {Value} it @param {Date} now */
export const isOld = (it, now) => secondsSince(it.at, now) >= 3600

/** Values for a row of a list. If all are equally old, their age is given once. @param {Value[]} all @param {Date} now */
export function valueList(all, now) {
  if (!all.length) return []
  const alike = all.every((it) => isOld(it, now) && age(it.at, now) === age(all[0].at, now))
  return [
    all.map((it, i) => [
      i > 0 && ' · ',
      labelled(it),
      !alike && isOld(it, now) && [' ', h('small.soft.reading', '(', ago(it.at, now), ')')],
    ]),
    alike && [' · ', h('small.soft.reading', ago(all[0].at, now))],
  ]
}

/** @param {Value} it */
function labelled(it) {
  if (it.alarm) return state('failing', alarmText(it))
  if (it.low) return state('warning', batteryText(it))
  return h('span.reading', h('span.soft.name', shortLabel(it.label)), ' ', h('span.name', valueText(it)))
}

/** A text of the API as a sentence. @param {string} text */
export const sentence = (text) => name(text, 400).replace(/(?<![.…])$/, '.')

/** Strips the port from a client's address. @param {string} [address] */
export const host = (address = '') => address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')

/** @param {Line} line */
export const gapsOf = (line) =>
  (line.gaps ?? []).map((it) => ({ ...it, from: Date.parse(it.from), to: Date.parse(it.to) }))

/** When the known part of a line begins, in ms. @param {Line} line */
export function knownSince(line) {
  const [first] = gapsOf(line)
  return first?.unknown && first.from <= Date.parse(line.from) ? first.to : Date.parse(line.from)
}

/**
 * What the share of time online refers to, if a part of the drawn period is unknown, as after a crash of the broker.
 *
 * @param {Line} line
 */
export const onlineBasis = (line) =>
  gapsOf(line).some((it) => it.unknown && it.from > Date.parse(line.from)) ? ' of the known time' : ''

/**
 * Draws a device's connection timeline: a thick band while online, a thin line while offline, and a tall mark where a
 * connection broke. The line is dotted where there is no history.
 *
 * @param {Line} line
 * @param {boolean} alert whether the last gap has raised an alert
 */
export function fibre(line, alert) {
  const [from, to] = [Date.parse(line.from), Date.parse(line.to)]
  /** @param {number} at */
  const x = (at) => `${(100 * Math.min(1, Math.max(0, (at - from) / (to - from)))).toFixed(2)}%`
  /** @param {string} kind @param {number} begin @param {number} end */
  const piece = (kind, begin, end) =>
    svg('line', { class: kind, x1: x(begin), x2: x(end), y1: '50%', y2: '50%' })
  const gaps = gapsOf(line)
  const begins = [from, ...gaps.map((it) => it.to)]
  const ends = [...gaps.map((it) => it.from), to]
  const shortest = (to - from) / 250 // a brief connection must be visible
  return svg(
    'svg',
    {
      class: 'fibre',
      role: 'img',
      ariaLabel: `Time online: ${percent(line.online_percent ?? 0)}${onlineBasis(line)}`,
    },
    gaps.map((it) => piece(it.unknown ? 'unknown' : 'offline', it.from, it.to)),
    begins.map(
      (begin, i) => begin < ends[i] && piece('online', Math.min(begin, ends[i] - shortest), ends[i]),
    ),
    gaps.map((it, i) => {
      const kind = alert && i === gaps.length - 1 && it.to >= to ? 'alert' : it.broken && 'broken'
      return kind && svg('line', { class: kind, x1: x(it.from), x2: x(it.from), y1: 0, y2: '100%' })
    }),
  )
}

/** Leaves out the middle of a long label, because its beginning names the sensor and its end the quantity. @param {string} label */
export const shortLabel = (label) => shortName(label, 34)
