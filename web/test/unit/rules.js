import { draw } from '../../js/dom.js'
import { ruleButton } from '../../js/views/device-rule.js'
import { noteTitles, probeTitle } from '../../js/parts/probe-name.js'
import { equal } from './equal.js'

/**
 * Sets a limit of 8 in the dialog of a value, and returns the requests that the page sends.
 *
 * @param {string} type of the device
 * @param {number} [usual_period]
 */
async function requests(type, usual_period) {
  /** @type {unknown[]} */
  const sent = []
  /** @type {any} */
  const page = {
    say() {},
    act: (/** @type {unknown[]} */ ...request) => (request[0] === 'GET' ? device : sent.push(request[2])),
  }
  /** @type {any} */
  const device = { id: 'd', type, can_rule: true, alert: {} }
  const value = {
    name: 'T',
    label: 'T',
    value: '4',
    topic: 't',
    filter: 't',
    at: '',
    numeric: true,
    usual_period,
  }
  const parent = document.createElement('div')
  draw(parent, ruleButton(device, value, page))
  parent.querySelector('button')?.click()
  await new Promise((resolve) => setTimeout(resolve)) // the dialog opens once the rules are fetched
  const dialog = /** @type {HTMLDialogElement} */ (document.querySelector('dialog[open]'))
  const offersSilence = Boolean(dialog.querySelector('option[value=silent]'))
  const limit = /** @type {HTMLInputElement} */ (dialog.querySelector('[name=above]'))
  limit.value = '8'
  dialog.querySelector('form')?.requestSubmit()
  await new Promise((resolve) => dialog.addEventListener('close', resolve))
  return { sent: JSON.parse(JSON.stringify(sent)), offersSilence }
}

const limit = { device: 'd', replace: false, value: 'T', role: [], attribute: [], above: '8', for: '300s' }

export default {
  'rules with equal titles keep their names'() {
    const title = 'modem: alert when Power is above 100'
    noteTitles([{ probe: 'modem: power above', title }])
    equal(probeTitle('modem: power above'), title)
    noteTitles(['modem: power above', 'modem: apower above'].map((probe) => ({ probe, title })))
    equal(probeTitle('modem: apower above'), 'modem: apower above')
  },
  async 'a regular value also gets a rule on its absence, for three periods'() {
    const absence = { device: 'd', replace: false, value: 'T', role: [], attribute: [], silent: '900s' }
    equal(await requests('user', 300), { sent: [limit, absence], offersSilence: true })
  },
  async 'an irregular value gets only the limit, and a Zigbee value is never "not updated"'() {
    equal(await requests('user'), { sent: [limit], offersSilence: true })
    equal(await requests('zigbee'), { sent: [limit], offersSilence: false })
  },
}
