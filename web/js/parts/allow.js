// The topics that a device was denied, and the dialog that allows them.
import { address } from '../api.js'
import { h } from '../dom.js'
import { name, plural } from '../format.js'
import { button } from './controls.js'
import { dialog } from './dialog.js'
import { shape } from './state.js'
import { ago } from './time.js'

/** @import { Page } from '../view.js' */
/** @typedef {{ action: string, topic: string, rule?: string, will?: boolean, last?: string }} Topic */
/** @typedef {{ messages?: number, topics?: Topic[], suggestions?: { action: string, filter: string }[] }} Denied */
/** @typedef {{ id: string, name: string, user?: string, stored?: boolean, denied?: Denied }} Device */

/**
 * Whether a topic was denied only because no rule matched. A new rule cannot override an explicit denial.
 *
 * @param {Topic} it
 */
const withoutRule = (it) => !it.rule || it.rule === 'no rule'

/** Sorts denied topics by name, so that the list stays still while the device retries. @param {Topic[]} all */
const inOrder = (all) =>
  all.toSorted((a, b) => a.topic.localeCompare(b.topic) || a.action.localeCompare(b.action))

/** Shows a topic, and whether the device tried to publish, subscribe or set a will. @param {Topic} it */
const topicUse = ({ action, topic, will }) => [
  h('code.name', name(topic)),
  ' ',
  h('small.soft', will ? 'as its last will' : action === 'publish' ? 'to publish' : 'to subscribe'),
]

/** Matches a discovery topic, or the filter that the server suggests for one. */
const discovery = /^homeassistant\/([^/]+\/){2,3}config$|^homeassistant\/\+\/[^/]+\/#$/

/** Makes one choice of all discovery topics, of which a device may have dozens, and one of each other topic. @param {Topic[]} all */
const choicesOf = (all) => [
  ...Map.groupBy(all, (it) =>
    it.action === 'publish' && discovery.test(it.topic) ? discovery : it,
  ).values(),
]

/** @param {Topic[]} choice */
const titleOf = (choice) =>
  choice.length > 1 ? `${choice.length} Home Assistant discovery topics` : topicUse(choice[0])

/** @param {Topic[]} choice */
const detailsOf = (choice) =>
  choice.length > 1 &&
  h(
    'details',
    h('summary', 'Show topics'),
    choice.map((it) => h('p', topicUse(it))),
  )

/** @param {Device} it @param {Page} page */
export const allowButton = (it, page) =>
  it.stored && it.denied?.topics?.some(withoutRule) && button('Allow…', () => allowDenied(page, it.id))

/** @param {Device} it @param {Page} page */
export function deniedTopics(it, page) {
  const { topics = [], messages } = it.denied ?? {}
  /** @param {Topic} one */
  const line = (one) =>
    h(
      'li',
      topicUse(one),
      h(
        'small.soft.name',
        one.last && [', ', ago(one.last, page.now)],
        !withoutRule(one) && `, by ${name(one.rule ?? '')}`,
      ),
    )
  /** @param {Topic[]} choice */
  const folded = (choice) =>
    choice.length > 1
      ? h('li', h('details', h('summary', titleOf(choice)), h('ul', choice.map(line))))
      : line(choice[0])
  return (
    topics.length > 0 &&
    h(
      'div.caution',
      { key: 'denied' },
      h(
        'h3.warn',
        shape('warning'),
        ` Denied: ${messages ? plural(messages, 'message') : plural(topics.length, 'topic')}`,
      ),
      h('ul', choicesOf(inOrder(topics)).map(folded)),
      allowButton(it, page),
    )
  )
}

/**
 * Opens a dialog that proposes rules for a device's denied topics, and saves the chosen rules.
 *
 * @param {Page} page
 * @param {string} id
 */
export async function allowDenied(page, id) {
  /** @type {Device | undefined} */
  const device = await page.act('GET', address('/devices/{device}', { device: id }))
  if (!device) return
  const { user, stored, denied } = device
  if (!user || !stored) return page.say('This device has no stored user. Its rules are in the ACL file.')
  const exact = inOrder(denied?.topics?.filter(withoutRule) ?? [])
  if (!exact.length)
    return page.say('There are no topics to allow. See the device’s page for what was denied.')
  const wide = denied?.suggestions?.map(({ action, filter }) => ({ action, topic: filter })) ?? []
  const choices = choicesOf(exact)
  let how = wide.length ? 'wide' : 'exact'

  /** @param {string} value @param {string} title @param {() => void} redraw */
  const pick = (value, title, redraw) =>
    h(
      'label',
      h('input', { type: 'radio', name: 'how', checked: how === value, change: () => choose(value, redraw) }),
      h('b', title),
    )
  /** @param {string} value @param {() => void} redraw */
  function choose(value, redraw) {
    how = value
    redraw()
  }
  /** @param {Topic[]} it @param {number} i @param {() => void} redraw */
  const oneOfMany = (it, i, redraw) =>
    h(
      'label',
      h('input', {
        type: 'checkbox',
        name: 'topic',
        value: i,
        checked: true,
        input: () => choose('exact', redraw), // with `change`, each drawing would tick it again
      }),
      h('span', titleOf(it)),
    )

  dialog({
    title: `Allow topics for ${name(user, 60)}`,
    action: 'Allow',
    content: (redraw) => [
      h(
        'p',
        exact.some((it) => it.will)
          ? 'The device was refused because its last will topic is not allowed.'
          : `The device was denied access to ${plural(exact.length, 'topic')}.`,
      ),
      wide.length > 0 &&
        h(
          'div.pick',
          pick('wide', 'All topics with this prefix', redraw),
          choicesOf(wide).map((it) => [h('p', titleOf(it)), detailsOf(it)]),
          h('p.soft', 'Suggested. No other device publishes there.'),
        ),
      h(
        'div.pick',
        pick('exact', 'Only what was denied', redraw),
        choices.map((it, i) => [
          choices.length > 1 ? oneOfMany(it, i, redraw) : h('p', titleOf(it)),
          detailsOf(it),
        ]),
      ),
      h(
        'p.soft',
        `The new rule applies only to ${user === device.name ? '' : 'the clients of '}${name(user, 60)}.`,
        exact.some((it) => it.action === 'subscribe') &&
          ' The device must subscribe again, which most do when they reconnect.',
      ),
    ],
    async run(form) {
      const checked = choices.filter(
        (_, i) => choices.length === 1 || form.getAll('topic').includes(String(i)),
      )
      const chosen = how === 'wide' ? wide : checked.flat()
      for (const { action, topic } of chosen) {
        const saved = await page.act('POST', address('/access/users/{user}/allow', { user }), {
          action,
          topic,
        })
        if (!saved) return false
      }
      page.say(chosen.length ? 'Access is now allowed.' : 'No topics were selected, so nothing changed.')
      return true
    },
  })
}
