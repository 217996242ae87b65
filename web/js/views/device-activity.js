// The messages, commands, connections and problems of a device, the newest first.
import { address, explain } from '../api.js'
import { h, svg } from '../dom.js'
import { asSentence, bytes, name, oneLine, plural, span } from '../format.js'
import { namedClientLink } from '../parts/client-name.js'
import { withCode } from '../parts/code.js'
import { field, linkButton, select } from '../parts/controls.js'
import { host, sentence, valueList } from '../parts/device.js'
import { dialog } from '../parts/dialog.js'
import { download } from '../parts/download.js'
import { options } from '../parts/head.js'
import { fate, tally } from '../parts/outcome.js'
import { ask, every } from '../parts/question.js'
import { shape } from '../parts/state.js'
import { time } from '../parts/time.js'
import { dateOf, timeField } from '../parts/time-field.js'
import { block } from './device-block.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @import { Device } from './device.js' */
/** @typedef {Answer<'/devices/{device}/activity'>} Activity */
/** @typedef {Activity['items'][number]} Entry */

const kinds = ['All', 'Messages', 'Connections', 'Problems']
const longestPayload = 1024 // bytes that the API gives
const few = 10
const most = 200 // entries on the page

/** @param {Device} it @param {unknown} lastSent changes with the outcome of a message from this page @param {Page} page */
export function activity(it, lastSent, page) {
  const kind = kinds.find((one) => one.toLowerCase() === page.at.get('activity')) ?? 'All'
  const at = dateOf(page.at.get('at'))?.toISOString()
  const list = address('/devices/{device}/activity', { device: it.id, show: kind.toLowerCase(), at })
  if (page.memory.listed?.list !== list) page.memory.listed = { list, limit: few, cursor: '' }
  /** @type {{ limit: number, cursor: string, last?: Activity }} the last answer stays while a longer one is on its way */
  const listed = page.memory.listed
  const path = `${list}&${new URLSearchParams({ limit: String(listed.limit), ...(listed.cursor && { cursor: listed.cursor }) })}`
  const basis = JSON.stringify([
    every(10, page),
    it.state,
    it.since,
    it.problem?.count,
    it.waiting,
    lastSent,
    listed.limit === few && it.messages,
  ])
  const { answer } = ask(page, path, basis, 'activity')
  if (answer?.items) listed.last = answer
  const { items, next, history, incomplete } = listed.last ?? {}
  /** @param {Partial<typeof listed>} change */
  const turn = (change) => page.remember({ listed: { ...listed, ...change } })
  const older = () =>
    turn(listed.limit < most ? { limit: Math.min(most, listed.limit * 4) } : { cursor: next })
  return block(
    'activity',
    'Activity',
    options('Activity', kind, kinds, (one) => page.choose({ activity: one.toLowerCase() })),
    h('div.back', { key: `back ${it.id}` }, timeField('Go back to', 'at', page, { isEnd: true })),
    items &&
      h(
        'ol',
        withKeys(items).map(([key, entry]) =>
          h('li', { key }, time(entry.at, page.now), line(entry, it, page)),
        ),
      ),
    answer?.detail
      ? h('p.note', withCode(explain(answer)))
      : !items?.length &&
          h('p.note', items ? (at ? 'No activity up to that time.' : 'No recent activity.') : '…'),
    h(
      'p.note.links',
      { key: 'links' },
      next && linkButton('Show older', older, { key: 'older' }),
      listed.cursor && linkButton('Show newest', () => turn({ limit: few, cursor: '' }), { key: 'newest' }),
      history && linkButton('Export…', () => exportMessages(it, items ?? [], page), { key: 'export' }),
      incomplete && h('span', asSentence(name(incomplete, 300))),
      history === false && h('span', 'Earlier messages are unavailable because the history is off.'),
    ),
  )
}

/**
 * Gives each entry a key of its own, so that an opened payload stays with its message when newer ones arrive.
 *
 * @param {Entry[]} entries
 * @returns {[string, Entry][]}
 */
const withKeys = (entries) =>
  entries.map((it, i) => [`${it.at} ${entries.findLastIndex(({ at }) => at === it.at) - i}`, it])

/**
 * Opens the export dialog. The history is exported by topic rather than by device, so the dialog suggests a filter
 * that covers the messages shown.
 *
 * @param {Device} it
 * @param {Entry[]} shown
 * @param {Page} page
 */
function exportMessages(it, shown, page) {
  const [first = [it.topic ?? it.name], ...others] = shown.flatMap(({ topic }) =>
    topic ? [topic.split('/')] : [],
  )
  const levels = first.map((level, i) => (others.every((other) => other[i] === level) ? level : '+'))
  const filter = [
    ...levels.slice(0, Math.min(first.length, ...others.map((other) => other.length))),
    '#',
  ].join('/')
  dialog({
    title: 'Export messages',
    action: 'Export',
    content: () => [
      field(
        'Topics',
        h('input.mono', { name: 'filter', defaultValue: filter, required: true, spellcheck: false }),
      ),
      h('p.soft', 'The export contains all messages on these topics, including messages from other clients.'),
      field('From the last', select({ '24h': 'day', '7d': 'week', '31d': 'month' }, { name: 'since' })),
      field('Format', select({ csv: 'CSV', jsonl: 'JSON lines' }, { name: 'format' })),
    ],
    run(form) {
      const params = Object.fromEntries([...form].map(([key, value]) => [key, String(value)]))
      return download(page, address('/messages/export', params), `messages.${params.format}`)
    },
  })
}

const sent = svg(
  'svg',
  { viewBox: '0 0 16 16', class: 'shape soft', role: 'img', ariaLabel: 'Sent' },
  svg('path', { d: 'M8 13V3M4.5 6.5L8 3l3.5 3.5' }),
)

const received = svg(
  'svg',
  { viewBox: '0 0 16 16', class: 'shape', role: 'img', ariaLabel: 'To the device' },
  svg('path', { d: 'M8 3v10M4.5 9.5L8 13l3.5-3.5' }),
)

/** Inserts line-break opportunities after slashes and commas, for long topics and JSON. @param {string} text */
const wrapping = (text) => text.split(/(?<=[/,])/).map((part) => [part, h('wbr')])

/** A payload without its line breaks. @param {{ payload?: string, payload_base64?: string, size?: number }} it */
export const payloadLine = ({ payload, payload_base64: binary, size = 0 }) =>
  payload
    ? h('code.name', wrapping(oneLine(payload, longestPayload)), size > longestPayload && '…')
    : h('span.soft', binary ? `${bytes(size)}, binary` : 'empty')

/** @param {Entry} it @param {Page} page */
const topicLink = ({ topic = '' }, page) =>
  h('a.mono.soft.name', { href: page.link('topics', { topic }) }, wrapping(name(topic, 120)))

/** A message with fields shows its main values, and its payload on request. @param {Entry} it @param {Page} page */
function message(it, page) {
  if (!it.values) return h('p.sent', topicLink(it, page), ' ', payloadLine(it))
  const values = valueList(it.values, new Date(it.at)) // the row has the time, so no value needs its age
  return h('div.sent', topicLink(it, page), h('details', h('summary', values), payloadLine(it)))
}

/** A command with its sender, and what became of it. @param {Entry} it @param {Device} device @param {Page} page */
function command(it, device, page) {
  const sender = it.client_id && [' from ', it.own ? 'Myelin' : namedClientLink(page, it.client_id)]
  const outcome = it.counts ? tally(it.counts) : fate(it)
  return h(
    'p.sent',
    h('span', h('b', 'Command'), sender),
    ' ',
    topicLink(it, page),
    ' ',
    it.no_payload ? h('span.soft', 'payload unknown') : payloadLine(it),
    ' ',
    h(
      'span.outcome',
      it.message_id ? h('a', { href: page.link('rollout', { id: it.message_id }) }, outcome) : outcome,
      device.type === 'zigbee' && it.recipient && h('span.soft', ' at the gateway'),
    ),
  )
}

/** When a series of failures began, unless that was in the same minute. @param {Entry} it @param {Page} page */
const since = ({ first, at }, page) =>
  first && Date.parse(at) - Date.parse(first) >= 60_000 && [' since ', time(first, page.now)]

/** Messages or subscriptions that were denied, rejected or dropped. @param {Entry} it @param {Page} page */
function failure(it, page) {
  const noun = it.action === 'subscribe' ? 'subscription' : 'message'
  const isRefusal = it.kind === 'dropped' && it.reason === 'rejected' // the device has answered with an error code
  return h(
    'p',
    h('b', `${plural(it.count ?? 1, noun)} ${isRefusal ? 'refused' : it.kind}`),
    it.kind === 'dropped' && (isRefusal ? ' by the device' : ' on the way to the device'),
    since(it, page),
    it.kind !== 'denied' && !isRefusal && ` (${it.reason})`,
    it.topic ? [': ', topicLink(it, page), it.other_topics && ' and other topics'] : '.',
  )
}

/** @param {Entry} it @param {Device} device @param {Page} page */
function line(it, device, page) {
  if (it.kind === 'message') return [sent, message(it, page)]
  if (it.kind === 'command') return [received, command(it, device, page)]
  const from = it.address && [' from ', h('span.name', name(host(it.address)))]
  const as = it.client_id && it.client_id !== device.name && [' as ', h('span.name', name(it.client_id, 60))]
  if (it.kind === 'connected')
    return [
      shape('ok'),
      h(
        'p',
        h('b', 'Connected'),
        as,
        from,
        it.offline_for ? `, after ${span(it.offline_for)} offline.` : '.',
      ),
    ]
  if (it.kind === 'disconnected')
    return [
      shape(it.broken ? 'warning' : 'offline'),
      h(
        'p',
        h('b', 'Went offline'),
        device.group && as,
        it.cause && [': ', h('span.name', name(it.cause, 300))],
        '.',
        it.payload_in !== undefined &&
          h('span.soft', ` Payloads: ${bytes(it.payload_in)} sent, ${bytes(it.payload_out ?? 0)} received.`),
      ),
    ]
  if (it.kind !== 'refused') return [shape('warning'), failure(it, page)]
  return [
    shape('warning'),
    h(
      'p',
      h('b', 'Refused', (it.count ?? 1) > 1 && ` ${plural(it.count ?? 0, 'time')}`),
      from,
      since(it, page),
      '. ',
      h('span.name', { title: it.reason }, sentence(it.text ?? it.reason ?? '')),
    ),
  ]
}
