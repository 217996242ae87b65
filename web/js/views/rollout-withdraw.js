// The dialog that withdraws tracked messages from all queues.
import { address } from '../api.js'
import { h } from '../dom.js'
import { count, name, plural } from '../format.js'
import { dialog } from '../parts/dialog.js'

/** @import { components } from '../openapi.js' */
/** @import { Page } from '../view.js' */
/** @import { Selection } from './rollout.js' */
/** @typedef {components['schemas']['WithdrawnTracked']} Withdrawn */

/** @param {number} n */
const messages = (n) => plural(n, 'waiting message')
/** @param {number} n */
const copies = (n) => plural(n, 'retained copy', 'retained copies')

/** The sentences about messages that may arrive all the same. @param {Withdrawn} it */
const caveats = ({ uncertain, underway }) => [
  uncertain > 0 && `${count(uncertain)} of the waiting messages may have arrived already.`,
  underway > 0 &&
    `${plural(underway, 'message is', 'messages are')} already on the way, and cannot be withdrawn.`,
]

/** @param {(string | false)[]} sentences */
const joined = (sentences) => sentences.filter(Boolean).join(' ')

/** Shows what a withdrawal would do, and asks. @param {Selection} selection @param {string} topic @param {Page} page */
export async function withdrawRest(selection, topic, page) {
  /** @param {boolean} dry_run @returns {Promise<Withdrawn | undefined>} */
  const withdraw = (dry_run) => page.act('DELETE', address('/outcomes/waiting', { ...selection, dry_run }))
  const found = await withdraw(true)
  if (!found) return
  if (!found.count && !found.retained) {
    page.say(joined(['Nothing waits in a queue.', ...caveats(found)]))
    return
  }
  dialog({
    title: 'Withdraw the rest?',
    action: 'Withdraw',
    danger: true,
    content: () => [
      h('p', h('code.soft.name', name(topic, 120))),
      [
        found.count > 0 && `This removes ${messages(found.count)}.`,
        found.retained > 0 &&
          `This deletes ${copies(found.retained)}, so that later subscribers get none. Current subscribers are not told.`,
        ...caveats(found),
        selection.filter &&
          'Tracked messages that arrive on these topics before you confirm are withdrawn too.',
        'You cannot undo this.',
      ].map((sentence) => sentence && h('p', sentence)),
    ],
    async run() {
      const done = await withdraw(false)
      if (!done) return false
      page.say(
        joined([
          `Withdrew ${messages(done.count)}.`,
          done.retained > 0 && `Deleted ${copies(done.retained)}.`,
          ...caveats(done),
        ]),
      )
      return true
    },
  })
}
