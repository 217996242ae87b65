// Stores watches and rules, and offers the rules that cover all devices behind a Zigbee gateway.
import { dismiss, isDismissed } from '../concerns.js'
import { h } from '../dom.js'
import { plural } from '../format.js'
import { change } from './access.js'
import { button, linkButton } from './controls.js'
import { deviceLink } from './links.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

/** The words that follow "Alert me when", by the parameter `all` of the operation watch-device. */
export const gatewayRules = {
  detectors: 'a detector reports smoke, gas, carbon monoxide or a leak',
  batteries: 'a battery is low',
}

/**
 * Stores a watch or a rule, and replaces an earlier one of the same kind.
 *
 * @param {string} device its ID
 * @param {Record<string, unknown>} what further parameters of the operation watch-device
 * @param {Page} page
 */
export const storeAlert = (device, what, page) =>
  change(page, 'The alert is on.', 'POST', '/monitor/stored-probes/device', {
    device,
    ...what,
    replace: true,
  })

/**
 * Offers the rule on detectors for a gateway that has detectors and no such rule.
 *
 * @param {NonNullable<Answer<'/devices'>['unguarded']>[number]} gateway
 * @param {Page} page
 */
export function detectorOffer(gateway, page) {
  const dismissal = `detectors ${gateway.id}`
  if (isDismissed(dismissal, page.now)) return null
  const hide = () => {
    dismiss({ dismissal }, page.now)
    page.draw()
  }
  return h(
    'section.offer',
    { key: dismissal },
    h(
      'p',
      deviceLink(page, gateway),
      ` has ${plural(gateway.detectors, 'detector')} for smoke, gas, carbon monoxide or leaks, but no alert for all of them.`,
    ),
    button('Alert me for all detectors', () => storeAlert(gateway.id, { all: 'detectors' }, page)),
    linkButton('Not now', hide),
  )
}
