// Fits a name into limited space.
import { h } from '../dom.js'

/**
 * Shows a name without its middle if it does not fit, because names often differ only at the end. The element's text
 * is always the whole name, for screen readers and the browser's search.
 *
 * @param {string} text as `name` returns it
 */
export function fitted(text) {
  const at = text.search(/(?<= ).{1,16}$|.{0,8}$/u) // the last words, or else the last characters
  const short = h('span', {
    ariaHidden: 'true',
    title: text,
    'data-start': text.slice(0, at),
    'data-end': text.slice(at),
  })
  return h('span.fitted', short, text)
}
