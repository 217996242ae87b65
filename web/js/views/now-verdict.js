// The headline of the Now view, and the line below it.
import { counted, countOf, devicesIn } from '../concerns.js'
import { asSentence, count, name, plural } from '../format.js'
import { isBuiltIn, probeTitle, watchedBy } from '../parts/probe-name.js'

/** @import { Concern, Devices, Problem } from '../concerns.js' */
/** @import { Probe, ProbeState } from '../parts/probe-list.js' */

/**
 * Returns the headline and its second line for a broker. Broker problems take priority, then device problems, then
 * problems of user-defined probes. Without these, the headline counts the devices.
 *
 * @param {{ shown: Concern[], pressing: Concern[] }} concerns
 * @param {Set<string>} bells the names of the watches and rules
 * @param {Devices | undefined} devices
 * @returns {[string, string]}
 */
export function brokerVerdict({ shown, pressing }, bells, devices) {
  const troubled = shown.flatMap((it) => probeOf(it) ?? []).filter((probe) => !bells.has(probe))
  const custom = troubled.filter((probe) => !isBuiltIn(probe))
  const faulty = shown.some((it) => it.fault) || custom.length < troubled.length
  const outage = shown.find((it) => it.outage && !it.cause)?.outage
  const problems = [
    faulty ? 'The broker needs attention.' : '',
    ofDevices(pressing, bells),
    outage ? `${count(outage.count)} devices went offline together.` : '',
    custom.length ? `The probe ${needAttention(custom[0], custom.length)}` : '',
  ].filter(Boolean)
  const doubt = devices ? devices.incomplete : 'the device list is unavailable'
  const warned = problems.length ? 0 : countOf(shown)
  const minor = shown.length ? 0 : devices?.findings
  const [title, ...others] = [
    ...problems,
    doubt && !problems.length ? 'The state of some devices is unknown.' : '',
    ...(devices?.counts.all ? census(counted(devices)) : []),
    warned ? `${plural(warned, 'needs', 'need')} attention.` : '',
    doubt ? asSentence(name(doubt, 300)) : '',
    doubt || faulty || custom.length ? '' : 'The broker is healthy.',
    minor && !doubt ? `Devices or other clients have ${plural(minor, 'minor or dismissed problem')}.` : '',
  ].filter(Boolean)
  return [title, others.join(' ')]
}

/** Counts the devices. One that is only heard may be long dead, so it is counted apart. @param {ReturnType<typeof counted>} counts */
function census({ all, online: present, heard }) {
  const online = present - heard
  if (all === 0) return ['No devices were seen recently.']
  if (all === 1 && heard) return ['The device was heard, but its connection state is unknown.']
  if (all === 1) return [`The device is ${online ? 'online' : 'not online'}.`]
  if (online === all) return [`All ${count(all)} devices are online.`]
  return [
    `${count(online)} of ${count(all)} devices ${online === 1 ? 'is' : 'are'} online.`,
    heard
      ? `${count(heard)} ${online ? 'more ' : ''}${heard === 1 ? 'was' : 'were'} heard (connection state unknown).`
      : '',
  ]
}

/** The probe that a concern is about, unless a broker fault or a device explains the concern. @param {Concern} it */
const probeOf = (it) => (it.fault || devicesIn(it) ? undefined : it.problems.at(0)?.probe)

/** "freezer and 3 more need attention." @param {string} first @param {number} all */
const needAttention = (first, all) =>
  `${name(first, 60)} ${all > 1 ? `and ${count(all - 1)} more need` : 'needs'} attention.`

/** @param {Concern[]} shown @param {Set<string>} bells */
function ofDevices(shown, bells) {
  const causes = shown.flatMap((it) => it.cause ?? [])
  const strangers = shown.flatMap((it) => it.strangers ?? [])
  const alerted = shown
    .flatMap((it) => probeOf(it) ?? [])
    .filter((probe) => bells.has(probe))
    .map((probe) => watchedBy(probe) ?? `The rule “${probeTitle(probe, 48)}”`)
  const matched = shown.flatMap((it) => (it.cause ? [] : (it.problems[0]?.matches?.[0]?.device ?? [])))
  const [first] = [
    ...causes.map((it) => (it.first.attention ? it.first.name : it.names[0])),
    ...matched,
    ...alerted,
    ...strangers.map((it) => it.client_id ?? `A client at ${it.host}`),
  ]
  const all = shown.reduce((sum, it) => sum + devicesIn(it), alerted.length)
  return all ? needAttention(first, all) : ''
}

/**
 * Summarizes the probes of a monitor without a broker in one sentence.
 *
 * @param {Pick<Probe, 'state' | 'places'>[]} probes
 * @param {Pick<Problem, 'state' | 'quiet'>[]} problems
 */
export function verdict(probes, problems) {
  const failing = probes.filter(({ state }) => state === 'failing').length
  const locations = silentLocations(probes.flatMap(({ places }) => places))
  const silent = probes.filter(
    ({ state, places }) =>
      state === 'stale' && places.some((it) => it.state === 'stale' && !locations.has(it.location)),
  ).length
  const warned = problems.filter(({ state }) => state === 'alert').length
  const parts = [
    failing > 0 && `${failing} of ${plural(probes.length, 'probe')} ${failing === 1 ? 'is' : 'are'} failing`,
    locations.size > 0 && `${plural(locations.size, 'location is', 'locations are')} silent`,
    silent > 0 && `${plural(silent, 'probe is', 'probes are')} not reporting`,
    warned > 0 && `${plural(warned, 'probe has', 'probes have')} an alert`,
  ].filter(Boolean)
  if (parts.length) return `${parts.join(', ')}.`
  if (!probes.length) return 'No results yet.'
  return 'No probes are failing.'
}

/** Locations where no probe is measured any more. @param {ProbeState[]} places */
function silentLocations(places) {
  const silent = new Set(places.filter((it) => it.state === 'stale').map((it) => it.location))
  for (const it of places) if (it.state === 'ok' || it.state === 'failing') silent.delete(it.location)
  return silent
}

/** @param {Probe[]} probes @param {Problem[]} problems */
export function otherProbes(probes, problems) {
  const ok = probes.filter(({ state }) => state === 'ok').length
  if (!probes.length) return 'No probes are checking the service.'
  if (problems.length && ok < probes.length)
    return ok > 0 && `The other ${ok === 1 ? 'probe is passing' : `${count(ok)} probes are passing`}.`
  const shaky = probes.filter(({ slots }) => slots.some((share) => share > 0)).length
  const past = shaky ? `${plural(shaky, 'probe')} had failed runs` : 'No runs failed'
  return `${plural(ok, 'probe')} ${ok === 1 ? 'is' : 'are'} passing. ${past} in the last 24 hours.`
}
