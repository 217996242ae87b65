import '../charts/marks.js'
import '../charts/spark.js'
import { get, maybe } from '../api.js'
import { slotsOf, worst } from '../charts/timeline.js'
import { h } from '../dom.js'
import { brief, clock, count, ms, name, percent, plural, rate } from '../format.js'
import { brokerFault, brokerFaults, forwardFaults } from '../parts/broker-faults.js'
import { button } from '../parts/controls.js'
import { options } from '../parts/head.js'
import { probeLink } from '../parts/links.js'
import { problem } from '../parts/problem.js'
import { mark, stateOf } from '../parts/state.js'
import { column, tableHead, tableRow } from '../parts/table.js'
import { attention, needAttention } from '../parts/trouble.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @import { Problem } from '../parts/problem.js' */
/** @typedef {Answer<'/monitor/probes'>['items'][number]} ProbeState */
/** @typedef {Answer<'/monitor/timeline'>} Timeline */
/** @typedef {{ name: string, places: ProbeState[], state: string, slots: number[], p95: number }} Probe */

const largest = 5 // problems that show their last hour
const foldFrom = 20 // probes

export default view({
  title: 'Now',
  style: true,
  needs: (at, memory) => ({
    forwards: maybe(get('/forwards')),
    problems: maybe(get('/monitor/problems')),
    probes: maybe(get('/monitor/probes')),
    day: maybe(get('/monitor/timeline', { back: '24h', step: '15m', by: 'probe' })),
    figures: maybe(get('/monitor/figures', { back: '24h', by: 'probe' })),
    history: maybe(get('/history', { back: periods[periodOf(at)] })),
    state: maybe(get('/store')),
    listeners: maybe(get('/listeners')),
    troubles: maybe(get('/trouble')),
    ...lastHours(memory.problems ?? []),
  }),
  draw(answers, page) {
    const { probes, day, figures, history } = answers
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
      h('header.verdict', h('h1', verdict(all, problems, history, other)), h('p.lead', rest(all, problems))),
      problems.length + faults.length > 0 &&
        h(
          'section.problems',
          { ariaLabel: 'Problems' },
          faults.filter((it) => it.critical).map(brokerFault),
          problems.map((it) => problem(it, page, hours[hourOf(it.probe)])),
          faults.filter((it) => !it.critical).map(brokerFault),
        ),
      attention(troubles, page),
      h(
        'div.columns',
        history && broker(history, page),
        all.length > 0 ? probeTable(all, page) : empty(page),
      ),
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

const order = ['failing', 'stale', 'new', 'paused', 'ok']

/**
 * Joins what is known about each probe at all its locations.
 *
 * @param {ProbeState[]} items
 * @param {Timeline} [day]
 * @param {Answer<'/monitor/figures'>} [figures]
 * @returns {Probe[]}
 */
export function join(items, day, figures) {
  const days = new Map(day?.groups.map((group) => [group.of, group]))
  const times = new Map(figures?.items.map((it) => [it.of ?? '', it.p95]))
  return [...Map.groupBy(items, (it) => it.probe)].map(([probe, places]) => ({
    name: probe,
    places,
    state: order.find((state) => places.some((place) => place.state === state)) ?? 'ok',
    slots: slotsOf(days.get(probe), day?.steps ?? 0),
    p95: times.get(probe) ?? 0,
  }))
}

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

/** Periods of the broker's figures, as the API writes them. @type {Record<string, string>} */
const periods = { 'last hour': '1h', '24 hours': '24h', '30 days': '30d' }

/** @param {URLSearchParams} at */
const periodOf = (at) =>
  Object.hasOwn(periods, at.get('period') ?? '') ? String(at.get('period')) : 'last hour'

/** @param {Answer<'/history'>} history @param {Page} page */
function broker(history, page) {
  const period = periodOf(page.at)
  const reasons = Object.entries(history.dropped_by ?? {}).sort((a, b) => b[1] - a[1])
  const lost = history.dropped.past.reduce((sum, n) => sum + Math.max(0, n), 0)
  return h(
    'section.broker',
    h(
      'div.bar',
      h('h2', 'Broker'),
      options('Period', period, Object.keys(periods), (value) =>
        page.choose({ period: value === 'last hour' ? undefined : value }),
      ),
    ),
    h(
      'dl',
      figure('Clients', history.clients, count),
      figure('Messages received', history.received, rate),
      figure('Messages sent', history.sent, rate),
      figure('Waiting messages', history.waiting, brief),
      figure('Dropped messages', { ...history.dropped, now: lost }, brief, lost > 0),
      figure('Disk, 95th percentile', history.storage_ms, ms),
    ),
    reasons.length > 0 &&
      h(
        'p.soft',
        'Dropped since the start: ',
        reasons.map(([reason, n]) => `${brief(n)} ${reason.replaceAll('_', ' ')}`).join(', '),
        '.',
      ),
  )
}

/**
 * @param {string} label
 * @param {{ now: number, past: number[] }} line -1: not measured
 * @param {(n: number) => string} format
 */
const figure = (label, { now, past }, format, bad = false) =>
  h(
    'div',
    { key: label, class: bad ? 'bad' : '' },
    h('dt', label),
    h('dd', h('b', now < 0 ? '–' : format(now))),
    h(
      'dd',
      h('m-spark', {
        data: { values: past.map((n) => (n < 0 ? NaN : n)), bad },
        ariaLabel: `${label} over time`,
      }),
    ),
  )

/** @param {Probe} probe */
const fails = ({ state }) => state === 'failing' || state === 'stale'

/** @param {Probe[]} all @param {Page} page */
function probeTable(all, page) {
  const groups = [...Map.groupBy(all, (probe) => probe.places[0].labels?.group ?? '')]
  const folds = all.length >= foldFrom && groups.length > 1
  const bad = all.filter(fails)
  groups.sort((a, b) => b[1].filter(fails).length - a[1].filter(fails).length || a[0].localeCompare(b[0]))
  return h(
    'section.probes',
    h(
      'h2',
      'Probes',
      page.may('operate') &&
        h(
          'small',
          page.may('admin') && [h('a', { href: page.link('add-probe') }, 'Add a probe'), ' · '],
          h('a', { href: page.link('test') }, 'Test an address'),
        ),
    ),
    h(
      'table.rows',
      tableHead([
        'Probe',
        column([h('span.unseen', 'Last 24 hours'), times(page.now)], 'day'),
        column('24 h', 'number'),
        h('th.number', { scope: 'col', title: '95 of 100 runs took no longer' }, 'p95'),
        column('Certificate', 'number days'),
      ]),
      folds &&
        h(
          'tbody',
          { key: 'bad' },
          bad.map((probe) => row(probe, page)),
        ),
      groups.map(([label, members]) => probeGroup(label, members, groups.length > 1, folds, page)),
    ),
  )
}

/** @param {Date} now */
const times = (now) =>
  h(
    'div.times',
    { ariaHidden: 'true' },
    [24, 18, 12, 6, 0].map((hours) =>
      h('span', hours ? clock(new Date(now.getTime() - hours * 3600e3)) : 'now'),
    ),
  )

/**
 * A group of probes. Where there are many, a group is one row until it is opened, and the failing ones stand above.
 *
 * @param {string} label
 * @param {Probe[]} members
 * @param {boolean} titled
 * @param {boolean} folds
 * @param {Page} page
 */
function probeGroup(label, members, titled, folds, page) {
  const open = !folds || page.memory.open?.has(label)
  const shown = folds
    ? members.filter((probe) => !fails(probe))
    : [...members].sort((a, b) => +fails(b) - +fails(a))
  const bad = members.length - shown.length || members.filter(fails).length
  const toggle = () => {
    const all = (page.memory.open ??= new Set())
    if (!all.delete(label)) all.add(label)
    page.draw()
  }
  const text = label || 'Others'
  const note = !bad
    ? plural(members.length, 'probe')
    : folds
      ? plural(shown.length, 'other')
      : `${bad} of ${members.length} ${bad === 1 ? 'has' : 'have'} a problem`
  return h(
    'tbody',
    { key: `group ${label}` },
    titled &&
      h(
        'tr.group',
        h(
          'th',
          { scope: 'rowgroup', colSpan: open ? 5 : 1 },
          folds ? button(name(text), toggle, { class: 'fold', 'aria-expanded': String(open) }) : name(text),
          h('small', note),
        ),
        !open && shown.length > 0 && cells(shown, text),
      ),
    open && shown.map((probe) => row(probe, page)),
  )
}

/** @param {Probe} probe @param {Page} page */
const row = (probe, page) =>
  tableRow(
    { key: probe.name, class: probe.state },
    [
      mark(probe.places.every((place) => place.maintained) ? 'maintenance' : stateOf(probe.state)),
      probeLink(page, probe.name),
      h('small', probe.places[0].kind),
    ],
    cells([probe], probe.name),
  )

/** The worst values of some probes. @param {Probe[]} probes @param {string} label */
function cells(probes, label) {
  const places = probes.flatMap((probe) => probe.places)
  const ran = probes.some((probe) => probe.slots.some((share) => share >= 0))
  const availability = Math.min(...places.map((place) => place.availability))
  const slow = Math.max(...probes.map((probe) => probe.p95))
  const days = Math.min(...places.map((place) => place.certificate_days ?? Infinity))
  return [
    h(
      'td.day',
      h('m-marks', {
        data: { slots: worst(probes.map((probe) => probe.slots)), every: 4 },
        ariaLabel: `${label} in the last 24 hours: ${ran ? percent(availability) : 'not measured'}`,
      }),
    ),
    h('td.number', { class: ran && availability < 99.5 ? 'fail' : '' }, ran && percent(availability)),
    h('td.number', slow > 0 && ms(slow)),
    h(
      'td.number.days',
      Number.isFinite(days) &&
        h('span', { class: days < 14 ? 'warn' : 'soft' }, days < 14 && mark('warning'), plural(days, 'day')),
    ),
  ]
}

/** @param {Page} page */
const empty = (page) =>
  h(
    'section.empty',
    h('h2', 'Nothing checks this service yet'),
    h('p', 'A probe connects like your clients do, sends a message, and tells you when it does not arrive.'),
    page.may('operate') &&
      h(
        'p',
        h('a', { href: page.link('test') }, 'Test an address now'),
        page.may('admin') && [', ', h('a', { href: page.link('add-probe') }, 'add a probe')],
        ', or write it into a file:',
      ),
    h('pre', 'probes:\n  - name: house\n    target: mqtt://localhost:1883\n    interval: 1m'),
    h('p', h('code', 'myelin serve --monitor-config monitor.yaml'), ' runs it.'),
  )
