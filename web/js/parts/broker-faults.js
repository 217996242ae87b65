// What is wrong with the broker itself. No probe is needed to know it.
import { get, later, maybe } from '../api.js'
import { h } from '../dom.js'
import { asSentence, count, name } from '../format.js'
import { withCode } from './code.js'
import { forwardTrouble } from './forward.js'
import { shape } from './state.js'
import { time } from './time.js'

/** @import { Answer } from '../api.js' */
/** @import { Content } from '../dom.js' */
/** @import { Answers } from '../view.js' */
/** @typedef {Answer<'/cluster'>['items'][number]} Member */

/**
 * @typedef {object} Fault
 * @property {string} title
 * @property {boolean} critical
 * @property {string[]} [causes]
 * @property {Content} advice
 * @property {string} [effect] how the fault affects what the device views show
 * @property {string} [probe] the probe that raises an alert for this fault
 */

const mostCauses = 5

/** The queries from which faults are computed. They are watched whichever view is open. */
export const faultQueries = {
  state: maybe(get('/store')),
  stats: maybe(get('/stats')),
  listeners: maybe(get('/listeners')),
  nodes: later(get('/cluster')), // a silent node delays the answer
}

const unrecorded = 'The history is not being recorded, so values and activity may be out of date.'

/** What an overloaded broker does. @type {Record<string, string>} */
const overloads = {
  busy: 'New clients are refused.',
  shedding: 'New clients are refused, and QoS 0 messages are dropped.',
}

/**
 * The faults of the broker, the worst first.
 *
 * @param {Partial<Answers<typeof faultQueries>>} answers
 * @param {Date} now
 */
export function brokerFaults({ state, stats, listeners, nodes }, now) {
  /** @type {Fault[]} */
  const all = []
  if (state?.store === 'failed')
    all.push({
      title: 'The store has failed',
      critical: true,
      advice: 'Check the log, fix the cause and restart the broker.',
      effect: unrecorded,
    })
  if (state?.store === 'full')
    all.push({
      title: 'The disk is full',
      critical: true,
      advice: 'Messages that must be stored are refused. Free up disk space.',
      effect: unrecorded,
    })
  const overload = overloads[stats?.load ?? '']
  if (overload)
    all.push({
      title: 'The broker is overloaded',
      critical: true,
      causes: stats?.load_reason ? [asSentence(stats.load_reason)] : [],
      advice: `${overload} Reduce the load or give the broker more resources.`,
      effect: overload,
    })
  all.push(...nodeFaults(nodes?.items ?? []))
  if (listeners?.items.length === 0)
    all.push({
      title: 'No listener is open',
      critical: true,
      advice: 'Clients cannot connect. Check the log for the cause.',
    })
  all.push(...sickNodeFaults(nodes?.items ?? []))
  if (listeners?.reach?.problem)
    all.push({
      title: 'Devices may not find the broker',
      critical: false,
      causes: [listeners.reach.problem],
      advice: withCode(listeners.reach.hint ?? ''),
      effect: listeners.reach.problem,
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
        ' is still in effect. Fix the error and reload again. ',
        listeners && openListeners(listeners),
      ],
    })
  return all
}

/** Whether a cluster node is down. A draining or drained node does not count. @param {Member} it */
export const isDown = (it) => it.state !== 'ready' && !it.state.startsWith('drain')

/** Whether a node that is not down has a problem, such as a wrong clock. @param {Member} it */
export const isSick = (it) => !isDown(it) && Boolean(it.problem)

/** @param {Member[]} all */
export const hasLeader = (all) => all.some((it) => it.role === 'leader' && it.state !== 'unreachable')

export const withoutLeader =
  'This node cannot reach a leader. It will not acknowledge messages until a majority of the nodes is back.'

/** @param {Member[]} all @returns {Fault[]} */
function nodeFaults(all) {
  const down = all.filter(isDown)
  if (!down.length) return []
  const critical = !hasLeader(all) || down.some((it) => it.here) || 2 * down.length >= all.length
  const effect = !hasLeader(all)
    ? withoutLeader
    : `Devices that use only ${down.length === 1 ? 'that node' : 'those nodes'} may be unable to connect or publish.`
  return [
    {
      title:
        down.length === 1
          ? `Node ${name(down[0].name, 60)} is ${down[0].state}`
          : `${count(down.length)} of ${count(all.length)} nodes are not ready`,
      critical,
      causes: down.flatMap((it) =>
        it.problem ? (down.length > 1 ? `${it.name}: ` : '') + asSentence(it.problem) : [],
      ),
      advice: [effect, ' ', h('a', { href: '#/cluster' }, 'Show cluster')],
      effect,
    },
  ]
}

/** @param {Member[]} all @returns {Fault[]} */
const sickNodeFaults = (all) =>
  all.filter(isSick).map((it) => ({
    title: `Node ${name(it.name, 60)} has a problem`,
    critical: false,
    causes: [asSentence(it.problem ?? '')],
    advice: h('a', { href: '#/cluster' }, 'Show cluster'),
  }))

/**
 * Shows a note for each broker fault that could be mistaken for a fault of a device.
 *
 * @param {Partial<Answers<typeof faultQueries>>} answers
 * @param {Date} now
 */
export const faultNotes = (answers, now) =>
  brokerFaults(answers, now)
    .filter((it) => it.effect)
    .map(({ title, effect }) =>
      h(
        'div.caution.fault',
        { key: title },
        h('p', shape('warning'), ' ', h('b.name', `${title}.`), ' ', effect),
      ),
    )

/**
 * The bridges and sinks whose destinations do not take their messages.
 *
 * @param {Answer<'/forwards'>['items']} all
 * @returns {Fault[]}
 */
export const forwardFaults = (all) =>
  all
    .filter((it) => it.health || it.problem)
    .map((it) => ({
      title: forwardTrouble(it),
      probe: `forward ${it.name}`,
      critical: Boolean(it.problem && it.drops?.queue_full),
      causes: [it.problem ?? it.last_error ?? ''].filter(Boolean),
      advice: [
        it.health !== 'dead_letters' && [
          it.backlog > 0 && `Messages waiting: ${count(it.backlog)}. `,
          it.rejected > 0 && `Rejected messages: ${count(it.rejected)}. `,
        ],
        h('a', { href: '#/forwards' }, 'Show forwards'),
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

/** Shows the causes of a fault and the advice for it. @param {Fault} it */
export const faultText = ({ causes = [], advice }) => [
  causes.slice(0, mostCauses).map((text) => h('p.cause.name', name(text, 400))),
  causes.length > mostCauses && h('p', `The log has ${causes.length - mostCauses} more.`),
  h('p', advice),
]
