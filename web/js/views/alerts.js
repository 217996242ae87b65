import { get, maybe } from '../api.js'
import { h } from '../dom.js'
import { age, count, day, moment, name, percent, plural, span } from '../format.js'
import { button, linkButton } from '../parts/controls.js'
import { section, tabHead } from '../parts/head.js'
import { probeLink, watchLink } from '../parts/links.js'
import { matchLink, matchWords, someMatches } from '../parts/match.js'
import { isBell, isRule, noteTitles, probeTitle, watchedBy } from '../parts/probe-name.js'
import { recovery } from '../parts/problem.js'
import { endButton, silence, silenceRule } from '../parts/silence.js'
import { mark, state } from '../parts/state.js'
import { tableHead, tableRow } from '../parts/table.js'
import { time } from '../parts/time.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Content } from '../dom.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/alerts'>['items'][number]} Alert */
/** @typedef {Answer<'/monitor/objectives'>['items'][number]} Objective */
/** @typedef {Answer<'/monitor/events'>['items'][number]} Event */
/** @typedef {Answer<'/monitor/deliveries'>['items'][number]} Delivery */
/** @typedef {Answer<'/monitor/silences'>['items'][number]} Silence */
/** @typedef {Answer<'/monitor/maintenance'>['items'][number]} Maintenance */
/** @typedef {Map<string, string>} Kinds the kind of each probe, by its name */

const days = 7

export default view({
  title: 'Alerts',
  style: true,
  needs: () => ({
    alerts: get('/monitor/alerts'),
    probes: maybe(get('/monitor/probes')),
    objectives: get('/monitor/objectives'),
    past: get('/monitor/events', { kind: 'alert', from: firstDay().toISOString(), limit: 1000 }),
    muted: maybe(get('/monitor/events', { kind: 'silence', from: firstDay().toISOString(), limit: 1000 })),
    deliveries: get('/monitor/deliveries'),
    sent: maybe(get('/monitor/events', { kind: 'delivery', limit: 500 })),
    silences: get('/monitor/silences'),
    maintenance: get('/monitor/maintenance', { ahead: '14d' }),
  }),
  draw({ alerts, probes, objectives, past, muted, deliveries, sent, silences, maintenance }, page) {
    noteTitles(probes?.items)
    const kinds = new Map(probes?.items.map((it) => [it.probe, it.kind]))
    const firing = alerts.items.filter((it) => it.state === 'firing' && !it.quiet)
    const withheld = muted?.items.filter((it) => it.state === 'withheld' || it.state === 'cleared') ?? []
    const events = [...past.items, ...withheld].sort((a, b) => Date.parse(b.time) - Date.parse(a.time))
    return [
      tabHead(firing.length ? plural(firing.length, 'alert firing', 'alerts firing') : 'No alerts firing', {
        lead: others(alerts.items),
        actions: page.may('operate') && button('Silence…', () => silence(page)),
      }),
      alerts.items.length > 0 && alertTable(alerts.items, kinds, page),
      objectives.items.length > 0 &&
        h(
          'section.objectives',
          h('h2', 'Objectives'),
          h('ul', some('objectives', objectives.items.toSorted(worst), 9, page, objective)),
        ),
      alerts.items.length + objectives.items.length + events.length === 0 && first(page),
      week(events, alerts.items, kinds, page),
      h(
        'div.beside',
        log(
          'Notifications',
          deliveries.items,
          (it) => delivery(it, titleOf(it, deliveries.items, sent?.items ?? []), page),
          page,
        ),
        log('Silences', silences.items, silenced, page),
        log('Maintenance', next(maintenance.items), planned, page),
      ),
    ]
  },
})

/** @param {Page} page */
const first = (page) =>
  h(
    'p.empty',
    page.has('broker') && 'To set up a device alert, use “Alert me when” on the device’s page. ',
    'An alert fires when a probe keeps failing, or when a rule in the monitor’s configuration file matches. ',
    page.may('admin') &&
      page.has('broker') && [h('a', { href: page.link('receivers') }, 'Receivers'), ' are then notified.'],
  )

/** @param {Alert[]} all */
function others(all) {
  const pending = all.filter((it) => it.state !== 'firing' && !it.quiet).length
  const quiet = all.filter((it) => it.quiet).length
  return [pending > 0 && `${count(pending)} pending`, quiet > 0 && `${count(quiet)} without notifications`]
    .filter(Boolean)
    .join(', ')
}

/** @param {string | undefined} severity */
const kind = (severity) => (severity === 'warning' ? 'warning' : 'failing')

/** The sort rank of an alert: firing first, then pending, then silenced or otherwise suppressed. @param {Alert} it */
const rank = (it) =>
  (it.quiet ? 4 : it.state === 'firing' ? 0 : 2) + (kind(it.severity) === 'failing' ? 0 : 1)

/**
 * Leads to the device of a watch, or to a rule. The result is undefined for any other probe.
 *
 * @param {{ probe: string, device_id?: string }} it
 * @param {Kinds} kinds
 * @param {Page} page
 */
function onDevice(it, kinds, page) {
  const probe = { probe: it.probe, kind: kinds.get(it.probe) ?? '' }
  if (page.has('broker') && isBell(probe)) return watchLink(page, it)
  return isRule(probe) ? probeLink(page, it.probe) : undefined
}

/** @param {Alert[]} all @param {Kinds} kinds @param {Page} page */
function alertTable(all, kinds, page) {
  const actions = page.may('operate') && h('th', h('span.unseen', 'Actions'))
  const sorted = all.toSorted((a, b) => rank(a) - rank(b))
  return h(
    'table.rows.firing',
    tableHead(['Alert', 'About', 'For', 'Notified', actions]),
    h(
      'tbody',
      some('alerts', sorted, 50, page, (it) => row(it, kinds, page)),
    ),
  )
}

/**
 * The first two cells of an alert's row. An alert on devices names them instead of its alert rule and its probe.
 *
 * @param {Alert} it
 * @param {Kinds} kinds
 * @param {Page} page
 * @returns {[title: Content, about: Content]}
 */
function subjectOf(it, kinds, page) {
  const { rule, probe, cause = '', matches = [], matching = 0 } = it
  if (matches.length > 1)
    return [
      h('a', { href: page.link('probe', { probe }) }, plural(matching, 'device')),
      someMatches(matches, matching, page),
    ]
  if (matches.length) return [matchLink(matches[0], page), matchWords(matches[0])]
  const link = onDevice(it, kinds, page)
  if (link) return [link, h('span.name', name(cause, 300))]
  return [name(rule), [probeLink(page, probe), cause && h('small.name', name(cause, 300))]]
}

/** @param {Alert} it @param {Kinds} kinds @param {Page} page */
function row(it, kinds, page) {
  const [title, about] = subjectOf(it, kinds, page)
  const alert = onDevice(it, kinds, page) ? undefined : it.rule
  return tableRow(
    {
      key: JSON.stringify([it.rule, it.probe]),
      class: it.quiet || it.state !== 'firing' ? 'quiet' : 'failing',
    },
    h('span.rule', mark(it.quiet ? 'maintenance' : kind(it.severity)), h('b.name', title)),
    h('td.why', about, it.recovering && h('small.soft', recovery)),
    h('td.age', { title: new Date(it.since).toUTCString() }, age(it.since, page.now)),
    h('td.who', who(it, page)),
    page.may('operate') &&
      h(
        'td.number',
        it.quiet_reason !== 'silence' &&
          button('Silence…', () =>
            it.matches ? silenceRule(page, it.probe) : silence(page, { alert, probe: it.probe }),
          ),
      ),
  )
}

/** Who was notified, and why notifications stopped or have not begun. @param {Alert} it @param {Page} page */
function who(it, page) {
  const names = it.notified ? h('span.name', name(it.notified.join(', '))) : 'nobody'
  const why =
    it.quiet_reason === 'silence'
      ? ['silenced until ', time(it.quiet_until ?? page.now, page.now)]
      : it.quiet_reason === 'maintenance'
        ? 'in maintenance'
        : it.quiet_reason === 'alert'
          ? ['explained by ', h('span.name', name(it.quiet_alert ?? ''))]
          : it.fires_at
            ? ['fires at ', time(it.fires_at, page.now), ' if it persists']
            : !it.notified && !it.undelivered && 'no receiver'
  return [
    names,
    it.undelivered && h('small.soft', 'not yet delivered: ', name(it.undelivered.join(', '))),
    why && h('small.soft', why),
  ]
}

/** The objective with the least budget comes first. @param {Objective} a @param {Objective} b */
const worst = (a, b) =>
  (a.budget_left ?? 100) - (b.budget_left ?? 100) || (b.burn_rate ?? 0) - (a.burn_rate ?? 0)

/** Shows an objective with a gauge of its remaining error budget, and its burn rate. @param {Objective} it */
function objective(it) {
  const key = JSON.stringify([it.objective, it.probe])
  const head = [
    h('h3.name', name(it.objective)),
    h(
      'small.soft.name',
      probeTitle(it.probe),
      it.within_ms ? `, ${it.phase} within ${count(it.within_ms)} ms` : undefined,
    ),
  ]
  if (it.good === null || it.budget_left === null)
    return h('li', { key }, head, h('p', `Unknown: there were no runs in ${span(it.window)}.`))
  const spent = it.budget_left <= 0
  const seconds = ((it.budget_left / 100) * it.window) / (it.burn_rate ?? 0)
  const fast = !spent && seconds < it.window / 10
  const left = `${count(Math.max(it.budget_left, 0))} %`
  return h(
    'li',
    { key, class: spent ? 'spent' : fast ? 'fast' : '' },
    head,
    h('p.good', h('b', percent(it.good)), ` of ${it.goal} % in ${span(it.window)}`),
    h(
      'div.tank',
      {
        role: 'meter',
        ariaLabel: 'Error budget left',
        'aria-valuenow': Math.round(Math.max(0, it.budget_left)),
        'aria-valuemin': 0,
        'aria-valuemax': 100,
      },
      h('i', { '--left': `${Math.max(0, it.budget_left)}%` }),
    ),
    h(
      'p',
      spent
        ? state('failing', overspent(it.budget_left))
        : fast
          ? state('warning', `${left} of the error budget left, exhausted in ${span(seconds)}`)
          : `${left} of the error budget left`,
    ),
    h('small.soft', burnRate(it.burn_rate)),
  )
}

/** @param {number | null} rate in the last hour */
function burnRate(rate) {
  if (rate === null) return 'No runs in the last hour'
  if (rate < 0.05) return 'Nothing spent in the last hour'
  return `Burn rate in the last hour: ${count(rate)} times the allowed rate`
}

/** @param {number} left in percent, not above 0 */
const overspent = (left) =>
  left > -0.5
    ? 'Error budget exhausted'
    : `Error budget exceeded by ${left < -1000 ? `${count(-left / 100)} times` : `${count(-left)} %`}`

const firstDay = () => {
  const at = new Date()
  at.setHours(0, 0, 0, 0)
  at.setDate(at.getDate() - days + 1)
  return at
}

/** @typedef {{ from: number, to?: number, severity?: string, silenced?: boolean }} Period */

/**
 * Groups events into the periods in which each alert fired or would have fired without a silence, with the most recent
 * alert first. `events` must be ordered newest first.
 *
 * @param {Event[]} events
 * @param {Alert[]} alerts the active alerts
 * @param {number} begin the start of the first day shown, in milliseconds
 */
function lanes(events, alerts, begin) {
  /** @type {Map<string, { rule: string, probe: string, periods: Period[] }>} */
  const all = new Map()
  /** @param {string} rule @param {string} probe */
  const lane = (rule, probe) => {
    const key = JSON.stringify([rule, probe])
    const known = all.get(key) ?? { rule, probe, periods: [] }
    all.set(key, known)
    return known.periods
  }
  for (const it of events.toReversed()) {
    const periods = lane(it.alert ?? '', it.probe ?? '')
    const at = Date.parse(it.time)
    const last = periods.at(-1)
    if (last?.silenced) last.to ??= at
    const open = last && last.to === undefined ? last : undefined
    if (it.state === 'withheld') periods.push({ from: at, severity: it.severity, silenced: true })
    else if (it.state === 'firing' || it.state === 'changed') {
      if (open) open.severity = it.severity === 'critical' ? it.severity : open.severity
      else periods.push({ from: at, severity: it.severity })
    } else if (open) open.to = at
    else if (!last)
      periods.push({ from: begin, to: at, severity: it.severity, silenced: it.state === 'cleared' }) // it began earlier
  }
  const active = new Set(alerts.map((it) => JSON.stringify([it.rule, it.probe])))
  for (const [key, { periods }] of all) {
    const last = periods.at(-1)
    if (last?.silenced && !active.has(key)) last.to ??= last.from // no event tells when its probe was removed
  }
  for (const it of alerts)
    if (it.state === 'firing') {
      const periods = lane(it.rule, it.probe)
      if (!periods.length) periods.push({ from: begin, severity: it.severity })
    }
  /** @param {{ periods: Period[] }} it */
  const end = ({ periods }) => periods.at(-1)?.to ?? Infinity
  return [...all.values()].sort(
    (a, b) =>
      (end(a) === end(b) ? 0 : end(b) - end(a)) ||
      (b.periods.at(-1)?.from ?? 0) - (a.periods.at(-1)?.from ?? 0),
  )
}

/** @param {Period[]} periods */
function worstOf(periods) {
  const fired = periods.filter((it) => !it.silenced)
  if (!fired.length) return 'maintenance'
  return fired.some((it) => it.severity !== 'warning') ? 'failing' : 'warning'
}

/** @param {Event[]} events @param {Alert[]} alerts @param {Kinds} kinds @param {Page} page */
function week(events, alerts, kinds, page) {
  const first = firstDay()
  const begin = first.getTime()
  const length = days * 86400_000
  const all = lanes(events, alerts, begin)
  return h(
    'section.week',
    h('h2', `Last ${days} days`),
    all.length === 0 && h('p.soft', 'No alerts fired.'),
    all.length > 0 &&
      h(
        'ul',
        some('lanes', all, 12, page, ({ rule, probe, periods }) =>
          h(
            'li',
            { key: JSON.stringify([rule, probe]) },
            h(
              'span',
              mark(worstOf(periods)),
              onDevice({ probe }, kinds, page) ?? [h('span.name', name(rule)), ': ', probeLink(page, probe)],
            ),
            h(
              'span.track',
              periods.map((it) => {
                const to = it.to ?? page.now.getTime()
                const text = `${moment(new Date(it.from), page.now)}, for ${span((to - it.from) / 1000)}${it.silenced ? ', silenced' : ''}`
                return h(
                  'i',
                  {
                    title: text,
                    class: it.silenced ? 'silenced' : it.severity === 'warning' ? 'warning' : 'critical',
                    '--from': `${((it.from - begin) / length) * 100}%`,
                    '--long': `${((to - it.from) / length) * 100}%`,
                  },
                  h('span.unseen', text),
                )
              }),
            ),
          ),
        ),
        h(
          'li.axis',
          { key: 'axis', ariaHidden: 'true' },
          h('span'),
          h(
            'span.track',
            Array.from({ length: days }, (_, i) => {
              const at = new Date(first)
              at.setDate(at.getDate() + i)
              return h('small', i === days - 1 ? 'today' : day(at))
            }),
          ),
        ),
      ),
    all.some(({ periods }) => periods.some((it) => it.silenced)) &&
      h('p.soft.small', 'Grey: a silence kept the alert from firing.'),
  )
}

/**
 * A section with the first entries of a list, unless that is empty.
 *
 * @template T
 * @param {string} title
 * @param {T[]} all
 * @param {(item: T, page: Page) => Content} entry
 * @param {Page} page
 */
const log = (title, all, entry, page) =>
  all.length > 0 && section(title, h('ul.log', some(title, all, 6, page, entry)))

/**
 * What a notification said, or undefined if its events are no longer known. Each of its messages has an event
 * directly after the first failed attempt, and after the last attempt. The newest is about the alert in its title.
 *
 * @param {Delivery} it
 * @param {Delivery[]} all newest first
 * @param {Event[]} events of deliveries, newest first
 */
export function titleOf(it, all, events) {
  const isRetry = it.again && it.attempts > 1
  if (isRetry && it.group) return undefined // the events do not tell the groups apart
  const at = Date.parse(it.at)
  const next = all.slice(0, all.indexOf(it)).findLast((other) => other.way === it.way)
  const end = Math.min(at + 1000, next ? Date.parse(next.at) : Infinity)
  const text = events.find(({ notifiers, state, time }) => {
    const isInTime = Date.parse(time) < end && (isRetry || Date.parse(time) >= at)
    return isInTime && notifiers?.includes(it.way) && (state === 'failed') === it.again
  })?.text
  const outcome = it.accepted_by ? `: accepted by ${it.accepted_by}` : `: ${it.error}`
  return text?.endsWith(outcome) ? text.slice(0, -outcome.length) : text
}

/** @param {Delivery} it @param {string | undefined} title @param {Page} page */
const delivery = (it, title, page) =>
  h(
    'li',
    { key: `${it.way} ${it.at} ${it.group}` },
    time(it.at, page.now),
    mark(it.error ? (it.again ? 'warning' : 'failing') : 'ok'),
    h(
      'span',
      title
        ? h('span.name', name(title[0].toUpperCase() + title.slice(1), 200))
        : plural(it.messages, 'message'),
      title && it.messages > 1 && `, and ${count(it.messages - 1)} more`,
      h(
        'small.soft',
        'to ',
        h('span.name', name(it.way)),
        it.group && [', about ', h('span.name', name(it.group))],
        it.accepted_by && `, accepted by ${it.accepted_by}`,
      ),
      it.error &&
        h(
          'small',
          { class: it.again ? 'warn' : 'fail' },
          h('span.name', name(it.error, 300)),
          it.again
            ? `. ${plural(it.attempts, 'attempt')}, will retry.`
            : `. Gave up after ${plural(it.attempts, 'attempt')}.`,
        ),
    ),
  )

/** @param {Silence} it @param {Page} page */
const silenced = (it, page) =>
  h(
    'li',
    { key: it.id || JSON.stringify(it) },
    h('span.soft', 'until ', time(it.until, page.now)),
    mark('maintenance'),
    h(
      'span',
      h('span.name', name(scope(it))),
      h(
        'small.soft.name',
        name([it.who, it.why].filter(Boolean).join(': '), 300) || (it.id ? '' : 'in the configuration'),
      ),
    ),
    endButton(it, page),
  )

/** What a silence is about: "down of cloud-bridge". @param {Silence} it */
function scope(it) {
  const probes = it.probes?.includes('*') ? [] : (it.probes ?? [])
  const where = [
    ...probes.map((one) =>
      one.includes('*') ? `probes that match “${one}”` : (watchedBy(one) ?? probeTitle(one)),
    ),
    ...(it.labels ?? []).map((label) => `probes with ${label}`),
  ]
  const named = it.alerts?.includes('*') ? undefined : it.alerts
  const alerts =
    named?.map((one) => (one.includes('*') ? `alerts that match “${one}”` : one)).join(', ') ?? 'all alerts'
  return where.length ? `${alerts} of ${where.join(', ')}` : alerts
}

/** Keeps only the next occurrence of each recurring maintenance window. @param {Maintenance[]} all */
const next = (all) =>
  all.filter(
    (it, i) =>
      !it.cron ||
      all.findIndex((x) => x.cron === it.cron && x.probes.join('\n') === it.probes.join('\n')) === i,
  )

/** @param {Maintenance} it @param {Page} page */
const planned = (it, page) =>
  h(
    'li',
    { key: JSON.stringify([it.from, it.to, it.probes]) },
    it.running ? h('span.soft', 'until ', time(it.to, page.now)) : time(it.from, page.now),
    mark('maintenance'),
    h(
      'span',
      h('span.name', it.all ? 'all probes' : name(it.probes.map((probe) => probeTitle(probe)).join(', '))),
      h(
        'small.soft',
        `for ${span((Date.parse(it.to) - Date.parse(it.from)) / 1000)}`,
        it.cron && ', repeated',
      ),
    ),
  )

/**
 * Shows the first `most` items of a list, with a button that reveals the rest.
 *
 * @template T
 * @param {string} what
 * @param {T[]} all
 * @param {number} most
 * @param {Page} page
 * @param {(item: T, page: Page) => Content} one
 */
function some(what, all, most, page, one) {
  const open = page.memory[what]
  const shown = open ? all : all.slice(0, most)
  const more = linkButton(open ? 'Show fewer' : `Show all ${count(all.length)}`, () =>
    page.remember({ [what]: !open }),
  )
  return [
    ...shown.map((it) => one(it, page)),
    all.length > most &&
      (what === 'alerts'
        ? h('tr', { key: 'more' }, h('td', { colSpan: 5 }, more))
        : h('li.more', { key: 'more' }, more)),
  ]
}
