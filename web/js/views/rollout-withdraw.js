// The dialog that withdraws tracked messages from all queues.
import { address } from '../api.js'
import { h } from '../dom.js'
import { count, name, plural } from '../format.js'
import { checkbox } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'

/** @import { Params } from '../api.js' */
/** @import { components } from '../openapi.js' */
/** @import { Page } from '../view.js' */
/** @import { Selection } from './rollout.js' */
/** @typedef {components['schemas']['WithdrawnTracked']} Withdrawn */

/** @param {number} n */
const messages = (n) => plural(n, 'waiting message')
/** @param {number} n */
const copies = (n) => plural(n, 'retained copy', 'retained copies')

/** The sentences about messages that may arrive all the same. @param {Withdrawn} it */
const caveats = ({ uncertain, underway, untracked = 0 }) => [
  untracked > 0 && `${plural(untracked, 'copy is', 'copies are')} not tracked, and may still wait.`,
  uncertain > 0 && `${count(uncertain)} of the waiting messages may have arrived already.`,
  underway > 0 &&
    `${plural(underway, 'message is', 'messages are')} already on the way, and cannot be withdrawn.`,
]

/** @param {(string | false)[]} sentences */
const joined = (sentences) => sentences.filter(Boolean).join(' ')

/** @param {Withdrawn} it */
const retainedCopies = ({ retained, retained_topics: topics = [] }) => [
  h(
    'p',
    `This deletes ${copies(retained)}, so that later subscribers get none. Current subscribers are not told.`,
  ),
  h(
    'ul.retained-topics',
    { tabIndex: topics.length > 5 ? 0 : undefined, ariaLabel: 'Topics of the retained copies' },
    topics.map((topic) => h('li', h('code.name', name(topic)))),
    retained > topics.length && h('li', `and ${count(retained - topics.length)} more`),
  ),
  checkbox(' Keep the retained copies', { name: 'keep_retained' }),
]

/** Shows what a withdrawal would do, and asks. @param {Selection} selection @param {string} topic @param {Page} page */
export async function withdrawRest(selection, topic, page) {
  /** @param {Params} how @returns {Promise<Withdrawn | undefined>} */
  const withdraw = (how) => page.act('DELETE', address('/outcomes/waiting', { ...selection, ...how }))
  const found = await withdraw({ dry_run: true })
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
        ...caveats(found),
        selection.filter &&
          'Tracked messages that arrive on these topics before you confirm are withdrawn too.',
      ].map((sentence) => sentence && h('p', sentence)),
      found.retained > 0 && retainedCopies(found),
      h('p', 'You cannot undo this.'),
    ],
    async run(form) {
      const done = await withdraw({ keep_retained: form.has('keep_retained') })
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
