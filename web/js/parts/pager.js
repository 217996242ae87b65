// The buttons that turn the pages of a long list.
import { h } from '../dom.js'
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
      button(text, () => to && page.choose(to), { class: 'small', disabled: !to }),
    ),
    h('span.soft', { role: 'status' }, position),
  )
