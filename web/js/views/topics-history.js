// Lists of the chosen topic's messages, each with what it has changed.
import { difference } from '../difference.js'
import { h } from '../dom.js'
import { bytes, count, day, name, oneLine, shortName, withoutColors } from '../format.js'
import { clear } from '../parts/keys.js'
import { clientName, namedClientLink } from '../parts/client-name.js'
import { isCut, payload } from '../parts/payload.js'
import { exact } from '../parts/time.js'

/** @import { Answer } from '../api.js' */
/** @import { Change } from '../difference.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/topics/messages'>['items'][number]} Message */

const mostChanges = 6 // of one message

/** The MQTT 5 properties of a message. @param {Message | undefined} it */
export const properties = (it) =>
  it?.properties &&
  h(
    'dl.facts.properties',
    { ariaLabel: 'Properties' },
    it.properties.map((one) =>
      h(
        'div',
        h('dt.name', { class: one.user ? 'mono' : '' }, name(one.name)),
        h('dd.name.mono', name(one.value, 2000)),
      ),
    ),
  )

/** The messages that have arrived while the topic is open. @param {string} topic @param {Message[]} latest @param {Page} page */
export const lastMessages = (topic, latest, page) =>
  latest.length > 0 &&
  h(
    'section.history',
    { key: 'history' },
    h('h2', 'Recent messages'),
    h('p.soft', 'Messages are collected while the topic is open.'),
    messageList(topic, latest, `recent ${topic}`, page),
  )

/**
 * Lists messages, the newest first. The list is frozen while a message is expanded.
 *
 * @param {string} topic
 * @param {Message[]} latest
 * @param {string} list says which messages these are; a frozen list is dropped when that changes
 * @param {Page} page
 */
export function messageList(topic, latest, list, page) {
  if (page.memory.reading?.list !== list) page.memory.reading = undefined
  /** @type {{ all: Message[], index: number } | undefined} */
  const open = page.memory.reading
  const all = open?.all ?? latest
  return h(
    'ol',
    all.map((it, index) => {
      const chosen = open?.index === index
      const click = () => page.remember({ reading: chosen ? undefined : { list, all, index } })
      const date = new Date(it.at)
      return h(
        'li',
        h(
          'button',
          { type: 'button', ariaExpanded: String(chosen), click },
          h('div', date.toDateString() !== page.now.toDateString() && `${day(date)} `, exact(date)),
          h(
            'span',
            changes(all[index + 1], it),
            it.client_id && h('small.soft.name', `from ${shortName(clientName(page, it.client_id), 60)}`),
          ),
        ),
        chosen && details(topic, it, page),
      )
    }),
  )
}

/** @param {Message | undefined} before @param {Message} it */
function changes(before, it) {
  const text = it.sparkplug ?? it.payload
  const value = h('code.name', text ? oneLine(text, 80) : bytes(it.size))
  const all = before && !isCut(before) && !isCut(it) ? difference(before, it) : []
  if (!all.length) return value
  return [
    all.slice(0, mostChanges).map(change),
    all.length > mostChanges && h('span.soft', `and ${count(all.length - mostChanges)} more`),
  ]
}

/** @param {Change} it */
const change = ({ field, before, after }) =>
  h(
    'code',
    field && [h('span.soft.name', name(field, 60)), ' '],
    before === undefined ? 'added ' : h('del.name', name(withoutColors(before), 60) || 'empty'),
    before !== undefined && (after === undefined ? ' removed' : ' → '),
    after !== undefined && h('ins.name', name(withoutColors(after), 60) || 'empty'),
  )

/** @param {string} topic @param {Message} it @param {Page} page */
function details(topic, it, page) {
  const { sent, note } = clear(topic, it, page, 'earlier')
  return h(
    'div',
    h(
      'p.soft',
      `${bytes(it.size)}, QoS ${it.qos}`,
      it.client_id && [', from ', namedClientLink(page, it.client_id)],
      '. The list is paused until you close this message.',
    ),
    note && h('p.soft', note),
    payload(sent),
    properties(it),
  )
}
