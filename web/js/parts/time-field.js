// A field for a date and a time, which the address holds.
import { h } from '../dom.js'
import { field } from './controls.js'

/** @import { Page } from '../view.js' */

/** Parses a time. A date alone means local midnight, where JavaScript assumes UTC. @param {string | null} text */
export function dateOf(text) {
  const date = new Date((text ?? '').replace(/^\d{4}-\d\d-\d\d$/, '$&T00:00'))
  return Number.isFinite(date.getTime()) ? date : undefined
}

/** A field for a local time. An empty one sets no limit. @param {string} label @param {string} key @param {Page} page */
export function timeField(label, key, page) {
  const text = page.at.get(key) ?? ''
  const date = dateOf(text)
  const local =
    date && new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19)
  // Setting the value while the visitor types would move the cursor. So the field gets its value once, and is replaced
  // if a link or the Back button changes the address.
  const shown = (page.memory[`time ${key}`] ??= { text, edition: 0 })
  if (shown.text !== text) Object.assign(shown, { text, edition: shown.edition + 1 })
  const made = (/** @type {HTMLInputElement} */ input) => (input.value = local ?? '')
  /** @param {Event} event */
  function change(event) {
    const { value } = /** @type {HTMLInputElement} */ (event.target)
    shown.text = dateOf(value)?.toISOString() ?? ''
    page.choose({ [key]: shown.text, cursor: '' })
  }
  return field(
    label,
    h('input', {
      key: shown.edition,
      type: 'datetime-local',
      name: key,
      step: 1,
      max: '9999-12-31T00:00',
      made,
      change,
    }),
  )
}
