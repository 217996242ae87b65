// Keeps the passwords and tokens that the broker shows only once, until the visitor has saved them, or no longer needs
// them. While the view does not show one, a reminder above it does, and the browser asks before it closes the tab.
import { get } from '../api.js'
import { h } from '../dom.js'
import { asSentence, count, name } from '../format.js'
import { button } from './controls.js'
import { saveText } from './download.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

/**
 * @typedef {object} Secret
 * @property {string} text
 * @property {string} [file] the name under which it can be downloaded
 * @property {string} [user] whose password it is
 * @property {boolean} [wasUnused] the broker has said so, which shows that its answers are about this password
 * @property {boolean} [isInView]
 */

/** The broker is asked about this many passwords at a time. */
const mostWatched = 10

/** @type {Map<string, Secret>} */
const unsaved = new Map()
let awaited = 0

/** @param {Event} event */
const askFirst = (event) => (unsaved.size > 0 || awaited > 0) && event.preventDefault()
addEventListener('beforeunload', askFirst)

/** Lets the tab reload without a question. */
export const abandonSecrets = () => removeEventListener('beforeunload', askFirst)

/** What has not been saved yet. */
export const unsavedSecrets = () => [...unsaved.keys()]

/**
 * Keeps a secret until it is saved.
 *
 * @param {string} what such as "the token grafana"; it replaces an earlier secret of that name
 * @param {string} text
 * @param {string} [file] the name under which it can be downloaded
 */
export const keepSecret = (what, text, file) => void unsaved.set(what, { text, file })

/** Keeps a password until it is saved, its device has logged in, or its user is removed. @param {string} user @param {string} text */
export const keepPassword = (user, text) => void unsaved.set(`the password of ${name(user)}`, { text, user })

/** @param {string} user */
const pathOf = (user) => get('/access/seen', { user }).path

/** The API paths whose answers `dropNeedless` takes. */
export const passwordPaths = () =>
  [...unsaved.values()].flatMap(({ user }) => (user === undefined ? [] : pathOf(user))).slice(-mostWatched)

/**
 * Forgets a password if an answer shows that it is no longer needed. Returns whether it has done so.
 *
 * @param {string} path
 * @param {Answer<'/access/seen'>} answer
 */
export function dropNeedless(path, answer) {
  for (const [what, it] of unsaved) {
    if (it.user === undefined || pathOf(it.user) !== path) continue
    if (answer.password === 'unused') it.wasUnused = true
    else if (it.wasUnused) return unsaved.delete(what)
  }
  return false
}

/** Forgets a secret that no longer works. @param {string} what */
export const dropSecret = (what) => void unsaved.delete(what)

/** Protects the tab during a long request whose answer has secrets. @template T @param {Promise<T>} answer */
export function awaitSecrets(answer) {
  awaited++
  return answer.finally(() => awaited--)
}

/** Notes that the view, as it is being drawn, offers the secrets in a text. @param {string} text */
export function markInView(text) {
  for (const it of unsaved.values()) it.isInView ||= text.includes(it.text)
}

/** Notes that a text was copied or downloaded. @param {string} text */
export function markSaved(text) {
  for (const [what, it] of unsaved) if (text.includes(it.text)) unsaved.delete(what)
}

/** Offers the secrets that the view does not. Call it once after each drawing of the view. @param {Page} page */
export function reminder(page) {
  const missing = [...unsaved].filter(([, it]) => !it.isInView)
  for (const it of unsaved.values()) it.isInView = false
  if (missing.length === 0) return null
  const more = missing.length > 1 ? ` and ${count(missing.length - 1)} more` : ''
  return h(
    'details.unsaved',
    { key: 'unsaved' },
    h('summary.name', `You have not saved ${missing[0][0]}${more} yet.`),
    missing.map(([what, it]) => offer(what, it, page)),
  )
}

/** @param {string} what @param {Secret} it @param {Page} page */
function offer(what, { text, file }, page) {
  function done() {
    dropSecret(what)
    page.draw()
  }
  /** @param {string} fileName */
  function download(fileName) {
    saveText(text, fileName)
    done()
  }
  return h(
    'div',
    { key: what },
    h('p.name', asSentence(what).replace(/\.$/, ':')),
    h('pre', { tabIndex: 0 }, text),
    h('div.buttons', file && button('Download', () => download(file)), button('I have saved it', done)),
  )
}
