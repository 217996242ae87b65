// The devices that a rule checks: a chart of those in trouble, and a list with each device's spells.
import { address, explain, get, later } from '../api.js'
import { number } from '../charts/lines.js'
import { h } from '../dom.js'
import { asSentence, count, moment, name, plural, span } from '../format.js'
import { onSubmit } from '../parts/controls.js'
import { options } from '../parts/head.js'
import { forgetMatch, matchLink } from '../parts/match.js'
import { offsetPager } from '../parts/pager.js'
import { ask, every } from '../parts/question.js'
import { searchField } from '../parts/search.js'
import { mark, stateOf } from '../parts/state.js'
import { column, table, tableRow } from '../parts/table.js'
import { point, timeChart } from '../parts/time-chart.js'
import { ago, time } from '../parts/time.js'

/** @import { Answer } from '../api.js' */
/** @import { NamedLine } from '../parts/time-chart.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/probes/{probe}/values'>} Values */
/** @typedef {Values['items'][number]} Value */
/** @typedef {{ from: number, to: number }} Period */

const perPage = 25
const lineColors = ['data', 'dns', 'ok', 'warn']
/** The periods in hours. @type {Record<string, number>} */
const periods = { '1 h': 1, '6 h': 6, '24 h': 24, '7 d': 168 }
const hour = 3600e3

/** @param {URLSearchParams} at */
const chosenPeriod = (at) => Object.keys(periods).find((it) => it === at.get('period')) ?? '6 h'

/** @param {string} probe @param {URLSearchParams} at */
export function valuesQueries(probe, at) {
  const list = { probe, since: `${periods[chosenPeriod(at)]}h` }
  const part = { match: at.get('match'), offset: at.get('offset') }
  return { values: later(get('/monitor/probes/{probe}/values', { ...list, ...part, limit: perPage })) }
}

/** @param {string} probe @param {Values | undefined} values @param {string | undefined} severity @param {Page} page */
export function checkedDevices(probe, values, severity, page) {
  if (!values) return null
  if (!values.total && !page.at.has('match')) return nothingRead(values)
  const chosen = chosenPeriod(page.at)
  const to = page.now.getTime()
  const period = { from: to - periods[chosen] * hour, to }
  return h(
    'section.checked',
    { key: 'checked' },
    h(
      'div.bar',
      h('h2', values.items.some(isInTrouble) ? 'Values in trouble' : 'Values closest to the limit'),
      options('Period', chosen, Object.keys(periods), (period) => page.choose({ period })),
    ),
    chart(values.items, period, page),
    h(
      'div.bar',
      h('h2', plural(values.total, 'value')),
      (values.total > perPage || page.at.has('match')) &&
        h(
          'form.search',
          { role: 'search', submit: onSubmit() },
          searchField(page, { label: 'Find a device', also: { offset: '' } }),
        ),
    ),
    table(
      'stacked',
      ['Device', 'Last value', 'Received', 'Limit', column(`Trouble in the last ${chosen}`, 'spells')],
      values.items,
      (it) => row(probe, it, severity, period, page),
    ),
    offsetPager('values', { total: values.total, perPage }, page),
    values.incomplete && h('p.soft', lackOfValues),
    values.lacks_spells && h('p.soft', 'There were too many changes to show every earlier spell.'),
  )
}

const lackOfValues =
  'Devices with good values may be missing. They are listed only if this broker keeps their values. ' +
  'For a rule on roles or attributes, only administrators see them.'

/** @param {Values} values */
function nothingRead({ fields, incomplete }) {
  if (incomplete) return h('p.empty', { key: 'nothing' }, 'No device is in trouble. ', lackOfValues)
  return h(
    'div.empty',
    { key: 'nothing' },
    h('p', 'This rule has no value to check.'),
    fields
      ? h(
          'p',
          'Its topics carry these fields: ',
          fields.map((field, i) => [i > 0 && ', ', h('code.name', name(field, 80))]),
        )
      : h('p', 'The broker knows no field on its topics. The history may leave them out.'),
  )
}

/** @param {Value} it */
const isInTrouble = (it) => it.state === 'alert' || it.state === 'pending'

/** @param {Value} it */
const limitsOf = ({ above, below }) =>
  Object.entries({ above, below }).flatMap(([side, value]) => (value === undefined ? [] : { side, value }))

/** @param {Value[]} items @param {Period} period @param {Page} page */
function chart(items, period, page) {
  const troubled = items.filter(isInTrouble)
  const shown = (troubled.length ? troubled : items).slice(0, lineColors.length)
  if (!shown.length) return null
  const since = `${periods[chosenPeriod(page.at)]}h`
  const answers = shown.map(({ topic, field }, i) => {
    const path = address('/messages/numbers', { filter: topic, field, since })
    return ask(page, path, every(10, page), `numbers ${i}`).answer
  })
  /** @type {NamedLine[]} */
  const lines = shown.flatMap((it, i) => {
    /** @type {Partial<Answer<'/messages/numbers'>> | undefined} */
    const answer = answers[i]
    const found = answer?.fields?.find(({ field }) => field === (it.field ?? ''))
    if (!found?.points.length) return []
    const points = found.points.map((one) => ({ ...one, at: Date.parse(one.at) }))
    return { label: name(it.device, 40), color: lineColors[i], points }
  })
  if (!lines.length) {
    const problem = answers.find((answer) => answer?.detail)
    if (problem) return h('p.soft', { key: 'no chart' }, 'There is no chart. ', asSentence(explain(problem)))
    return (
      answers.every(Boolean) && h('p.soft', { key: 'no chart' }, 'The history has no numbers for a chart.')
    )
  }
  const first = Math.min(...lines.map(({ points }) => points[0].at))
  const from = Math.min(Math.max(first, period.from), period.to - 60_000)
  const limits = new Set(shown.flatMap(limitsOf).map(({ value }) => value))
  for (const value of limits)
    lines.push({ label: 'Limit', color: 'fail', points: [point(from, value), point(period.to, value)] })
  return timeChart('The values and their limits over time', { from, to: period.to, lines }, page)
}

/** @param {string} probe @param {Value} it @param {string | undefined} severity @param {Period} period @param {Page} page */
function row(probe, it, severity, period, page) {
  /** @type {Record<string, import('../parts/state.js').State>} */
  const states = {
    alert: stateOf('alert', severity),
    pending: 'warning',
    unreadable: 'silent',
    ok: 'ok',
  }
  const limits = limitsOf(it).map(({ side, value }) => `${side} ${number(value)}`)
  return tableRow(
    { key: JSON.stringify([it.device, it.topic, it.field]) },
    [
      mark(states[it.state]),
      matchLink(it, page),
      it.field && [' ', h('small.soft.name', name(it.field, 60))],
    ],
    h('td', h('b.name', name(it.value ?? '–', 60))),
    h('td.soft', it.at && ago(it.at, page.now)),
    h('td.soft', limits.join(' or ')),
    h('td.spells', spells(it, period, page), spellWords(probe, it, page)),
  )
}

/** A band with a bar for each spell. @param {Value} it @param {Period} period @param {Page} page */
function spells({ spells = [], since, state }, { from, to }, page) {
  const all = spells.map((it) => [Date.parse(it.since), Date.parse(it.until)])
  if (since && state === 'alert') all.push([Date.parse(since), to])
  const share = (/** @type {number} */ at) => `${(Math.max(0, (at - from) / (to - from)) * 100).toFixed(2)}%`
  const words = (/** @type {number} */ at) => (at === to ? 'now' : moment(new Date(at), page.now))
  return h(
    'span.band',
    { ariaHidden: 'true' },
    all
      .filter(([, end]) => end >= from)
      .map(([start, end]) =>
        h('i', { '--from': share(start), '--to': share(end), title: `${words(start)} to ${words(end)}` }),
      ),
  )
}

/** The present or the last spell. @param {string} probe @param {Value} it @param {Page} page */
function spellWords(probe, { device, state, since, spells = [] }, page) {
  if (state === 'unreadable') return h('small.soft', 'The rule cannot read this value')
  if (since && state === 'alert')
    return h('small', 'Since ', time(since, page.now), ' ', forgetMatch(probe, device, page))
  if (state === 'pending')
    return h('small.soft', 'No alert yet', since && [', since ', time(since, page.now)])
  const [last] = spells
  return (
    last &&
    h(
      'small.soft',
      spells.length > 1 && `${count(spells.length)} times, last `,
      time(last.since, page.now),
      ` for ${span((Date.parse(last.until) - Date.parse(last.since)) / 1000)}`,
    )
  )
}
