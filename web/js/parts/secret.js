// Passwords, tokens and settings that the broker shows only once.
import { h } from '../dom.js'
import { button } from './controls.js'
import { save } from './download.js'

/** @import { Content } from '../dom.js' */
/** @import { Page } from '../view.js' */

/** A text with a button that copies it. @param {string} text @param {Page} page @param {Content} [more] further buttons */
export const secret = (text, page, more) =>
  h(
    'div.secret',
    h('p.soft', 'Copy this now. Myelin does not show it again.'),
    h('pre', { tabIndex: 0 }, text),
    h(
      'div.buttons',
      button('Copy', () => copy(text, page)),
      more,
    ),
  )

/** What a device needs to connect. @param {{ password?: string, settings: string, ca?: string, notes: string[] }} it @param {Page} page */
export const deviceSettings = ({ password = '', settings, ca, notes }, page) => [
  secret(
    settings || password,
    page,
    ca && button('Download the certificate', () => save(new Blob([ca]), 'myelin-ca.pem')),
  ),
  h(
    'ul.notes',
    notes.map((note) => h('li', note)),
  ),
]

/** @param {string} text @param {Page} page */
async function copy(text, page) {
  try {
    await navigator.clipboard.writeText(text)
    page.say('Copied.')
  } catch {
    // Browsers give the clipboard only to pages with HTTPS or on localhost.
    const shown = document.querySelector('.secret pre')
    if (shown) getSelection()?.selectAllChildren(shown)
    page.say('This browser does not let the page copy. The text is selected, so that you can.')
  }
}
