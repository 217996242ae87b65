// Shows how to remove a device.
import { h } from '../dom.js'
import { copyButton } from '../parts/secret.js'

/** @import { Page } from '../view.js' */
/** @import { Device } from './device.js' */

/** @param {Device} it @param {Page} page */
export const removal = (it, page) =>
  it.removal &&
  h(
    'details.removal',
    { key: 'removal' },
    h('summary', 'How to remove this device'),
    h(
      'ol',
      it.removal.map(({ text }) => h('li', text)),
    ),
    script(it.removal.flatMap(({ commands }) => commands ?? []).join('\n'), page),
  )

/** The commands are one text, because the first may take the device and its page away. @param {string} text @param {Page} page */
const script = (text, page) =>
  text &&
  h(
    'section',
    h(
      'p.soft',
      'Copy these commands before you start, and run them on the machine that runs Myelin. They do not delete anything from the history.',
    ),
    h('pre', { tabIndex: 0 }, text),
    copyButton(text, page, 'Copy commands'),
  )
