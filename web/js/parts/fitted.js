// Fits a name into limited space.
import { h } from '../dom.js'

/**
 * Shows a name without its middle if it does not fit, because names often differ only at the end. The element's text
 * is always the whole name, for screen readers and the browser's search.
 *
 * @param {string} text as `name` returns it
 */
export function fitted(text) {
  const [end] = /(?<= ).{1,8}$/u.exec(text) ?? /.{0,8}$/u.exec(text) ?? [''] // the last word, if that is short
  const start = text.slice(0, text.length - end.length)
  const short = h(
    'span',
    { ariaHidden: 'true', title: text, 'data-start': start },
    h('span', { 'data-end': end }),
  )
  return h('span.fitted', { dir: 'auto' }, short, text)
}
