// The buttons that turn the pages of a long list.
import { h } from '../dom.js'
import { count } from '../format.js'
import { button } from './controls.js'

/** @import { Params } from '../api.js' */
/** @import { Page } from '../view.js' */

/**
 * @param {string} label of the list
 * @param {string} position which part is shown
 * @param {Record<string, Params | false>} turns for each button, the parameters of its page, or false if there is none
 * @param {Page} page
 */
export const pager = (label, position, turns, page) =>
  Object.values(turns).some(Boolean) &&
  h(
    'nav.pager',
    { ariaLabel: `Pages of ${label}` },
    Object.entries(turns).map(([text, to]) =>
      button(text, (event) => to && turn(to, event, page), { class: 'small', disabled: !to }),
    ),
    h('span.soft', { role: 'status' }, position),
  )

/** Turns the page, and shows the top of the list that precedes the buttons. @param {Params} to @param {Event} event @param {Page} page */
function turn(to, event, page) {
  const list = /** @type {Element} */ (event.target).closest('nav')?.previousElementSibling
  page.choose(to)
  if (list && list.getBoundingClientRect().top < 0) list.scrollIntoView()
}

/**
 * The buttons for a list whose position is the parameter `offset`.
 *
 * @param {string} label of the list
 * @param {{ total: number, perPage: number, also?: Params }} list also: other parameters that change with the page
 * @param {Page} page
 */
export function offsetPager(label, { total, perPage, also }, page) {
  const offset = Number(page.at.get('offset')) || 0
  const pages = Math.max(1, Math.ceil(total / perPage))
  const last = (pages - 1) * perPage
  const at = (/** @type {number} */ to) => ({ ...also, offset: to || '' })
  const turns = {
    First: offset > 0 && at(0),
    Previous: offset > 0 && at(Math.max(0, Math.min(offset - perPage, last))),
    Next: offset < last && at(offset + perPage),
    Last: offset < last && at(last),
  }
  return pager(label, `Page ${count(Math.ceil(offset / perPage) + 1)} of ${count(pages)}`, turns, page)
}
