// Shows when a probe last heard from a device.
import { address } from '../api.js'
import { h } from '../dom.js'
import { age, shortName } from '../format.js'
import { change } from './access.js'
import { linkButton } from './controls.js'
import { dialog } from './dialog.js'
import { state } from './state.js'
import { time } from './time.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/devices/late'>['latest'][number]} Heard */

/** @param {{ state: string }} it */
export const missing = (it) => it.state === 'silent' || it.state === 'offline'

/** @param {Heard} it @param {Page} page */
export function lastHeard(it, page) {
  const since = it.state === 'offline' ? it.offline_since : it.heard
  const long = since && age(since, page.now)
  if (it.state === 'online') return state('ok', 'Online')
  if (it.state === 'heard') return long ? state('ok', `${long} ago`) : state('silent', 'Not heard yet')
  if (!since) return state('failing', it.state === 'offline' ? 'Offline' : 'Never heard')
  return [
    state('failing', it.state === 'offline' ? `Offline for ${long}` : `${long} ago`),
    h('small.soft', ' since ', time(since, page.now)),
  ]
}

/**
 * A button that makes a probe forget a missing device. A device without a topic is known only to an agent, and gets
 * no button.
 *
 * @param {{ device: string, state: string, probe?: string, topic?: string }} it
 * @param {Page} page
 */
export const forgetButton = ({ device, state, probe, topic }, page) =>
  missing({ state }) &&
  topic &&
  page.may('operate') &&
  linkButton('Forget', () =>
    dialog({
      title: `Forget ${shortName(device, 60)}?`,
      action: 'Forget',
      content: () => h('p', 'The probe will stop reporting this device until it is seen again.'),
      run: () =>
        change(
          page,
          'Device forgotten.',
          'DELETE',
          address('/monitor/probes/{probe}/devices', { probe, device }),
        ),
    }),
  )
