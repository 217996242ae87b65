// What became of a tracked message, in words.
import { h } from '../dom.js'
import { count } from '../format.js'
import { shape } from './state.js'

/** @import { Answer } from '../api.js' */
/** @typedef {Answer<'/outcomes'>['counts']} Counts */
/** @typedef {keyof Counts} State */
/** @typedef {{ state?: string, reason?: string, code?: number, uncertain?: boolean, retained?: boolean }} Fate */

/** The label and the shape of each state, in the order in which they are shown. */
export const states = /** @type {const} */ ({
  waiting: { label: 'Waiting', shape: 'maintenance' },
  acknowledged: { label: 'Acknowledged', shape: 'ok' },
  rejected: { label: 'Refused', shape: 'failing' },
  dropped: { label: 'Dropped', shape: 'warning' },
  sent: { label: 'Sent with QoS 0', shape: 'offline' },
  unmatched: { label: 'No recipient', shape: 'warning' },
})

export const stateNames = /** @type {State[]} */ (Object.keys(states))

/** The error codes that a PUBACK or PUBREC can have. @type {Record<number, string>} */
const errorCodes = {
  0x80: 'Unspecified error',
  0x83: 'Implementation specific error',
  0x87: 'Not authorized',
  0x90: 'Topic name invalid',
  0x91: 'Packet identifier in use',
  0x97: 'Quota exceeded',
  0x99: 'Payload format invalid',
}

/** @param {number} code */
const errorName = (code) => `${errorCodes[code] ?? 'Unknown reason'} (0x${code.toString(16).toUpperCase()})`

/** @param {Fate} it */
function wordsFor({ state, reason, code, uncertain, retained }) {
  const known = stateNames.find((one) => one === state)
  if (!known) return 'Outcome unknown'
  const why = code ? errorName(code) : reason
  let words = why ? `${states[known].label}: ${why}` : states[known].label
  if (reason === 'withdrawn') words = 'Withdrawn'
  if (uncertain) return `${words}, but it may have arrived`
  return retained ? `${words}, but retained for later subscribers` : words
}

/** What became of a message for one recipient. @param {Fate} it */
export function fate(it) {
  const known = stateNames.find((one) => one === it.state)
  return h(
    'span.fate',
    { class: !known && 'soft' },
    shape(known ? states[known].shape : 'silent'),
    wordsFor(it),
  )
}

/** @param {State} state @param {number} n */
function counted(state, n) {
  if (state === 'unmatched') return states.unmatched.label
  return `${count(n)} ${states[state].label.replace(/^./, (first) => first.toLowerCase())}`
}

/** The states that have recipients, such as "2 waiting, 5 acknowledged". @param {Counts} counts */
export function tally(counts) {
  const some = stateNames.filter((state) => counts[state] > 0)
  if (!some.length) return h('span.soft', 'No outcome yet')
  return some.map((state) => [h('span.fate', shape(states[state].shape), counted(state, counts[state])), ' '])
}
