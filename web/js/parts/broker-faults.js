// What is wrong with the broker itself. No probe is needed to know it.
import { h } from '../dom.js'
import { count, name } from '../format.js'
import { forwardTrouble } from './forward.js'
import { time } from './time.js'

/** @import { Answer } from '../api.js' */
/** @import { Content } from '../dom.js' */
/** @typedef {{ title: string, critical: boolean, causes?: string[], advice: Content, probe?: string }} Fault probe: the one that alerts for it */

const mostCauses = 5

/**
 * The faults of the broker, the worst first.
 *
 * @param {Answer<'/store'> | undefined} state
 * @param {Answer<'/listeners'> | undefined} listeners
 * @param {Date} now
 */
export function brokerFaults(state, listeners, now) {
  /** @type {Fault[]} */
  const all = []
  if (state?.store === 'failed')
    all.push({
      title: 'The store has failed',
      critical: true,
      advice: 'The log says why. Remove the cause, and restart the broker.',
    })
  if (state?.store === 'full')
    all.push({
      title: 'The disk is full',
      critical: true,
      advice: 'Messages that must be stored are refused. Free some space.',
    })
  if (listeners?.items.length === 0)
    all.push({
      title: 'No listener is open',
      critical: true,
      advice: 'No client can connect. The log says why.',
    })
  if (state?.reload_failed)
    all.push({
      title: 'The new configuration was rejected',
      critical: false,
      causes: state.reload_faults,
      advice: [
        'The reload at ',
        time(state.reload_failed, now),
        ' failed, so the configuration from ',
        time(state.configuration_since, now),
        ' is still in effect. Correct the error, and reload again. ',
        listeners && openListeners(listeners),
      ],
    })
  return all
}

/**
 * The bridges and sinks whose destinations do not take their messages.
 *
 * @param {Answer<'/forwards'>['items']} all
 * @returns {Fault[]}
 */
export const forwardFaults = (all) =>
  all
    .filter((it) => it.problem || it.rejected > 0)
    .map((it) => ({
      title: it.problem ? forwardTrouble(it) : `${name(it.name)} has set messages aside`,
      probe: `forward ${it.name}`,
      critical: Boolean(it.problem && it.drops?.queue_full),
      causes: [it.problem ?? it.last_error ?? ''].filter(Boolean),
      advice: [
        it.problem
          ? `Messages that wait: ${count(it.backlog)}. `
          : `Messages that are set aside: ${count(it.rejected)}. `,
        h('a', { href: '#/forwards' }, 'Show the forwards'),
      ],
    }))

/** Where clients can connect, in a sentence. @param {Answer<'/listeners'>} listeners */
export const openListeners = ({ items }) =>
  items.length
    ? [
        'The broker listens only on ',
        items.map(({ url }, i) => [i > 0 && ', ', h('code.name', name(url))]),
        '.',
      ]
    : 'No listener is open.'

/** What stands below the title of a fault. @param {Fault} it */
export const faultText = ({ causes = [], advice }) => [
  causes.slice(0, mostCauses).map((text) => h('p.cause.name', name(text, 400))),
  causes.length > mostCauses && h('p', `The log has ${causes.length - mostCauses} more.`),
  h('p', advice),
]
