// The recorded history of the chosen topic: a chart of the chosen period, above its messages.
import { address } from '../api.js'
import { number, valueAt } from '../charts/lines.js'
import { h } from '../dom.js'
import { moment, name, plural, secondsSince, span } from '../format.js'
import { choice } from '../parts/controls.js'
import { ask, unanswered } from '../parts/question.js'
import { earlier, totalOf } from './topics-earlier.js'
import { isReversed, periodChoice, selectionOf } from './topics-period.js'

/** @import { Answer, Params, Problem } from '../api.js' */
/** @import { Line, LinePoint } from '../charts/lines.js' */
/** @import { Content } from '../dom.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/messages/numbers'>} Numbers */
/** @typedef {{ from: number, to: number }} Gap a period of which the history lacks messages */
/** @typedef {{ answer?: Numbers, problem?: Problem }} Loaded */

const mostFields = 32 // that an answer has, apart from the one that is asked for by name
const messagesPerSecond = 2000 // a chart of more messages is loaded less often than once a second
const longestRest = 60 // seconds
const listedGaps = 3

/**
 * The last message of a topic in the history. It stays if another period is chosen.
 *
 * @param {string} topic
 * @param {Loaded} numbers
 * @param {Page} page
 */
export function lastRecorded(topic, { answer }, page) {
  const last = selectionOf(topic, page.at).to ? undefined : answer?.last
  // A message in Sparkplug B has both its bytes and its metrics.
  const decoded = last?.payload_base64 && last.payload && { payload: undefined, sparkplug: last.payload }
  if (last) page.memory.lastRecorded = { ...last, ...decoded, since: last.at }
  return page.memory.lastRecorded?.topic === topic ? page.memory.lastRecorded : undefined
}

/**
 * @param {string} topic
 * @param {object} it
 * @param {string | undefined} it.field the number to show
 * @param {Content} it.liveChart shown instead on request, for a comparison, or if the history has no numbers
 * @param {Loaded} it.numbers
 * @param {Record<string, any>} answers
 * @param {Page} page
 */
export function recorded(topic, { field, liveChart, numbers }, answers, page) {
  const { answer, problem } = numbers
  const prefersLive = page.at.has('with') || problem || answer?.fields.length === 0
  const isLive = liveChart && (page.at.has('period') ? page.at.get('period') === 'live' : prefersLive)
  return h(
    'section.chart.recorded',
    { key: 'recorded' },
    h('h2', 'History'),
    periodChoice(Boolean(liveChart), Boolean(isLive), page),
    isLive ? liveChart : answer && chart(topic, answer, field, page),
    answer && missing(answer, page),
    problem && unanswered(problem),
    !isReversed(page.at) && earlier(topic, answers, page),
  )
}

/**
 * Fetches a topic's recorded numbers, and again when its messages have changed. It is not one of the view's queries,
 * because it reads the whole period, and would hold up their answers.
 *
 * @param {string} topic
 * @param {Record<string, any>} answers
 * @param {Page} page
 * @returns {Loaded}
 */
export function loadNumbers(topic, answers, page) {
  if (isReversed(page.at)) return {}
  const selection = selectionOf(topic, page.at)
  const { total = 0, items, incomplete } = totalOf(topic, answers, page.at) ?? {}
  const rest = Math.min(longestRest, Math.floor(total / messagesPerSecond))
  if (!rest || secondsSince(page.memory.recorded?.at ?? 0, page.now) >= rest)
    page.memory.version = [total, items?.[0]?.at, incomplete].join()
  const loaded = numbersOf(selection, 'recorded', page)
  const field = page.at.get('field')
  const known = loaded.answer?.fields ?? []
  if (!field || known.length < mostFields || known.some((it) => it.field === field)) return loaded
  return numbersOf({ ...selection, field }, 'recordedField', page)
}

/** @param {Params} params @param {string} key @param {Page} page @returns {Loaded} */
function numbersOf(params, key, page) {
  const { answer } = ask(page, address('/messages/numbers', params), page.memory.version, key)
  return answer?.fields ? { answer } : { problem: answer }
}

/**
 * Lists the gaps in the history for the period, even if there is no chart.
 *
 * @param {Numbers} answer
 * @param {Page} page
 */
function missing({ gaps = [], incomplete }, page) {
  if (!gaps.length) return incomplete && h('p.soft', `Incomplete: ${incomplete}.`)
  const latest = gaps.slice(-listedGaps).map(({ from, to, count, at_least, reason }) => {
    const amount = count ? `${at_least ? 'at least ' : ''}${plural(count, 'message')}` : 'some messages'
    const seconds = Math.max(1, (Date.parse(to) - Date.parse(from)) / 1000)
    return h(
      'li',
      h('b', `Gap of ${span(seconds)}`),
      ` from ${moment(new Date(from), page.now)}: ${reason}. The history is missing ${amount} on this or other topics.`,
    )
  })
  const older = gaps.length - latest.length
  return h('ul.gaps', older > 0 && h('li', `${plural(older, 'earlier gap')}, and:`), latest)
}

/** @param {string} topic @param {Numbers} answer @param {string | undefined} field @param {Page} page */
function chart(topic, { fields, gaps: known = [] }, field, page) {
  if (!fields.length) return false
  const shown = fields.find((it) => it.field === field)
  if (!shown) return h('p.soft.name', `No values of ${name(field || 'value', 60)} in this period.`)
  const points = shown.points.map((it) => ({ ...it, at: Date.parse(it.at) }))
  const now = page.now.getTime()
  const end = selectionOf(topic, page.at).to
  const to = Math.max(end ? Math.min(now, Date.parse(end)) : now, points[points.length - 1].at)
  const from = Math.min(points[0].at, to - 60_000)
  const gaps = known
    .map((it) => ({ from: Date.parse(it.from), to: Date.parse(it.to) }))
    .filter((it) => it.to >= from)
  const lines = withGaps(points, gaps)
  /** @type {number | undefined} */
  const at = page.memory.recordedAt
  const value = at === undefined ? shown.value : valueAt(lines.find((it) => at <= it.until)?.points ?? [], at)
  const low = Math.min(...points.map((it) => it.low))
  const high = Math.max(...points.map((it) => it.high))
  const label = name(shown.field || 'value', 60)
  const names = Object.fromEntries(fields.map((it) => [it.field, name(it.field || 'value', 60)]))
  /** @param {number | undefined} recordedAt */
  const read = (recordedAt) => page.remember({ recordedAt })
  return [
    fields.length > 1 && choice('Number', shown.field, names, (field) => page.choose({ field })),
    h(
      'ul.legend',
      h(
        'li',
        { '--color': 'var(--data)' },
        h('b.name', label),
        h('span', number(value)),
        h('span.soft', `lowest ${number(low)}, highest ${number(high)}`),
      ),
    ),
    h('m-lines', {
      data: { from, to, lines, gaps, format: number, read },
      ariaLabel: `${label} over ${span((to - from) / 1000)}${gaps.length ? `, with ${plural(gaps.length, 'gap')}` : ''}`,
    }),
    h(
      'div.times',
      h('span', moment(new Date(from), page.now)),
      at !== undefined && h('b', moment(new Date(at), page.now)),
      h('span', to < now ? moment(new Date(to), page.now) : 'now'),
    ),
  ]
}

/**
 * Cuts a line where the history has a gap, and where the topic was silent for ten times as long as usual and for at
 * least an hour.
 *
 * @param {LinePoint[]} points
 * @param {Gap[]} [gaps] in order
 * @returns {Required<Line>[]}
 */
export function withGaps(points, gaps = []) {
  const steps = points.slice(1).map((it, i) => it.at - points[i].at)
  const usual = steps.toSorted((a, b) => a - b)[steps.length >> 1] ?? 0
  /** @type {Required<Line>[]} */
  const lines = []
  /** @type {Gap | undefined} */
  let next // the first gap that ends after the last point
  points.forEach((point, i) => {
    if (i === 0 || (next && next.from < point.at) || steps[i - 1] > Math.max(10 * usual, 3_600_000))
      lines.push({ points: [], color: 'data', until: 0 })
    const line = lines[lines.length - 1]
    line.points.push(point)
    next = gaps.find((it) => it.to > point.at)
    line.until = Math.min(point.at + Math.max(2 * usual, 60_000), Math.max(point.at, next?.from ?? Infinity))
  })
  return lines
}
