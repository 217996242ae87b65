// The line that says what became of the message that was last published from this view.
import { get, later } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { linkButton } from './controls.js'
import { fate, tally } from './outcome.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {{ topic: string, id?: string, warning?: string }} Sent a message without an ID was not tracked */

/** @param {Sent} sent @param {Page} page */
export const rememberSent = (sent, page) => page.remember({ sent })

/** The query that lastSent needs. @param {Record<string, any>} memory */
export const lastSentNeeds = ({ sent }) => ({
  ...(Boolean(sent?.id) && { sent: later(get('/outcomes/messages', { id: sent.id })) }),
})

/** @param {{ sent?: Answer<'/outcomes/messages'> }} answers @param {Page} page */
export function lastSent(answers, page) {
  /** @type {Sent | undefined} */
  const sent = page.memory.sent
  if (!sent) return null
  const counts = answers.sent?.items.find(({ id }) => id === sent.id) // the answer may be about the message before
  const unknown = sent.id ? fate({}) : `Not tracked, so its outcome is unknown. ${sent.warning ?? ''}`
  return h(
    'div.last-sent',
    { key: 'last sent', role: 'status', class: !sent.id && 'untracked' },
    h('p', 'Published to ', h('code.name', name(sent.topic, 120))),
    h('p', counts ? tally(counts) : unknown),
    sent.id && h('a', { href: page.link('rollout', { id: sent.id }) }, 'Show recipients'),
    linkButton('Dismiss', () => page.remember({ sent: undefined })),
  )
}
