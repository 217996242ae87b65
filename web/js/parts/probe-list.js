// The table of all probes, with their last 24 hours, or a shorter period while the results cover less.
import '../charts/marks.js'
import { address, get, maybe } from '../api.js'
import { slotsOf, spanOf, wholeDay, worst } from '../charts/timeline.js'
import { h } from '../dom.js'
import { clock, ms, name, percent, plural } from '../format.js'
import { button } from './controls.js'
import { tabHead } from './head.js'
import { fittedProbeLink } from './links.js'
import { isBell, isBuiltIn, isRule, onlyListens, probeTitle } from './probe-name.js'
import { ask, every } from './question.js'
import { mark, stateOf } from './state.js'
import { column, tableHead, tableRow } from './table.js'

/** @import { Answer } from '../api.js' */
/** @import { Span } from '../charts/timeline.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/probes'>['items'][number]} ProbeState */
/** @typedef {Answer<'/monitor/timeline'>} Timeline */
/** @typedef {{ name: string, places: ProbeState[], state: string, day?: Timeline, slots: number[], p95: number }} Probe */

const foldFrom = 20 // probes

/** The queries that the function `join` needs. */
export const probeQueries = () => ({
  probes: maybe(get('/monitor/probes')),
  day: maybe(get('/monitor/timeline', { back: '24h', step: '15m', by: 'probe' })),
  figures: maybe(get('/monitor/figures', { back: '24h', by: 'probe' })),
})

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
    day,
    slots: slotsOf(days.get(probe), day?.steps ?? 0),
    p95: onlyListens(places[0].kind) ? 0 : (times.get(probe) ?? 0),
  }))
}

/**
 * The probes to list. On a broker, watches and rules on devices are left out.
 *
 * @param {Probe[]} all
 * @param {Page} page
 */
export const listed = (all, page) =>
  page.has('broker') ? all.filter(({ places: [it] }) => !isBell(it) && !isRule(it)) : all

/** @param {Probe[]} all @param {Page} page */
export function probeList(all, page) {
  if (!all.length) return empty(page)
  const span = spanOf(all[0].day, worst(all.map((it) => it.slots)), page.now)
  return probeTable(span === wholeDay ? all : within(span, all, page), span, page)
}

/**
 * Replaces the slots of the day with those of a shorter period. They are empty until the answer arrives.
 *
 * @param {Span} span
 * @param {Probe[]} all
 * @param {Page} page
 */
function within({ minutes, step }, all, page) {
  const path = address('/monitor/timeline', { back: `${minutes}m`, step, by: 'probe' })
  const basis = `${every(10, page)} ${all.map((it) => it.state)}`
  /** @type {Partial<Timeline>} */
  const { groups = [], steps = 0 } = ask(page, path, basis, 'recentRuns').answer ?? {}
  const lines = new Map(groups.map((group) => [group.of, group]))
  return all.map((it) => ({ ...it, slots: slotsOf(lines.get(it.name), steps) }))
}

/** @param {Probe} probe */
const fails = ({ state }) => state === 'failing' || state === 'stale'

/** @param {Probe[]} all @param {Span} span @param {Page} page */
function probeTable(all, span, page) {
  const groups = [...Map.groupBy(all, (probe) => probe.places[0].labels?.group ?? '')]
  const folds = all.length >= foldFrom && groups.length > 1
  const bad = all.filter(fails)
  const links =
    page.may('operate') && h('span', addProbe(page), h('a', { href: page.link('test') }, 'Test an address'))
  const certified = all.some((it) => it.places.some((place) => place.certificate_days !== undefined))
  groups.sort((a, b) => b[1].filter(fails).length - a[1].filter(fails).length || a[0].localeCompare(b[0]))
  return h(
    'section.probes',
    page.has('broker')
      ? tabHead(
          bad.length
            ? `${bad.length} of ${plural(all.length, 'probe')} ${bad.length === 1 ? 'has' : 'have'} a problem`
            : plural(all.length, 'probe'),
          { actions: links },
        )
      : h('h2', 'Probes', h('small', links)),
    h(
      'table.rows',
      tableHead([
        'Probe',
        column([h('span.unseen', `Last ${span.words}`), times(span, page.now)], 'day'),
        column(span.label, 'number'),
        h('th.number', { scope: 'col', title: '95th percentile of run duration' }, 'p95'),
        column(certified ? 'Certificate' : h('span.unseen', 'Certificate'), 'number days'),
      ]),
      folds &&
        h(
          'tbody',
          { key: 'bad' },
          bad.map((probe) => row(probe, span, page)),
        ),
      groups.map(([label, members]) => probeGroup(label, members, groups.length > 1, folds, span, page)),
    ),
  )
}

/** @param {Span} span @param {Date} now */
const times = ({ minutes }, now) =>
  h(
    'div.times',
    { ariaHidden: 'true' },
    [1, 0.75, 0.5, 0.25, 0].map((share) =>
      h('span', share ? clock(new Date(now.getTime() - share * minutes * 60e3)) : 'now'),
    ),
  )

/**
 * The table rows for a group of probes. If `folds` is set, the group is one row until it is expanded, and its failing
 * probes are listed separately at the top.
 *
 * @param {string} label
 * @param {Probe[]} members
 * @param {boolean} titled
 * @param {boolean} folds
 * @param {Span} span
 * @param {Page} page
 */
function probeGroup(label, members, titled, folds, span, page) {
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
        !open && shown.length > 0 && cells(shown, text, span),
      ),
    open && shown.map((probe) => row(probe, span, page)),
  )
}

/** @param {Probe} probe @param {Span} span @param {Page} page */
const row = (probe, span, page) =>
  tableRow(
    { key: probe.name, class: probe.state },
    [
      mark(probe.places.every((place) => place.maintained) ? 'maintenance' : stateOf(probe.state)),
      fittedProbeLink(page, probe.name),
      !isBuiltIn(probe.name) && h('small', probe.places[0].kind),
    ],
    cells([probe], probeTitle(probe.name), span),
  )

/**
 * The statistics cells of a row. For several probes, each cell shows the worst value.
 *
 * @param {Probe[]} probes
 * @param {string} label
 * @param {Span} span
 */
function cells(probes, label, span) {
  const places = probes.flatMap((probe) => probe.places)
  const availability = Math.min(...places.map((place) => place.availability ?? Infinity))
  const ran = Number.isFinite(availability)
  const slow = Math.max(...probes.map((probe) => probe.p95))
  const days = Math.min(...places.map((place) => place.certificate_days ?? Infinity))
  return [
    h(
      'td.day',
      h('m-marks', {
        data: { slots: worst(probes.map((probe) => probe.slots)), every: span.every },
        ariaLabel: `${label} in the last ${span.words}: ${ran ? percent(availability) : 'not measured'}`,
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

/**
 * A link for adding a probe. It appears only on a broker, because a standalone monitor cannot store probes.
 *
 * @param {Page} page
 */
const addProbe = (page) =>
  page.has('broker') && page.may('admin') && [h('a', { href: page.link('add-probe') }, 'Add a probe'), ' · ']

/** @param {Page} page */
const empty = (page) =>
  h(
    'section.empty',
    h('h2', 'No probes yet'),
    h('p', 'A probe connects as a client, publishes a message and alerts you if it does not arrive.'),
    page.may('operate') && h('p', addProbe(page), h('a', { href: page.link('test') }, 'Test an address now')),
  )
