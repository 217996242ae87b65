// The chosen topic: its last message, its numbers over time, and who gets it.
import { address } from '../api.js'
import { number, valueAt } from '../charts/lines.js'
import { fieldsOf } from '../difference.js'
import { h, revealDetails } from '../dom.js'
import { age, bytes, clock, count, name, parseJSON, plural, rate, span } from '../format.js'
import { button, linkButton } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { options, section } from '../parts/head.js'
import { clear } from '../parts/keys.js'
import { namedClientLink } from '../parts/client-name.js'
import { formatAmong, formats, payload } from '../parts/payload.js'
import { isListed } from './topics-earlier.js'
import { lastMessages, properties } from './topics-history.js'
import { isAlike, lastOf, predatesOpening } from './topics-last.js'
import { lastRecorded, loadNumbers, recorded } from './topics-recorded.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @import { Sent } from '../parts/payload.js' */
/** @import { Message } from './topics-last.js' */
/** @typedef {Answer<'/topics/history'>['items'][number]} History */
/** @typedef {{ of: string, field: string }} Of */

const colors = ['data', 'warn', 'ink', 'tls'] // the chosen topic has the first

/** @param {string} topic @param {Record<string, any>} answers @param {Page} page */
export function message(topic, answers, page) {
  /** @type {Answer<'/topics'>['items'][number] | undefined} */
  const live = answers[`chosen ${topic}`]?.items[0]
  /** @type {Answer<'/retained'>['items'][number] | undefined} */
  const retained = answers[`retained ${topic}`]?.items[0]
  /** @type {Answer<'/topics/messages'>['items']} */
  const messages = answers[`messages ${topic}`]?.items ?? []
  const numbers = answers.top.history && loadNumbers(topic, answers, page)
  const past = numbers && lastRecorded(topic, numbers, page)
  // The list of topics has only the first kilobyte of a payload.
  const arrived = live && messages[0] ? { ...messages[0], since: messages[0].at } : live
  const mayBeSample = predatesOpening(topic, answers[`messages ${topic}`]?.items, page.memory)
  const { last, isRetained } = lastOf(arrived, past, retained, { mayBeSample })
  const { sent: whole, note } = last ? clear(topic, last, page) : { sent: undefined }
  // Only the last messages and the history have Sparkplug B decoded.
  /** @type {Sent[]} */
  const readable = [...messages, past].filter((it) => it?.sparkplug)
  /** @param {Sent} sent */
  const decodedOf = (sent) => readable.find((it) => isAlike(it, sent))
  const newest = last !== past && messages[0]?.sparkplug ? messages[0] : undefined
  const decoded = newest ?? (last && decodedOf(last))
  const shown = whole && (decoded ?? whole)
  const field = fieldOf(topic, answers, shown, numbers?.answer?.fields ?? [], page)
  const liveChart = chart(topic, field, answers, page)
  /** @param {string} field */
  const choose = (field) => page.choose({ field })
  return h(
    'section.message',
    { key: topic, ariaLabel: 'Message', made: page.memory.browsing === topic ? undefined : revealDetails },
    h('h2.mono.name', title(topic)),
    h(
      'p.soft',
      last
        ? [about(last, page), isRetained && ', retained', live && live.rate > 0 && `, ${rate(live.rate)}`]
        : answers[`chosen ${topic}`]
          ? 'This topic has no retained message, and nothing has arrived since you opened this page.'
          : '…',
    ),
    h(
      'div.tools',
      shown && formatChoice(shown, page),
      page.may('operate') &&
        !topic.startsWith('$SYS') && [
          retained &&
            button('Delete retained…', () => remove(topic, page), { class: 'danger small', key: 'one' }),
          // This filter also matches the topic itself.
          answers[`below ${topic}`]?.items.length > 0 &&
            button('Delete with subtopics…', () => remove(`${topic}/#`, page), {
              class: 'danger small',
              key: 'all',
            }),
        ],
    ),
    note && h('p.soft', note),
    shown && payload(shown, page.at.get('as'), { chosen: field, choose }),
    last && properties(last === past ? past : messages[0]),
    retained &&
      !isRetained &&
      stillRetained(topic, { ...retained, sparkplug: decodedOf(retained)?.sparkplug }, page),
    numbers ? recorded(topic, { field, liveChart, numbers }, answers, page) : liveChart,
    !(numbers && isListed(page.at)) && lastMessages(topic, messages, page),
    last && h('div.beside', readers(answers[`readers ${topic}`], page)),
  )
}

/**
 * Shows a topic's retained message when it is not the latest message.
 *
 * @param {string} topic
 * @param {Message} it
 * @param {Page} page
 */
function stillRetained(topic, it, page) {
  const { sent, note } = clear(topic, it, page, 'retained')
  return h(
    'section.retained',
    { key: 'retained' },
    h('h2', 'Retained message'),
    h('p.soft', about(it, page), '. New subscribers receive this message. ', note),
    payload(sent, page.at.get('as')),
  )
}

/** Formats a topic name, with all levels but the last dimmed. @param {string} topic */
function title(topic) {
  const cut = topic.lastIndexOf('/') + 1
  return [cut > 0 && h('span.soft', name(topic.slice(0, cut), 300)), name(topic.slice(cut), 300)]
}

/** @param {Message} it @param {Page} page */
const about = (it, page) => [
  `${bytes(it.size)}, `,
  it.since && `${age(it.since, page.now)} ago, `,
  `QoS ${it.qos}`,
  it.client_id && [', from ', namedClientLink(page, it.client_id)],
]

/** @param {Sent} sent @param {Page} page */
function formatChoice(sent, page) {
  const all = formats(sent)
  return options('Show as', formatAmong(all, page.at.get('as')), Object.keys(all), (as) =>
    page.choose({ as }),
  )
}

/**
 * The numeric field to chart: the one in the URL if the topic has it, or else the temperature in the history, or the
 * first in the payload.
 *
 * @param {string} topic
 * @param {Record<string, any>} answers
 * @param {Sent | undefined} shown the payload whose numbers can be clicked
 * @param {History[]} recordedLines
 * @param {Page} page
 * @returns {string | undefined}
 */
function fieldOf(topic, answers, shown, recordedLines, page) {
  /** @type {History[]} */
  const liveLines = answers[`history ${topic}`]?.items ?? []
  const all = [...recordedLines, ...liveLines].map((it) => it.field)
  const inPayload = shown ? [...fieldsOf(shown).keys()] : []
  const wanted = page.at.get('field')
  if (wanted !== null && (all.includes(wanted) || inPayload.includes(wanted))) return wanted
  if (recordedLines.some((it) => it.field === 'temperature')) return 'temperature'
  return inPayload.find((it) => all.includes(it)) ?? all[0]
}

/**
 * The fields of other topics that the URL adds to the chart for comparison.
 *
 * @param {URLSearchParams} at
 * @returns {{ of: string, field: string }[]}
 */
export function charts(at) {
  const all = parseJSON(at.get('with'))
  if (!Array.isArray(all)) return []
  return all.filter((it) => typeof it?.of === 'string' && typeof it?.field === 'string').slice(0, 3)
}

/** @param {string} topic @param {string | undefined} field @param {Record<string, any>} answers @param {Page} page */
function chart(topic, field, answers, page) {
  const others = charts(page.at)
  /** @type {Of[]} */
  const wanted = []
  if (field !== undefined) wanted.push({ of: topic, field })
  wanted.push(...others.filter((it) => it.of !== topic || it.field !== field))
  const lines = wanted.map((it, i) => {
    /** @type {History[] | undefined} */
    const known = (answers[`line ${JSON.stringify([it.of, it.field])}`] ?? answers[`history ${it.of}`])?.items
    const found = known?.find((line) => line.field === it.field)
    const points = (found?.points ?? []).map((point) => ({ ...point, at: Date.parse(point.at) }))
    return { ...it, color: colors[i], points }
  })
  const begin = Math.min(...lines.flatMap(({ points }) => points.slice(0, 1).map(({ at }) => at)))
  if (!Number.isFinite(begin))
    return (
      field === page.at.get('field') &&
      h('p.chart.soft.name', `The chart of ${name(field, 60)} starts with the next message.`)
    )
  const to = page.now.getTime()
  const from = Math.min(begin, to - 60_000)
  /** @type {number | undefined} */
  const moment = page.memory.moment
  /** The button that keeps a line for a comparison, or removes it. @param {Of} line */
  const toggle = ({ of, field }) => {
    const rest = others.filter((it) => it.of !== of || it.field !== field)
    if (rest.length < others.length)
      return linkButton('remove', () => keep(rest, page), { ariaLabel: `Remove ${name(of)} ${name(field)}` })
    const title = 'Keep this line and choose another topic'
    return others.length < 3 && linkButton('compare', () => keep(wanted, page), { title })
  }
  /** @param {number | undefined} at */
  const read = (at) => page.remember({ moment: at })
  return h(
    'section.chart',
    { key: 'chart' },
    h(
      'ul.legend',
      lines.map((line) =>
        h(
          'li',
          { key: `${line.of} ${line.field}`, '--color': `var(--${line.color})` },
          h('b.name', name(line.field || 'value', 60)),
          line.of !== topic && h('span.soft.mono.name', name(line.of, 60)),
          h('span', number(valueAt(line.points, moment ?? to))),
          toggle(line),
        ),
      ),
    ),
    h('m-lines', {
      data: { from, to, lines, format: number, read },
      ariaLabel: `${lines.map((it) => name(it.field || it.of, 60)).join(', ')} over ${span((to - from) / 1000)}`,
    }),
    h(
      'div.times',
      h('span', clock(new Date(from), true)),
      moment !== undefined && h('b', clock(new Date(moment), true)),
      h('span', 'now'),
    ),
  )
}

/** @param {Of[]} all @param {Page} page */
const keep = (all, page) => page.choose({ with: all.length ? JSON.stringify(all.slice(0, 3)) : '' })

/** @param {Answer<'/subscriptions'> | undefined} list @param {Page} page */
function readers(list, page) {
  const all = list?.items.filter((it) => it.client_id !== '$forward/history')
  return section(
    'Subscribers',
    all?.length === 0 && h('p.soft', 'No clients subscribe to this topic.'),
    h(
      'ul.events',
      all?.map((it) =>
        h(
          'li',
          { key: `${it.client_id} ${it.filter}` },
          namedClientLink(page, it.client_id),
          h('code.soft.name', name(it.filter, 80)),
          h('small.soft', `QoS ${it.qos}`),
        ),
      ),
    ),
    list?.next && h('p.soft', 'And more.'),
  )
}

/** Shows what would be deleted, and asks. @param {string} filter @param {Page} page */
async function remove(filter, page) {
  /** @type {{ count: number, bytes: number, some: string[], as_of: string } | undefined} */
  const gone = await page.act('DELETE', address('/retained', { filter, dry_run: true }))
  if (!gone) return
  if (!gone.count) return page.say('There are no retained messages here.')
  dialog({
    title: `Delete ${plural(gone.count, 'retained message')}?`,
    action: 'Delete',
    danger: true,
    content: () => [
      h(
        'ul.mono.gone',
        gone.some.slice(0, 8).map((it) => h('li.name', name(it, 100))),
        gone.count > 8 && h('li.soft', `and ${count(gone.count - 8)} more`),
      ),
      h(
        'p',
        `${bytes(gone.bytes)} in total. New subscribers will not receive ${gone.count === 1 ? 'it' : 'them'}. You cannot undo this.`,
      ),
    ],
    async run() {
      const done = await page.act('DELETE', address('/retained', { filter, as_of: gone.as_of }))
      const kept = done?.newer ? ` Kept ${count(done.newer)} that arrived after the count.` : ''
      if (done) page.say(`Deleted ${plural(done.count, 'retained message')}.${kept}`)
      return done !== undefined
    },
  })
}
