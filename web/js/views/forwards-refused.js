// The messages that a destination refuses: the one at which a sink is stuck, and the dead letters.
import { address } from '../api.js'
import { h } from '../dom.js'
import { count, name, oneLine } from '../format.js'
import { change } from '../parts/access.js'
import { button } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { deadLetters } from '../parts/forward.js'
import { time } from '../parts/time.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/forwards'>['items'][number]} Forward */
/** @typedef {NonNullable<Forward['stuck']>} Stuck */

/** The API cuts a payload at this many bytes. */
const listedBytes = 1000

/**
 * Shows the beginning of a payload, and its size if that is not all of it.
 *
 * @param {Pick<Stuck, 'payload' | 'payload_base64' | 'size'>} it
 * @param {number} most characters
 */
export function payloadOf({ payload = '', payload_base64: binary, size }, most) {
  if (size === 0) return h('p.soft', 'No payload')
  if (binary) return h('p.soft', `${count(size)} bytes of binary data`)
  const isCut = payload.length > most || size > listedBytes
  return [
    h('p', h('code.name', oneLine(payload, most))),
    isCut && h('p.small.soft', `The beginning of ${count(size)} bytes`),
  ]
}

/** @param {Stuck} it @param {Page} page @param {number} most characters of the payload */
const message = (it, page, most, lead = '') => [
  h(
    'p.name',
    lead,
    h('b', name(it.topic, most)),
    it.client_id && ` from ${name(it.client_id)}`,
    ', published ',
    time(it.time, page.now),
  ),
  payloadOf(it, most),
]

/** Shows the message at which a sink waits, if there is one. @param {Forward} it @param {Page} page */
export function stuckMessage({ name: forward, stuck, first }, page) {
  const waiting = stuck ?? first
  if (!waiting) return undefined
  return h(
    'div.stuck',
    { key: waiting.id },
    message(waiting, page, 200, stuck ? 'Stuck at ' : 'First in the queue: '),
    page.may('operate') &&
      h(
        'p',
        button('Skip…', () => askToSkip(forward, waiting, page)),
      ),
  )
}

/** @param {string} forward @param {Stuck} stuck @param {Page} page */
const askToSkip = (forward, stuck, page) =>
  dialog({
    title: 'Skip this message?',
    action: 'Skip',
    content: () => [
      message(stuck, page, listedBytes),
      h('p', `It moves to the dead-letter queue of ${name(forward)}, where you can retry or discard it.`),
    ],
    run() {
      const path = address('/forwards/{forward}/skip', { forward, id: stuck.id })
      return change(page, 'Moved the message to the dead-letter queue.', 'POST', path)
    },
  })

/** Counts the dead letters afresh, and offers to discard those and no later ones. @param {string} forward @param {Page} page */
export async function askToDiscard(forward, page) {
  /** @type {Answer<'/forwards/{forward}/rejected'> | undefined} */
  const now = await page.act('GET', address('/forwards/{forward}/rejected', { forward, count: 1 }))
  if (!now) return
  if (!now.items.length) return page.say('The dead-letter queue is empty.')
  const path = address('/forwards/{forward}/discard', { forward, count: now.total, oldest: now.items[0].id })
  dialog({
    title: `Discard ${deadLetters(now.total)}?`,
    action: 'Discard',
    danger: true,
    content: () => h('p', `${name(forward)} will never deliver what you discard. You cannot undo this.`),
    async run() {
      /** @type {{ discarded: number } | undefined} */
      const answer = await page.act('POST', path)
      if (answer) page.say(`Discarded ${deadLetters(answer.discarded)}.`)
      return answer !== undefined
    },
  })
}

/** @param {string} forward @param {Page} page */
export async function retryAll(forward, page) {
  /** @type {{ retried: number } | undefined} */
  const answer = await page.act('POST', address('/forwards/{forward}/retry', { forward }))
  if (!answer) return
  page.say(`Queued ${deadLetters(answer.retried)} again. Any that are still refused will return here.`)
  page.choose({ offset: '' })
}
