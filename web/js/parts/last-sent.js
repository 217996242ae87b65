// The line that says what became of the message that was last published from this view.
import { get, later } from '../api.js'
import { h } from '../dom.js'
import { asSentence, name } from '../format.js'
import { linkButton } from './controls.js'
import { fate, tally } from './outcome.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/**
 * @typedef {object} Sent
 * @property {string} topic
 * @property {string} [id] absent if the message was not tracked
 * @property {string} [warning]
 * @property {string} [device] the ID of the device from whose page it was sent
 * @property {string} [absence] why that device was no recipient
 * @property {string} [response] of the device
 */

const mostClients = 3 // of one device

/** @param {Sent} sent @param {Page} page */
export const rememberSent = (sent, page) => page.remember({ sent })

/** The query that lastSent needs. @param {Record<string, any>} memory */
export const lastSentNeeds = ({ sent }) => ({
  ...(Boolean(sent?.id) && {
    sent: later(get('/outcomes/rollout', { id: sent.id, match: sent.device, limit: mostClients })),
  }),
})

/** @param {{ sent?: Answer<'/outcomes/rollout'> }} answers @param {Page} page @param {string} [device] whose page this is */
export function lastSent(answers, page, device) {
  /** @type {Sent | undefined} */
  const sent = page.memory.sent
  if (!sent || sent.device !== device) return null
  return h(
    'div.last-sent',
    { key: 'last sent', role: 'status', class: !sent.id && 'untracked' },
    h('p', 'Published to ', h('code.name', name(sent.topic, 120))),
    h('p', outcomeOf(sent, answers.sent)),
    sent.response !== undefined && h('p', 'Response: ', h('code.name', name(sent.response, 500) || 'empty')),
    sent.id && h('a', { href: page.link('rollout', { id: sent.id }) }, 'Show recipients'),
    linkButton('Dismiss', () => page.remember({ sent: undefined })),
  )
}

/** @param {Sent} sent @param {Answer<'/outcomes/rollout'> | undefined} rollout */
function outcomeOf({ id, warning = '', device, absence }, rollout) {
  if (!id) return `Not tracked, so its outcome is unknown. ${warning}`
  if (!rollout || rollout.items.some((it) => it.id !== id)) return fate({}) // it is about the message before
  if (!device) return tally({ ...rollout.counts, withdrawn: rollout.withdrawn })
  if (rollout.items.length) return rollout.items.map((it) => [fate(it), ' '])
  return absence ? asSentence(`This device was no recipient: ${absence}`) : fate({})
}
