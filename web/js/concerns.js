// Collects what needs attention, as one concern for each cause. The Now view lists the concerns, and the navigation
// rail shows their number.
import { get, maybe } from './api.js'
import { parseJSON, secondsSince } from './format.js'
import { brokerFaults, faultQueries, forwardFaults } from './parts/broker-faults.js'

/** @import { Answer } from './api.js' */
/** @import { Fault } from './parts/broker-faults.js' */
/** @import { Answers } from './view.js' */
/** @typedef {Answer<'/monitor/problems'>['items'][number]} Problem */
/** @typedef {Answer<'/devices'>} Devices */
/** @typedef {NonNullable<Answer<'/devices'>['strangers']>[number]} Stranger */
/** @typedef {NonNullable<Answer<'/devices'>['causes']>[number]} Cause */
/** @typedef {NonNullable<Answer<'/devices'>['outage']>} Outage */
/** @typedef {'critical' | 'warning' | 'unknown' | 'quiet'} Urgency */

/**
 * One thing that needs attention. If `fault`, `cause`, `strangers` and `outage` are all absent, the concern is the
 * problem of a single probe.
 *
 * @typedef {object} Concern
 * @property {string} key
 * @property {Urgency} urgency
 * @property {Problem[]} problems of the probes that have noticed it
 * @property {Fault} [fault] of the broker, or of a forward
 * @property {Cause} [cause] of some devices
 * @property {string} [hazard] what those devices report, such as "smoke"
 * @property {Stranger[]} [strangers] clients that cannot connect and are not known devices
 * @property {Outage} [outage] devices went offline together
 * @property {string} [dismissal] the key under which the browser stores a dismissal; absent if not dismissible
 */

const urgencies = ['critical', 'warning', 'unknown', 'quiet']

/** The most devices that Now shows one by one. More are a fleet. */
export const homeSize = 60

/** The queries from which concerns are computed. They are watched whichever view is open. */
export const concernQueries = {
  problems: maybe(get('/monitor/problems')),
  devices: maybe(get('/devices', { show: 'attention', flat: true, limit: 1 })),
  forwards: maybe(get('/forwards')),
  ...faultQueries,
}

/**
 * Returns the concerns to show, most urgent first, and the number of concerns dismissed in this browser. The headline
 * and the navigation count only those in `pressing`: a fleet always has some devices with a warning.
 *
 * @param {Partial<Answers<typeof concernQueries>>} answers
 * @param {Date} now
 */
export function concerns(answers, now) {
  const { problems, devices, forwards } = answers
  const unexplained = new Set(problems?.items)
  /** @param {(it: Problem) => unknown} which */
  function explain(which) {
    const found = problems?.items.filter(which) ?? []
    for (const it of found) unexplained.delete(it)
    return found
  }
  const causes = devices?.causes ?? []
  const rules = new Set(causes.map(ruleOf))
  const refusals = ofRefusals(causes, devices?.strangers ?? [])
  /** @param {Cause} cause */
  function ofCause(cause) {
    if (cause.hazard)
      return ofHazard(
        cause,
        explain((it) => it.probe === cause.first.problem?.probe && missesDevices(it)),
      )
    if (!hasAlert(cause)) return refusals.find((it) => it.cause === cause) ?? ofTrouble(cause)
    const rule = ruleOf(cause)
    if (!rule)
      return ofAlert(
        cause,
        explain((it) => cause.probes?.includes(it.probe) && missesDevices(it)),
      )
    // The devices may match further rules. Each of those is listed only once.
    /** @param {Problem} it */
    const isFurther = (it) => cause.probes?.includes(it.probe) && unexplained.has(it) && !rules.has(it.probe)
    return ofAlert(cause, [
      ...explain((it) => it.probe === rule && missesDevices(it)),
      ...explain((it) => isFurther(it) && missesDevices(it)),
    ])
  }
  const faults = [...brokerFaults(answers, now), ...forwardFaults(forwards?.items ?? [])]
  /** @type {Concern[]} */
  const all = [
    ...faults.map((fault) =>
      ofFault(
        fault,
        explain((it) => it.probe === fault.probe),
      ),
    ),
    ...new Set([...causes.map(ofCause), ...refusals]), // in the order of the server
    ...[...unexplained].map((it) => ({ key: `probe ${it.probe}`, urgency: urgencyOf(it), problems: [it] })),
  ]
  const outage = devices?.outage
  const alerted = outage && all.find((it) => covers(it.cause?.common, outage))
  if (alerted) alerted.outage = outage
  else if (outage && outage.cause !== 'disconnected') all.push(ofOutage(outage)) // cleanly disconnected devices may be asleep
  all.sort((a, b) => urgencies.indexOf(a.urgency) - urgencies.indexOf(b.urgency))
  const hidden = [...dismissals(now)]
  const shown = all.filter((it) => !hidden.some(([dismissal, at]) => hides(dismissal, at, it)))
  const pressing = shown.filter((it) => it.urgency === 'critical' || !devicesIn(it) || !isFleet(devices))
  return { shown, pressing, dismissed: all.length - shown.length }
}

/** Counts the devices that are not dormant. `online` includes `heard`. @param {Devices} list */
export const counted = ({ counts, dormant }) => ({
  ...counts,
  all: counts.all - (dormant?.all ?? 0),
  online: counts.online - (dormant?.online ?? 0),
  heard: (counts.heard ?? 0) - (dormant?.heard ?? 0),
  offline: counts.offline - (dormant?.offline ?? 0),
})

/** @param {Devices | undefined} list */
export const isFleet = (list) => list?.counts !== undefined && counted(list).all > homeSize

/** The number of devices and refused clients that a concern is about. @param {Concern} it */
export const devicesIn = (it) =>
  (it.cause?.count ?? it.problems[0]?.matching ?? 0) + (it.strangers?.length ?? 0)

/**
 * Counts what needs attention as the headline of Now does: each device or client, and each other concern.
 *
 * @param {Concern[]} all
 */
export const countOf = (all) => all.reduce((sum, it) => sum + (devicesIn(it) || 1), 0)

/** @param {Problem} it @returns {Urgency} */
export function urgencyOf(it) {
  if (it.quiet) return 'quiet'
  if (it.state === 'stale') return 'unknown'
  return it.severity === 'critical' || !it.severity ? 'critical' : 'warning'
}

/**
 * Whether a probe fails because devices are silent, rather than because it cannot connect or subscribe.
 *
 * @param {Problem} it
 */
const missesDevices = (it) => it.state !== 'stale' && (!it.phase || it.phase === 'response')

/**
 * Whether `some` overlaps the outage in time and has at least half as many devices.
 *
 * @param {Outage | undefined} some
 * @param {Outage} outage
 */
const covers = (some, outage) =>
  some &&
  2 * some.count >= outage.count &&
  Date.parse(some.from ?? '') <= Date.parse(outage.to ?? '') &&
  Date.parse(some.to ?? '') >= Date.parse(outage.from ?? '')

/** @param {Fault} fault @param {Problem[]} problems @returns {Concern} */
const ofFault = (fault, problems) => ({
  key: `fault ${fault.title}`,
  urgency:
    fault.critical || problems.some((it) => it.severity === 'critical' && !it.quiet) ? 'critical' : 'warning',
  problems,
  fault,
})

/** The rule for which the devices of a cause are grouped, if any. @param {Cause} cause */
const ruleOf = ({ attention, probes = [], first }) =>
  attention === 'value' ? (probes.find((it) => it === first.problem?.probe) ?? probes[0]) : undefined

/**
 * A hazard stays red while its alert is silenced. Without a rule, it can be dismissed until the next alarm.
 *
 * @param {Cause} cause
 * @param {Problem[]} problems
 * @returns {Concern}
 */
const ofHazard = (cause, problems) => ({
  key: `hazard ${cause.first.id}`,
  urgency: 'critical',
  problems,
  cause,
  hazard: cause.detected ?? cause.hazard,
  dismissal: problems.length ? undefined : dismissalOf(`${cause.hazard} ${cause.newest}`, cause),
})

/** Whether a probe misses the devices, or a rule matches them. @param {Cause} it */
const hasAlert = (it) => it.attention === 'alert' || it.attention === 'value'

/** @param {Cause} cause @param {Problem[]} problems @returns {Concern} */
function ofAlert(cause, problems) {
  const rule = ruleOf(cause)
  const urgency = !rule || cause.first.problem?.critical ? 'critical' : 'warning'
  return {
    key: rule ? `probe ${rule}` : `alert ${cause.first.id}`,
    urgency: problems.length && problems.every((it) => it.quiet) ? 'quiet' : urgency,
    problems,
    cause,
  }
}

/** @param {Cause} cause @returns {Concern} */
function ofTrouble(cause) {
  const key = `${cause.attention} ${cause.first.problem?.reason}`
  return {
    key,
    urgency: cause.first.problem?.critical ? 'critical' : 'warning',
    problems: [],
    cause,
    dismissal: dismissalOf(key, cause),
  }
}

/**
 * The concern for an outage. Its devices have no alert, so its row is grey.
 *
 * @param {Outage} outage
 * @returns {Concern}
 */
const ofOutage = (outage) => ({
  key: 'outage',
  urgency: 'unknown',
  problems: [],
  outage,
  dismissal: `outage ${outage.from}`,
})

/**
 * The text of a refusal without digits, so that refusals that differ only in a port are grouped.
 *
 * @param {{ text: string } | undefined} problem
 */
const reasonOf = (problem) => problem?.text.replace(/\d+/g, '') ?? ''

/** One concern for each reason to refuse clients. @param {Cause[]} causes @param {Stranger[]} all @returns {Concern[]} */
function ofRefusals(causes, all) {
  const refused = causes.filter((it) => it.attention === 'refused')
  const ofDevices = new Map(refused.map((it) => [reasonOf(it.first.problem), it]))
  const persistent = all.filter((it) => it.attention)
  const ofStrangers = Map.groupBy(persistent, (it) => reasonOf(it.problem))
  return [...new Set([...ofDevices.keys(), ...ofStrangers.keys()])].map((reason) => {
    const [key, cause, strangers] = [`refused ${reason}`, ofDevices.get(reason), ofStrangers.get(reason)]
    const names = (strangers ?? []).map((it) => `${it.user ?? ''} at ${it.host}`)
    const dismissal = dismissalOf(key, cause, names)
    return { key, urgency: 'warning', problems: [], cause, strangers, dismissal }
  })
}

/**
 * The key under which a dismissal is stored. It says who is affected, so that the row reappears with another client.
 *
 * @param {string} key
 * @param {Cause | undefined} cause
 * @param {string[]} strangers
 */
function dismissalOf(key, cause, strangers = []) {
  const names = [...(cause ? membersOf(cause) : []), ...strangers]
  return JSON.stringify([key, ...names.map((it) => it.slice(0, 200)).sort()])
}

/**
 * Identifies the devices of a cause. A large group lacks some names, so its size and its newest member stand for them.
 *
 * @param {Cause} cause
 */
function membersOf({ attention, names, count, newest }) {
  if (count <= names.length) return names
  const drifts = attention === 'refused' || attention === 'unstable' // they begin with the oldest remembered failure
  return [drifts ? `#${count}` : `#${count} ${newest}`]
}

/**
 * Whether a dismissal hides a row. It still does when some clients have recovered, and none has joined.
 *
 * @param {string} dismissal
 * @param {number} at when it was made
 * @param {Concern} it
 */
function hides(dismissal, at, { dismissal: own, cause }) {
  if (dismissal === own) return true
  /** @type {string[][]} */
  const [[key, ...known], [ownKey, ...members]] = [dismissal, own ?? ''].map((it) => parseJSON(it) ?? [])
  if (!key || key !== ownKey) return false
  const size = Number(known.find((it) => it.startsWith('#'))?.match(/\d+/))
  if (cause && cause.count < size && Date.parse(cause.newest ?? '') <= at) known.push(...membersOf(cause))
  return new Set(members).isSubsetOf(new Set(known))
}

const storageKey = 'myelin-dismissed'
const dismissalLasts = 7 * 86_400 // seconds

/** When each row was dismissed. @param {Date} now @returns {Map<string, number>} */
function dismissals(now) {
  const all = Object.entries(parseJSON(localStorage.getItem(storageKey)) ?? {})
  return new Map(all.filter(([, at]) => secondsSince(at, now) < dismissalLasts))
}

/** @param {string} dismissal @param {Date} now */
export const isDismissed = (dismissal, now) => dismissals(now).has(dismissal)

/** Hides a row in this browser. @param {{ dismissal?: string }} it @param {Date} now */
export function dismiss(it, now) {
  const all = dismissals(now).set(it.dismissal ?? '', now.getTime())
  localStorage.setItem(storageKey, JSON.stringify(Object.fromEntries(all)))
}

export const showDismissed = () => localStorage.removeItem(storageKey)
