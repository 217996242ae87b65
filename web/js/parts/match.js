// Shows the devices that match a rule on a value.
import { address } from '../api.js'
import { h } from '../dom.js'
import { count, name, shortName } from '../format.js'
import { change, leavesStatusPage, remove } from './access.js'
import { linkButton } from './controls.js'
import { dialog } from './dialog.js'
import { deviceLink } from './links.js'

/** @import { Problem } from '../concerns.js' */
/** @import { Page } from '../view.js' */
/** @typedef {NonNullable<Problem['matches']>[number]} Match */

/** Leads to the device of a match, or to its topic if no listed device sends there. @param {Pick<Match, 'device' | 'device_id' | 'topic'>} it @param {Page} page */
export const matchLink = ({ device, device_id: id, topic }, page) =>
  id
    ? deviceLink(page, { id, name: device })
    : h('a.name', { href: page.link('topics', { topic }) }, name(device, 256))

/** The value and the limit of a match. @param {Match} it */
export const matchWords = (it) => h('span.name', name(it.text, 300))

/** "freezer: Temperature is -9.5 °C, above -15". @param {Match} it @param {Page} page */
const matchText = (it, page) => [matchLink(it, page), ': ', matchWords(it)]

/**
 * Lists the first matches, one on each line, and counts the rest.
 *
 * @param {Match[]} matches
 * @param {number} all the number of matches, including those that the API leaves out
 * @param {Page} page
 */
export function someMatches(matches, all, page) {
  const shown = matches.slice(0, 3)
  return [
    shown.map((it) => h('span.match', matchText(it, page), '. ')),
    all > shown.length && `And ${count(all - shown.length)} more. `,
  ]
}

/**
 * A button that makes a rule ignore one device, such as a detector that sticks. A silence would mute all its devices.
 *
 * @param {string} probe the name of the rule
 * @param {string} device the name that the rule has for the device
 * @param {Page} page
 */
export const forgetMatch = (probe, device, page) =>
  page.may('operate') &&
  linkButton('Forget…', () =>
    dialog({
      title: `Forget the alert for ${shortName(device, 60)}?`,
      action: 'Forget',
      content: () =>
        h(
          'p',
          'Use this for a device that keeps reporting a bad value after the cause is gone. The rule ignores this device until it reports a good value. Other devices are not affected.',
        ),
      run: () =>
        change(
          page,
          'Alert forgotten.',
          'DELETE',
          address('/monitor/probes/{probe}/devices', { probe, device }),
        ),
    }),
  )

/**
 * A button that removes a rule.
 *
 * @param {{ probe: string, public?: string }} rule
 * @param {string} effect what no longer raises an alert
 * @param {Page} page
 * @param {() => void} [then]
 * @param {typeof linkButton} [control]
 */
export const removeRule = (rule, effect, page, then, control = linkButton) =>
  page.may('admin') &&
  control('Remove…', () =>
    remove(page, {
      what: 'the rule',
      effect: effect + leavesStatusPage(rule),
      path: address('/monitor/stored-probes/{probe}', { probe: rule.probe }),
      then,
    }),
  )
