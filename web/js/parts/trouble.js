// Why a client needs attention, in words.
import { plural, secondsSince } from '../format.js'
import { time } from './time.js'

/** @import { Answer } from '../api.js' */
/** @import { State } from './state.js' */
/** @typedef {Answer<'/trouble'>['items'][number]} Trouble */

const current = 60 // seconds after a loss in which more are expected

/** Whether messages are being lost. @param {Trouble} it @param {Date} now */
const losesNow = (it, now) => it.kind === 'lost' && secondsSince(it.last, now) < current

/** @param {Trouble} it @param {Date} now @returns {State} */
export const troubleState = (it, now) => (losesNow(it, now) ? 'failing' : 'warning')

/** A phrase to follow the client's name, such as "cannot connect". @param {Trouble} it @param {Date} now */
export function verb(it, now) {
  if (it.kind === 'lost') return losesNow(it, now) ? 'loses messages' : 'lost messages'
  if (it.kind === 'refused') return 'cannot connect'
  return it.kind === 'unstable' ? 'is disconnected often' : 'sends messages that are not accepted'
}

/** @type {Record<string, string>} what dropped messages have in common, by the broker's name for it */
const reasons = {
  'queue full': 'It reads too slowly, and its queue is full.',
  'slow consumer': 'It reads too slowly.',
  'too large': 'They are larger than allowed.',
  denied: 'They are denied.',
  'over quota': 'There are more than its quota allows.',
  overload: 'The broker is overloaded.',
  'disk full': 'The disk of the broker is full.',
  refused: 'A queue is full, or the store has failed.',
  unreadable: 'They cannot be read from the disk.',
  'no member': 'No member of the shared subscription could take them.',
}

/** The cause of a client's trouble, as a sentence. @param {Trouble} it */
export const why = (it) =>
  it.reason === 'queue full' && !it.connected
    ? 'It is offline, and its queue is full.'
    : it.kind === 'lost' || it.kind === 'rejected'
      ? (reasons[it.reason] ?? `Reason: ${it.reason}.`)
      : cause(it)

/** Why a connection was refused or has ended. @param {{ reason: string, text?: string, seen?: string }} it */
export const cause = ({ reason, text, seen }) => seen || text || reason

/** The number of affected messages or occurrences, and when they began. @param {Trouble} it @param {Date} now */
export const extent = (it, now) => [
  it.kind === 'lost' || it.kind === 'rejected' ? plural(it.count, 'message') : plural(it.count, 'time'),
  ' since ',
  time(it.since, now),
]
