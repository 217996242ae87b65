// What became of a tracked message, in words.
import { h } from '../dom.js'
import { count } from '../format.js'
import { shape } from './state.js'

/** @import { Answer } from '../api.js' */
/** @typedef {keyof Answer<'/outcomes'>['counts'] | 'withdrawn'} State */
/** @typedef {Partial<Record<State, number>>} Counts */
/** @typedef {{ state?: string, reason?: string, code?: number, uncertain?: boolean, retained?: boolean }} Fate */

/** The label and the shape of each state, in the order in which they are shown. */
export const states = /** @type {const} */ ({
  waiting: { label: 'Waiting', shape: 'maintenance' },
  acknowledged: { label: 'Acknowledged', shape: 'ok' },
  rejected: { label: 'Refused', shape: 'failing' },
  dropped: { label: 'Dropped', shape: 'warning' },
  withdrawn: { label: 'Withdrawn', shape: 'silent' },
  sent: { label: 'Sent with QoS 0', shape: 'offline' },
  unmatched: { label: 'No recipient', shape: 'warning' },
})

const stateNames = /** @type {State[]} */ (Object.keys(states))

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

/** @param {Fate} it @returns {State | undefined} */
function stateIn({ state, reason }) {
  if (reason === 'untracked') return undefined // it may still be queued
  if (reason === 'withdrawn' || reason === 'replaced') return 'withdrawn'
  return stateNames.find((one) => one === state)
}

/** @param {Fate} it */
function wordsFor(it) {
  const { reason, code, uncertain, retained } = it
  const known = stateIn(it)
  if (!known) return 'Outcome unknown'
  const why = code ? errorName(code) : reason
  let words = why ? `${states[known].label}: ${why}` : states[known].label
  if (known === 'withdrawn') words = reason === 'replaced' ? 'Replaced by a newer message' : 'Withdrawn'
  if (uncertain) return `${words}, but it may have arrived`
  return retained ? `${words}, but retained for later subscribers` : words
}

/** What became of a message for one recipient. @param {Fate} it */
export function fate(it) {
  const known = stateIn(it)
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
  const some = stateNames.filter((state) => counts[state])
  if (!some.length) return h('span.soft', 'No outcome yet')
  return some.map((state) => [
    h('span.fate', shape(states[state].shape), counted(state, counts[state] ?? 0)),
    ' ',
  ])
}
