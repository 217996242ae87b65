import { get, later, maybe } from '../api.js'
import { concernQueries, concerns, showDismissed } from '../concerns.js'
import { h } from '../dom.js'
import { count, plural } from '../format.js'
import { button, linkButton } from '../parts/controls.js'
import { join, listed, probeList, probeQueries } from '../parts/probe-list.js'
import { view } from '../view.js'
import { brokerColumn, connectTo, lastAttempt, mostNames, whoIsOnline } from './now-broker.js'
import { card } from './now-cards.js'

/** @import { Concern, Problem } from '../concerns.js' */
/** @import { Content } from '../dom.js' */
/** @import { Probe, ProbeState } from '../parts/probe-list.js' */
/** @import { Page } from '../view.js' */

const largest = 5 // problems that show their last hour

export default view({
  title: 'Now',
  style: ['now', 'probes'],
  needs: (_, memory) => ({
    ...concernQueries,
    probes: probeQueries().probes,
    history: later(get('/history', { back: '24h' })),
    ...(memory.alone === true && probeQueries()),
    ...(memory.many !== true && { named: maybe(get('/devices', { flat: true, limit: mostNames })) }),
    ...lastHours(memory.charted ?? []),
  }),
  draw(answers, page) {
    const { devices, named, listeners } = answers
    const { shown, dismissed } = concerns(answers, page.now)
    const ofProbes = shown.filter(isOfProbe).map((it) => it.problems[0])
    const charted = ofProbes.slice(0, largest).map((it) => it.probe)
    const wanted = { charted, alone: !page.has('broker'), many: (devices?.counts.all ?? 0) > mostNames }
    if (Object.entries(wanted).some(([key, value]) => String(value) !== String(page.memory[key])))
      page.remember(wanted)

    const hours = /** @type {Record<string, any>} */ (answers)
    const cards = [
      shown.length > 0 &&
        h(
          'section.problems',
          { key: 'problems', ariaLabel: 'Problems' },
          shown.map((it) => card(it, page, hours[hourOf(it.problems[0]?.probe)])),
        ),
      dismissed > 0 && aboutDismissed(dismissed, page),
    ]
    const all = join(answers.probes?.items ?? [], answers.day, answers.figures)
    if (!page.has('broker')) {
      const problems = answers.problems?.items ?? []
      return [heading(verdict(all, problems, false), rest(all, problems)), cards, probeList(all, page)]
    }
    const [title, lead] = ofBroker(shown, listed(all, page), all)
    const add = page.may('admin') && page.has('stored_users')
    if (devices?.counts.all === 0)
      return h(
        'div.first',
        shown.length ? heading(title, lead) : heading('Your broker is ready.', firstStep(add, page)),
        cards,
        add &&
          h(
            'div.go',
            addDevice(page, 'main'),
            h('a', { href: page.link('add', { import: 1 }) }, 'Import a list'),
          ),
        connectTo(listeners, page),
        !shown.some((it) => it.strangers) && lastAttempt(devices.strangers?.[0], page),
      )
    return [
      heading(title, lead, add && addDevice(page)),
      cards,
      h(
        'div.columns',
        { key: 'columns' },
        devices
          ? whoIsOnline(devices, named?.items, page)
          : h('p.soft', 'The list of devices is not available.'),
        brokerColumn(answers, listed(all, page), page),
      ),
    ]
  },
})

/** @param {Concern} it */
const isOfProbe = (it) => !(it.fault ?? it.cause ?? it.strangers ?? it.outage)

/** @param {string} title @param {Content} lead @param {Content} [action] */
const heading = (title, lead, action) =>
  h('header.verdict', { key: 'verdict' }, h('h1', title), action, h('p.lead', lead))

/** @param {Page} page @param {string} [kind] its class */
const addDevice = (page, kind) =>
  button('Add a device', () => (location.hash = page.link('add')), { class: kind })

/** @param {boolean} add whether the visitor can add a device @param {Page} page */
function firstStep(add, page) {
  if (add) return 'Add your first device. It gets its own password, and settings to paste.'
  return page.has('stored_users')
    ? 'An administrator can add the first device.'
    : 'A device appears here when it connects.'
}

/** @param {number} n @param {Page} page */
const aboutDismissed = (n, page) =>
  h(
    'p.dismissed.soft',
    { key: 'dismissed' },
    `${plural(n, 'problem is', 'problems are')} dismissed in this browser. `,
    linkButton('Show again', () => {
      showDismissed()
      page.draw()
    }),
  )

/**
 * The verdict of a broker, and the line below it.
 *
 * @param {Concern[]} shown
 * @param {Probe[]} probes those of the list
 * @param {Probe[]} all with the bells of devices
 * @returns {[string, Content]}
 */
function ofBroker(shown, probes, all) {
  const problems = shown.filter(isOfProbe).map((it) => it.problems[0])
  const explained = new Set(
    shown.flatMap((it) => (isOfProbe(it) ? [] : it.problems.map(({ probe }) => probe))),
  )
  const noted = new Set(problems.map(({ probe }) => probe))
  const counted = all.filter((it) => noted.has(it.name) || (probes.includes(it) && !explained.has(it.name)))
  const fault = shown.some((it) => it.fault) ? 'The broker needs attention' : ''
  const clients = ofClients(shown)
  if (fault)
    return [`${fault}.`, problems.length ? verdict(counted, problems, true) : clients && `${clients}.`]
  if (problems.length)
    return [verdict(counted, problems, true), clients ? `${clients}.` : rest(counted, problems)]
  if (clients) return [`${clients}.`, 'The broker itself is working.']
  const ran = probes.filter((it) => it.state !== 'new') // a new sink brings a probe, which runs within a minute
  return [
    verdict(ran.length ? ran : probes, [], true),
    probes.length ? 'No device needs attention.' : 'No probe checks the service.',
  ]
}

/** "2 devices need attention". @param {Concern[]} shown */
function ofClients(shown) {
  /** @param {(it: Concern) => number | undefined} part */
  const sum = (part) => shown.reduce((all, it) => all + (part(it) ?? 0), 0)
  const devices = sum((it) => it.cause?.count)
  const strangers = sum((it) => it.strangers?.length)
  const outage = sum((it) => it.outage?.count)
  if (strangers) return `${plural(devices + strangers, 'client needs', 'clients need')} attention`
  if (devices) return `${plural(devices, 'device needs', 'devices need')} attention`
  return outage ? `${count(outage)} devices went offline together` : ''
}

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
 */
export function verdict(probes, problems, broker) {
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
