import { get, maybe } from '../api.js'
import { h } from '../dom.js'
import { count, plural } from '../format.js'
import { brokerFault, brokerFaults, forwardFaults } from '../parts/broker-faults.js'
import { join, probeList, probeQueries } from '../parts/probe-list.js'
import { problem } from '../parts/problem.js'
import { attention, needAttention } from '../parts/trouble.js'
import { view } from '../view.js'

/** @import { Probe, ProbeState, Timeline } from '../parts/probe-list.js' */
/** @import { Problem } from '../parts/problem.js' */

const largest = 5 // problems that show their last hour

export default view({
  title: 'Now',
  style: ['now', 'probes'],
  needs: (_, memory) => ({
    forwards: maybe(get('/forwards')),
    problems: maybe(get('/monitor/problems')),
    ...probeQueries(),
    state: maybe(get('/store')),
    listeners: maybe(get('/listeners')),
    troubles: maybe(get('/trouble')),
    ...lastHours(memory.problems ?? []),
  }),
  draw(answers, page) {
    const { probes, day, figures } = answers
    const problems = answers.problems?.items ?? []
    const shown = problems.slice(0, largest).map((it) => it.probe)
    if (String(shown) !== String(page.memory.problems ?? [])) page.remember({ problems: shown })
    const hours = /** @type {Record<string, Timeline | undefined>} */ (answers)
    const all = join(probes?.items ?? [], day, figures)
    const faults = [
      ...brokerFaults(answers.state, answers.listeners, page.now),
      ...forwardFaults(answers.forwards?.items ?? [], page.link('forwards')),
    ]
    const troubles = answers.troubles?.items ?? []
    const other = faults.length
      ? 'The broker needs attention'
      : troubles.length
        ? needAttention(troubles)
        : ''
    return [
      h(
        'header.verdict',
        h('h1', verdict(all, problems, page.has('broker'), other)),
        h('p.lead', rest(all, problems)),
      ),
      problems.length + faults.length > 0 &&
        h(
          'section.problems',
          { ariaLabel: 'Problems' },
          faults.filter((it) => it.critical).map(brokerFault),
          problems.map((it) => problem(it, page, hours[hourOf(it.probe)])),
          faults.filter((it) => !it.critical).map(brokerFault),
        ),
      attention(troubles, page),
      !page.has('broker') && probeList(all, page),
    ]
  },
})

/** @param {string} probe */
const hourOf = (probe) => `hour ${probe}`

/** The last hour of some probes, by location. @param {string[]} names */
const lastHours = (names) =>
  Object.fromEntries(
    names.map((probe) => [
      hourOf(probe),
      maybe(get('/monitor/timeline', { probe, back: '1h', step: '1m', by: 'location' })),
    ]),
  )

/**
 * How things are, in one sentence.
 *
 * @param {Pick<Probe, 'state' | 'places'>[]} probes
 * @param {Pick<Problem, 'state' | 'quiet'>[]} problems
 * @param {unknown} broker
 * @param {string} [other] trouble that no probe shows
 */
export function verdict(probes, problems, broker, other) {
  const failing = probes.filter(({ state }) => state === 'failing').length
  const locations = silentLocations(probes.flatMap(({ places }) => places))
  const silent = probes.filter(
    ({ state, places }) =>
      state === 'stale' && places.some((it) => it.state === 'stale' && !locations.has(it.location)),
  ).length
  const warned = problems.filter(({ state }) => state === 'alert').length
  const parts = [
    failing > 0 && `${failing} of ${plural(probes.length, 'probe')} ${failing === 1 ? 'fails' : 'fail'}`,
    locations.size > 0 && `${plural(locations.size, 'location is', 'locations are')} silent`,
    silent > 0 && `${plural(silent, 'probe is', 'probes are')} not measured`,
    warned > 0 && `${plural(warned, 'probe has', 'probes have')} an alert`,
  ].filter(Boolean)
  if (parts.length) return `${parts.join(', ')}.`
  if (other) return `${other}.`
  if (!probes.length) return broker ? 'The broker works.' : 'Nothing is measured yet.'
  return probes.every(({ state }) => state === 'ok') ? 'Everything works.' : 'No probe fails.'
}

/** Locations where no probe is measured any more. @param {ProbeState[]} places */
function silentLocations(places) {
  const silent = new Set(places.filter((it) => it.state === 'stale').map((it) => it.location))
  for (const it of places) if (it.state === 'ok' || it.state === 'failing') silent.delete(it.location)
  return silent
}

/** @param {Probe[]} probes @param {Problem[]} problems */
function rest(probes, problems) {
  const ok = probes.filter(({ state }) => state === 'ok').length
  if (!probes.length) return 'No probe checks the service.'
  if (problems.length && ok < probes.length)
    return ok > 0 && `The other ${ok === 1 ? 'probe works' : `${count(ok)} probes work`}.`
  const shaky = probes.filter(({ slots }) => slots.some((share) => share > 0)).length
  const past = shaky ? `${plural(shaky, 'probe')} had failed runs` : 'No run failed'
  return `${plural(ok, 'probe')} ${ok === 1 ? 'works' : 'work'}. ${past} in the last 24 hours.`
}
