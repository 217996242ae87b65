// A field for a date and a time, which the address holds.
import { h } from '../dom.js'

/** @import { Props } from '../dom.js' */
/** @import { Page } from '../view.js' */

/** Parses a time. A date alone means local midnight, where JavaScript assumes UTC. @param {string | null} text */
export function dateOf(text) {
  const date = new Date((text ?? '').replace(/^\d{4}-\d\d-\d\d$/, '$&T00:00'))
  return Number.isFinite(date.getTime()) ? date : undefined
}

/**
 * The fields for a local date and time. Without a date, they set no limit. A date alone stands for the whole day.
 *
 * @param {string} label
 * @param {string} key
 * @param {Page} page
 * @param {{ isEnd?: boolean, error?: string | false }} [about] isEnd: a date alone means the end of that day
 */
export function timeField(label, key, page, { isEnd, error } = {}) {
  const text = page.at.get(key) ?? ''
  const date = dateOf(text)
  const local = date && new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString()
  // Setting a value while the visitor types would move the cursor. So the fields get their values once, and are
  // replaced if a link or the Back button changes the address.
  const shown = (page.memory[`time ${key}`] ??= { text, edition: 0 })
  if (shown.text !== text) Object.assign(shown, { text, edition: shown.edition + 1 })
  /** @param {Event} event */
  function change(event) {
    const [day, time] = /** @type {Element} */ (event.currentTarget).querySelectorAll('input')
    const chosen = day.value
      ? dateOf(`${day.value}T${time.value || (isEnd ? '23:59:59' : '00:00')}`)
      : undefined
    shown.text = chosen?.toISOString() ?? ''
    page.choose({ [key]: shown.text, cursor: '' })
  }
  /** @param {'date' | 'time'} type @param {string | undefined} value @param {Props} props */
  const part = (type, value, props) =>
    h('input', {
      type,
      ariaLabel: `${label}: ${type}`,
      ariaInvalid: error ? 'true' : undefined,
      made: (/** @type {HTMLInputElement} */ input) => (input.value = value ?? ''),
      ...props,
    })
  return h(
    'div.field.moment',
    { key: `${key} ${shown.edition}`, role: 'group', ariaLabel: label, change },
    h('span', label),
    h(
      'div',
      part('date', local?.slice(0, 10), { name: key, max: '9999-12-30' }),
      part('time', local?.slice(11, 19), { name: `${key}_time`, step: 1 }),
    ),
    error && h('small.field-error', { role: 'alert' }, error),
  )
}
