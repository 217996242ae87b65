// The payload of a tracked message. Outcomes have no payloads, so it comes from the history.
import { address, between, explain } from '../api.js'
import { h } from '../dom.js'
import { asSentence } from '../format.js'
import { clear } from '../parts/keys.js'
import { payload } from '../parts/payload.js'
import { ask, every } from '../parts/question.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @import { Message } from './rollout.js' */

const shownBytes = 2048

/** @param {Message} it @param {Page} page */
export function command({ topic, published, sender }, page) {
  const at = Date.parse(published)
  const path = address('/messages', { filter: topic, ...between(at, at + 1), payload: shownBytes, limit: 10 })
  const isNew = page.now.getTime() - at < 60_000 // the history may still be writing it
  const { answer } = ask(page, path, isNew && every(2, page), 'command')
  if (!answer) return h('p.soft', '…')
  if (answer.detail) return h('p.soft', 'The payload is unknown. ', asSentence(explain(answer)))
  /** @type {Answer<'/messages'>['items']} */
  const candidates = answer.items.filter(
    (/** @type {{ client_id?: string }} */ it) => it.client_id === sender,
  )
  if (!candidates.length)
    return h('p.soft', 'The payload is unknown, because the history does not have this message.')
  if (candidates.length > 1)
    return h(
      'p.soft',
      'The payload is unknown, because its sender published several messages in that millisecond.',
    )
  const { sent, note } = clear(topic, candidates[0], page, 'clear command')
  return [note && h('p.soft', note), payload(sent)]
}
