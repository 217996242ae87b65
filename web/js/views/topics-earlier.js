// The earlier messages of the chosen topic: their number, a list in pages, export and replay.
import { address, get, later } from '../api.js'
import { h } from '../dom.js'
import { count, name, plural } from '../format.js'
import { button, field } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { download } from '../parts/download.js'
import { pager } from '../parts/pager.js'
import { messageList } from './topics-history.js'
import { isReversed, periodInWords, selectionOf } from './topics-period.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @import { Selection } from './topics-period.js' */
/** @typedef {Answer<'/messages'>} List */
/** @typedef {{ count: number, filter: string, from?: string, to?: string, incomplete?: string }} Replayed */

const perPage = 20
const shownBytes = 8192 // of each payload
const small = { class: 'small' }

/** Whether the list is open. @param {URLSearchParams} at */
export const isListed = (at) => at.has('list')

/** The name of an answer contains its topic and period, so that it never appears for others. @param {string} what @param {Selection} selection */
const nameOf = (what, selection) => address(what, selection)

/** @param {string} topic @param {URLSearchParams} at */
export function earlierQueries(topic, at) {
  if (isReversed(at)) return {}
  const selection = selectionOf(topic, at)
  const newest = { ...selection, newest_first: true }
  const list = { limit: perPage, payload: shownBytes, decode: true, cursor: at.get('cursor') }
  return {
    [nameOf('total', selection)]: later(get('/messages', { ...newest, total: true, limit: 1, payload: 1 })),
    ...(isListed(at) && { [nameOf('list', selection)]: later(get('/messages', { ...newest, ...list })) }),
  }
}

/**
 * The answer with the number of messages in the period, and the newest of them.
 *
 * @param {string} topic
 * @param {Record<string, any>} answers
 * @param {URLSearchParams} at
 * @returns {List | undefined}
 */
export const totalOf = (topic, answers, at) => answers[nameOf('total', selectionOf(topic, at))]

/** @param {string} topic @param {Record<string, any>} answers @param {Page} page */
export function earlier(topic, answers, page) {
  const selection = selectionOf(topic, page.at)
  const { total, excluded } = totalOf(topic, answers, page.at) ?? {}
  if (excluded && !total) return h('p.soft', 'The history does not record this topic.')
  const listed = isListed(page.at)
  const toggle = () => page.choose({ list: listed ? '' : 1, cursor: '' })
  /** @param {string} format */
  const save = (format) =>
    download(page, address('/messages/export', { ...selection, format }), `messages.${format}`)
  return [
    excluded && h('p.soft', 'The history no longer records this topic.'),
    h(
      'div.tools',
      { key: 'actions' },
      h('span.soft', total === undefined ? '…' : `${plural(total, 'message')} ${periodInWords(page.at)}`),
      (Boolean(total) || listed) &&
        button(listed ? 'Hide the list' : 'List messages', toggle, {
          ...small,
          ariaExpanded: String(listed),
        }),
      Boolean(total) && [
        button('Export CSV', () => save('csv'), small),
        button('Export JSON lines', () => save('jsonl'), small),
        page.may('operate') && button('Replay…', () => replay(selection, page), small),
      ],
    ),
    listed && pageOfList(selection, answers[nameOf('list', selection)], total ?? 0, page),
  ]
}

/** @param {Selection} selection @param {List | undefined} list @param {number} total @param {Page} page */
function pageOfList(selection, list, total, page) {
  if (!list) return false
  const cursor = page.at.get('cursor') ?? ''
  /** For each cursor, the one of the page before it. @type {Record<string, string>} */
  const newer = (page.memory.newerPage ??= {})
  const older = list.next
  if (older && older !== cursor) newer[older] ??= cursor
  const number = cursor ? Number(page.at.get('page')) || 2 : 1
  const pages = Math.max(number + (older ? 1 : 0), Math.ceil(total / perPage))
  const turns = {
    Newest: cursor !== '' && { cursor: '', page: '' },
    Newer: cursor !== '' && { cursor: newer[cursor] ?? '', page: number - 1 },
    Older: older !== undefined && { cursor: older, page: number + 1 },
  }
  return h(
    'div.history',
    { key: 'list' },
    pager('messages', `Page ${count(number)} of ${count(pages)}`, turns, page),
    messageList(selection.filter, list.items, address('earlier', { ...selection, cursor }), page),
  )
}

/** Counts the messages afresh, and replays exactly those on confirmation. @param {Selection} selection @param {Page} page */
async function replay(selection, page) {
  /** @type {Replayed | undefined} */
  const plan = await page.act(
    'POST',
    address('/messages/replay', { ...selection, prefix: 'replay', dry_run: true }),
  )
  if (!plan) return
  if (!plan.count) return page.say('There are no messages in this period.')
  const counted = { filter: selection.filter, from: plan.from, to: plan.to, count: plan.count }
  /** How many messages were replayed so far, while the replay runs. @type {number | undefined} */
  let sent
  /** @param {number | undefined} n */
  function show(n) {
    sent = n
    shown.redraw()
  }
  const shown = dialog({
    title: `Replay ${plural(plan.count, 'message')}?`,
    action: 'Replay',
    content: () => [
      field(
        'Prefix',
        h('input.mono', {
          name: 'prefix',
          defaultValue: 'replay',
          required: true,
          readOnly: sent !== undefined,
        }),
      ),
      h(
        'p',
        'Messages are republished under this topic prefix at 1,000 per second, without the retain flag.',
      ),
      sent !== undefined && [
        h('progress', { max: plan.count, value: sent, ariaLabel: 'Replayed messages' }),
        h('p', `Replayed ${count(sent)} of ${count(plan.count)}. Cancel stops the replay.`),
      ],
    ],
    async run(values) {
      const path = address('/messages/replay', { ...counted, prefix: String(values.get('prefix')) })
      show(0)
      /** @type {Replayed | undefined} */
      const done = await page.act('POST', path, undefined, (part) => show(part.count), shown.closed)
      const doubt = done?.incomplete ? ` Incomplete: ${done.incomplete}.` : ''
      if (done) page.say(`Replayed ${plural(done.count, 'message')} to ${name(done.filter)}.${doubt}`)
      else if (shown.closed.aborted)
        page.say(`Stopped the replay after about ${count(sent ?? 0)} of ${plural(plan.count, 'message')}.`)
      show(undefined)
      return done !== undefined
    },
  })
}
